import NIOCore
import NIOSSL
import Primitives

/// Strict TLS host name verification for outgoing connections.
extension NIOSSLClientHandler {
    /// Returns a handler that requires a certificate for exactly this host name or IP address.
    ///
    /// By default, NIOSSL also accepts a certificate for the address to which a name resolved,
    /// which an attacker who spoofs DNS can have.
    static func verifying(_ host: String, with context: NIOSSLContext) throws -> NIOSSLClientHandler
    {
        // SNI must not contain an IP address.
        guard IPAddress(host) == nil else {
            return try NIOSSLClientHandler(context: context, serverHostname: nil)
        }
        let name = host.lowercased().split(separator: ".").joined(separator: ".")
        let acceptedNames = [name, "*" + name.drop { $0 != "." }]
        return try _makeSSLClientHandler(context: context, serverHostname: host) {
            certificate,
            channel in
            let names = certificate._subjectAlternativeNames()
            let isNamed = names.contains {
                $0.nameType == .dnsName
                    && acceptedNames.contains(
                        String(decoding: $0.contents, as: UTF8.self).lowercased()
                    )
            }
            guard isNamed || !names.contains(where: { $0.nameType == .ipAddress }) else {
                return channel.eventLoop.makeFailedFuture(NIOSSLExtraError.failedToValidateHostname)
            }
            return channel.eventLoop.makeSucceededVoidFuture()
        }
    }

    /// Returns a handler that requires a certificate for an IP address behind a proxy.
    ///
    /// - Parameter context: A context without host verification, because NIOSSL would compare the
    ///   certificate with the address of the proxy.
    static func verifying(
        address: IPAddress,
        with context: NIOSSLContext
    ) throws -> NIOSSLClientHandler {
        try _makeSSLClientHandler(context: context, serverHostname: nil) { certificate, channel in
            let isNamed = certificate._subjectAlternativeNames().contains { name in
                guard name.nameType == .ipAddress else { return false }
                let packed = ByteBuffer(bytes: Array(name.contents))
                let text = (try? SocketAddress(packedIPAddress: packed, port: 0))?.ipAddress
                return text.flatMap { IPAddress($0) } == address
            }
            guard isNamed else {
                return channel.eventLoop.makeFailedFuture(NIOSSLExtraError.failedToValidateHostname)
            }
            return channel.eventLoop.makeSucceededVoidFuture()
        }
    }
}
