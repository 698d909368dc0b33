package import Primitives

extension Configuration {
    /// The hosts for which the TLS certificate must be valid, beginning with the public URL's.
    package var certificateHosts: [String] {
        [server.publicURL, webClient.servedURL].compactMap { $0 }
            .filter(\.isSecure).map(\.domain)
    }
}

func checkClientURL(_ url: String) throws(SettingProblem) {
    guard let parsed = NetworkURL(base: url), url.utf8.count <= 255, !url.hasSuffix("/"),
        parsed.isSecureOrLoopback || parsed.host == "app.localhost"
    else {
        throw SettingProblem(
            message: "must be an https:// URL without a query or a trailing slash. Only localhost "
                + "and app.localhost may use http://."
        )
    }
}

extension ConfigurationLoader {
    /// Checks that the client's scripts cannot act as the login pages or the console.
    mutating func checkWebClient() {
        let (client, server) = (configuration.webClient, configuration.server.publicURL)
        // Requests are routed by host name, so another port does not separate a served client.
        if let server,
            client.owns(uri: server.origin) || client.servedURL?.domain == server.domain
        {
            addError(
                whereSet("web_client.url"),
                "`web_client.url` must not share the host name of `server.public_base_url`, because "
                    + "a flaw in the client could then control the console. Use another host name."
            )
        } else if client.directory != nil,
            server == nil || client.servedURL?.path != "/"
        {
            addError(
                whereSet("web_client.directory"),
                "`web_client.directory` requires `server.public_base_url`, and a `web_client.url` "
                    + "without a path. `warbler setup` sets them with --public-url and --web-client-url."
            )
        }
    }
}

extension Configuration.WebClient {
    /// The URL at which this node serves the client, if it does.
    package var servedURL: NetworkURL? { directory == nil ? nil : NetworkURL(base: url) }

    /// Returns whether a URI has the same origin as the client.
    package func owns(uri: String) -> Bool {
        guard let own = NetworkURL(base: url), let other = NetworkURL(uri) else { return false }
        return (own.isSecure, own.domain, own.port) == (
            other.isSecure, other.domain, other.port
        )
    }
}
