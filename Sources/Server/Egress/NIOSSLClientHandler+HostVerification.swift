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
}
