import Primitives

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
func checkProxy(_ text: String) throws(SettingProblem) {
    guard Configuration.Outbound.parse(text) == nil else { return }
    throw SettingProblem(
        message: "must have the form http://HOST:PORT. Put a user name and password into "
            + "`outbound.proxy_credentials_file`."
    )
}

extension Configuration.Outbound {
    /// The host and port of `proxy`.
    package var proxyAddress: (host: String, port: Int)? { proxy.flatMap(Self.parse) }

    fileprivate static func parse(_ url: String) -> (host: String, port: Int)? {
        guard let url = NetworkURL(url), !url.isSecure, url.path == "/" else { return nil }
        return (url.host, url.port)
    }
}
