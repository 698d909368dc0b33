import Encryption
import Primitives

/// A join token in the text form that an administrator copies to a new node. It contains a member's
/// address and public key, and a single-use secret.
package struct EncodedJoinToken: Hashable, Sendable, CustomStringConvertible {
    private static let prefix = "wjt1_"

    package var host: PeerKey
    package var secret: [UInt8]
    package var address: PeerAddress

    package init(host: PeerKey, secret: [UInt8], address: PeerAddress) {
        precondition(
            secret.count == JoinRequest.secretCount,
            "the join token's secret is not 32 bytes long"
        )
        self.host = host
        self.secret = secret
        self.address = address
    }

    /// `wjt1_<128 hexadecimal digits>@host:port`
    package var description: String {
        Self.prefix + hexadecimal(host.bytes + secret) + "@\(address)"
    }

    /// Parses the format of `description`. Returns nil for invalid or truncated text.
    package init?(_ text: String) {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].hasPrefix(Self.prefix),
            let bytes = hexadecimalBytes(parts[0].dropFirst(Self.prefix.count)),
            bytes.count == PeerKey.count + JoinRequest.secretCount,
            let host = PeerKey(Array(bytes.prefix(PeerKey.count))),
            let address = PeerAddress(String(parts[1]))
        else { return nil }
        self.host = host
        secret = Array(bytes.dropFirst(PeerKey.count))
        self.address = address
    }
}

extension PeerAddress {
    /// Parses `host:port`. An IPv6 address must be in brackets.
    package init?(_ text: String) {
        guard let (host, port) = HostAndPort.parseWithPort(text) else { return nil }
        self.init(host: host, port: port)
    }

    /// Parses a host with an optional port.
    package static func parts(of text: String) -> (host: String, port: UInt16?)? {
        HostAndPort.parse(text)
    }
}

extension PeerKey {
    /// Parses the format of `description`.
    package init?(hexadecimal text: String) {
        guard let bytes = hexadecimalBytes(text) else { return nil }
        self.init(bytes)
    }
}
