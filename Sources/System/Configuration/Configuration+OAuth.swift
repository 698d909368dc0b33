/// Determines whether the configuration permits OAuth login.
extension Configuration {
    /// The reason why OAuth is disabled and only password login is offered, or nil if OAuth is
    /// available.
    package var oauthDisabledReason: String? {
        guard let address = server.publicBaseURL else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` is not set."
        }
        let host = address.drop { $0 != ":" }.dropFirst(3)
        let isLoopback = ["localhost", "127.0.0.1", "[::1]"].contains { name in
            host == name || host.hasPrefix(name + ":") || host.hasPrefix(name + "/")
        }
        // Element X refuses to follow an HTTPS server to a plain HTTP URL.
        guard address.hasPrefix("https://") || isLoopback else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` does not begin with https://."
        }
        return nil
    }
}
