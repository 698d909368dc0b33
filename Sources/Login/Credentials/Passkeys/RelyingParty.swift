import Primitives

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
        guard let url = NetworkURL(base: base), IPAddress(url.host) == nil, url.isSecureOrLoopback
        else { return nil }
        (origin, host) = (url.origin, url.host)
    }
}
