/// The WebAuthn relying party: the site on which users use their passkeys for this server.
///
/// Browsers bind each passkey to the host on which it was created, and offer passkeys only in a
/// secure context.
///
/// - SeeAlso: <https://www.w3.org/TR/webauthn-3/>
package struct RelyingParty: Sendable, Hashable {
    /// The origin as browsers serialise it: the scheme, the host and any non-default port.
    package let origin: String
    /// The relying party ID, to which passkeys are bound.
    package let host: String

    /// Returns nil if browsers do not support passkeys at the URL. They require a domain name and,
    /// except for `localhost`, HTTPS.
    ///
    /// - Parameter base: The value of `server.public_base_url`.
    package init?(base: String) {
        let lower = base.lowercased()
        guard let scheme = ["https", "http"].first(where: { lower.hasPrefix($0 + "://") }) else {
            return nil
        }
        let authority = lower.dropFirst(scheme.count + 3).prefix { $0 != "/" }
        let host = authority.prefix { $0 != ":" }
        let port = authority.dropFirst(host.count)
        guard Self.isDomainName(host), scheme == "https" || host == "localhost",
            port.isEmpty || UInt16(port.dropFirst()) != nil
        else { return nil }
        self.host = String(host)
        let isDefaultPort = port.isEmpty || port == (scheme == "https" ? ":443" : ":80")
        origin = "\(scheme)://\(host)\(isDefaultPort ? "" : port)"
    }

    /// Returns whether `host` is an ASCII domain name. A numeric last label indicates an IP
    /// address. Non-ASCII names are rejected because browsers convert them to Punycode.
    private static func isDomainName(_ host: Substring) -> Bool {
        let labels = host.split(separator: ".", omittingEmptySubsequences: false)
        return labels.allSatisfy { label in
            !label.isEmpty
                && label.utf8.allSatisfy {
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) || Self.isDigit($0)
                        || $0 == UInt8(ascii: "-")
                }
        } && labels.last?.utf8.allSatisfy(Self.isDigit) == false
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
    }
}
