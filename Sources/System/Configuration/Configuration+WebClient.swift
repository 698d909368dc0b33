package import Primitives

extension Configuration {
    /// The organisation's Matrix client for browsers.
    package struct WebClient: Sendable, Equatable {
        /// The target of "Open chat", without a trailing slash.
        package var url: String?
        /// The files that this node serves, or nil if the client is hosted elsewhere.
        package var directory: String?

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

    /// The hosts for which the TLS certificate must be valid, beginning with the public URL's.
    package var certificateHosts: [String] {
        [server.publicURL, webClient.servedURL].compactMap { $0 }
            .filter(\.isSecure).map(\.domain)
    }
}

extension ConfigurationSchema {
    static let webClient = Section(
        name: "web_client",
        documentation: "The Matrix client that users open in a browser, such as Element Web.",
        settings: [
            .optionalText(
                "web_client.url",
                \.webClient.url,
                """
                The URL to which "Open chat" leads, without a trailing slash, for example
                https://app.chat.example.org. Its origin must differ from that of
                `server.public_base_url`. With null, the pages offer only apps.
                """,
                check: checkClientURL
            ),
            .optionalText(
                "web_client.directory",
                \.webClient.directory,
                """
                A directory with an Element Web release. The client listeners serve all of its
                files, and nothing else, under the host name of `url`. The server generates
                config.json. With null, another web server must serve `url`.
                """
            ),
        ]
    )
}

private func checkClientURL(_ url: String) throws(SettingProblem) {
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
