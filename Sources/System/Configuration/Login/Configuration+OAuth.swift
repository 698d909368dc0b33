import Primitives

/// Determines whether the configuration permits OAuth login.
extension Configuration {
    /// The reason why OAuth is disabled and only password login is offered, or nil if OAuth is
    /// available.
    package var oauthDisabledReason: String? {
        guard let url = server.publicURL else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` is not set."
        }
        // Element X refuses to follow an HTTPS server to a plain HTTP URL.
        guard url.isSecureOrLoopback else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` does not begin with https://."
        }
        return nil
    }
}
