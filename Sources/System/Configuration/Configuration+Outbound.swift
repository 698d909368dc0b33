import Primitives

extension Configuration {
    /// The settings for all outbound HTTP requests.
    package struct Outbound: Sendable, Equatable {
        package var proxy: String?
        package var proxyCredentialsFile: String?
        /// The first line of `proxyCredentialsFile`.
        package var proxyCredentials: Secret?
        package var noProxy: [String] = []
        package var allowedHosts: [String] = []

        /// The host and port of `proxy`.
        package var proxyAddress: (host: String, port: Int)? { proxy.flatMap(Self.parse) }

        fileprivate static func parse(_ url: String) -> (host: String, port: Int)? {
            guard let url = NetworkURL(url), !url.isSecure, url.path == "/" else { return nil }
            return (url.host, url.port)
        }
    }
}

extension ConfigurationSchema {
    static let outbound = Section(
        name: "outbound",
        documentation: """
            HTTP requests from this node to push gateways, OIDC providers, backup storage and
            previewed websites, and connections to the SMTP server. A host in these lists is a name,
            an IP address, or a wildcard such as "*.example.org".
            """,
        settings: [
            .optionalText(
                "outbound.proxy",
                \.outbound.proxy,
                """
                The URL of an HTTP proxy, such as http://proxy.example.org:3128. With null, the
                node connects directly. To prevent requests to private addresses, the node resolves
                each host and gives the proxy an IP address. The proxy receives only the names of
                OIDC issuers and of the SMTP server, and the names that `outbound.allowed_hosts`
                lists without a wildcard.
                """,
                check: checkProxy
            ),
            .optionalText(
                "outbound.proxy_credentials_file",
                \.outbound.proxyCredentialsFile,
                """
                A file whose first line is USER:PASSWORD, for a proxy that requires Basic
                authentication.
                """
            ),
            .texts(
                "outbound.no_proxy",
                \.outbound.noProxy,
                "The hosts to which the node connects directly instead of through the proxy."
            ),
            .texts(
                "outbound.allowed_hosts",
                \.outbound.allowedHosts,
                """
                The only push gateways, OIDC hosts, SMTP servers and previewed websites that the
                node contacts.
                With an empty list, users can register a push gateway on any public host. The list
                does not permit private addresses, and it does not restrict backup targets.
                """
            ),
        ]
    )
}

extension ConfigurationLoader {
    /// Checks the host lists and reads the credentials for the proxy.
    mutating func checkOutbound() {
        let outbound = configuration.outbound
        let lists = [
            ("outbound.no_proxy", outbound.noProxy),
            ("outbound.allowed_hosts", outbound.allowedHosts),
        ]
        for (key, patterns) in lists {
            for pattern in patterns {
                let host = pattern.hasPrefix("*.") ? String(pattern.dropFirst(2)) : pattern
                guard !HostAndPort.isWellFormed(host) else { continue }
                addError(
                    whereSet(key),
                    "`\(key)` contains \"\(pattern)\", which is not a host. Use a name, an IP "
                        + "address or a wildcard such as *.example.org, without a scheme or port."
                )
            }
        }
        guard let file = outbound.proxyCredentialsFile else { return }
        let location = whereSet("outbound.proxy_credentials_file")
        let credentials = firstLine(of: file, location)
        configuration.outbound.proxyCredentials = credentials
        if credentials?.revealed.contains(":") == false {
            addError(location, "the first line of \(file) must have the form USER:PASSWORD")
        }
    }
}

/// The message omits the value, which may contain a password.
private func checkProxy(_ text: String) throws(SettingProblem) {
    guard Configuration.Outbound.parse(text) == nil else { return }
    throw SettingProblem(
        message: "must have the form http://HOST:PORT. Put a user name and password into "
            + "`outbound.proxy_credentials_file`."
    )
}
