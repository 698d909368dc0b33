extension Configuration {
    /// Why clients are not told of OAuth, and log in by password alone; nil where they are.
    package var oauthObstacle: String? {
        guard let address = server.publicBaseURL else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` is not set."
        }
        let host = address.drop { $0 != ":" }.dropFirst(3)
        let isOwn = ["localhost", "127.0.0.1", "[::1]"].contains { name in
            host == name || host.hasPrefix(name + ":") || host.hasPrefix(name + "/")
        }
        // Element X gives up on a server with HTTPS that sends it to one without.
        guard address.hasPrefix("https://") || isOwn else {
            return
                "OAuth login and the login page are disabled because `server.public_base_url` does not begin with https://."
        }
        return nil
    }
}
