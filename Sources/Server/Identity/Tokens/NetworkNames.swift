package import Encryption

/// Names for the networks that people log in from: what is kept of a login does not tell where it was.
package struct NetworkNames: Sendable {
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .loginNetwork) }

    /// Never 0.
    package func name(of network: String) -> UInt64 {
        let mac = Cipher.hmacSHA256(key: key, Array(network.utf8))
        return max(1, mac.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }
}
