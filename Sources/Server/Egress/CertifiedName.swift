import NIOCore
import NIOSSL
import Primitives

extension NIOSSLClientHandler {
    /// For a server that is called by a name or by an address, and must have a certificate for just that. By itself,
    /// NIOSSL takes one for the address that a name led to: whoever forges the name's address has such a one.
    static func calling(_ host: String, with context: NIOSSLContext) throws -> NIOSSLClientHandler {
        // No greeting names an address.
        guard IPAddress(host) == nil else {
            return try NIOSSLClientHandler(context: context, serverHostname: nil)
        }
        let name = host.lowercased().split(separator: ".").joined(separator: ".")
        let fitting = [name, "*" + name.drop { $0 != "." }]
        return try _makeSSLClientHandler(context: context, serverHostname: host) {
            certificate,
            channel in
            let names = certificate._subjectAlternativeNames()
            let isNamed = names.contains {
                $0.nameType == .dnsName
                    && fitting.contains(String(decoding: $0.contents, as: UTF8.self).lowercased())
            }
            guard isNamed || !names.contains(where: { $0.nameType == .ipAddress }) else {
                return channel.eventLoop.makeFailedFuture(NIOSSLExtraError.failedToValidateHostname)
            }
            return channel.eventLoop.makeSucceededVoidFuture()
        }
    }
}
