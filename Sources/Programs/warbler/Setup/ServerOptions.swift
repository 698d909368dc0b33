import ArgumentParser
import Configuration
import Glibc
import Platform
import Primitives

/// The options of `warbler setup` that are saved in the configuration file.
struct ServerOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The domain in user IDs, as in @alice:example.org. It cannot be changed later.",
            valueName: "name"
        )
    )
    var serverName: String?

    @Option(
        help: ArgumentHelp(
            "The URL at which clients reach the server. The default is https://NAME, or "
                + "http://localhost:PORT for the server name `localhost`.",
            valueName: "url"
        )
    )
    var publicURL: String?

    @Option(
        help: ArgumentHelp(
            "Listen for clients on this address, such as [::1]:8008. The default is "
                + "127.0.0.1:8008, or with TLS all addresses and the port of the public URL.",
            valueName: "address:port"
        )
    )
    var listen: String?

    @Option(
        help: ArgumentHelp("Serve HTTPS with this PEM certificate chain.", valueName: "file"),
        transform: fullPath
    )
    var tlsCert: String?

    @Option(
        help: ArgumentHelp("The private key of --tls-cert, in PEM format.", valueName: "file"),
        transform: fullPath
    )
    var tlsKey: String?

    @Option(
        help: ArgumentHelp(
            "Serve HTTPS with a certificate that certbot obtains and renews for this e-mail "
                + "address. You accept the terms of the certificate authority. Requires root and "
                + "port 80.",
            valueName: "address"
        )
    )
    var acmeEmail: String?

    @Option(
        help: ArgumentHelp(
            "With --acme-email: use this ACME directory instead of Let's Encrypt.",
            valueName: "url"
        )
    )
    var acmeServer: String?

    @Flag(help: "Serve plain HTTP to a reverse proxy that terminates TLS.")
    var behindProxy = false

    @Option(
        help: ArgumentHelp("Store the data in this directory.", valueName: "directory"),
        transform: fullPath
    )
    var data: String?

    @Option(help: ArgumentHelp("The region in which this node runs.", valueName: "name"))
    var region: String?

    @Option(help: ArgumentHelp("The zone of this node within its region.", valueName: "name"))
    var zone: String?

    @OptionGroup var webClient: WebClientOptions

    private var tlsChoices: Int { [tlsCert != nil, acmeEmail != nil, behindProxy].count { $0 } }

    func validate() throws {
        try require((tlsCert == nil) == (tlsKey == nil), "Use --tls-cert and --tls-key together.")
        try require(tlsChoices <= 1, "Use only one of --tls-cert, --acme-email and --behind-proxy.")
        try require(acmeServer == nil || acmeEmail != nil, "--acme-server requires --acme-email.")
        try require(
            listen.map { HostAndPort.parseWithPort($0) != nil } ?? true,
            "--listen must be an address and a port from 1 to 65535, such as 127.0.0.1:8008."
        )
    }

    /// Asks on the terminal for the values that a new installation needs.
    mutating func askForMissingValues(includingName: Bool) throws {
        if includingName, serverName == nil {
            Terminal.note(
                "The server name is the domain in user IDs, as in @alice:example.org. It cannot be "
                    + "changed later.\nKeep `localhost` for a trial on this machine.\n"
            )
            serverName = try askOnTerminal("Server name", default: "localhost")
        }
        guard serverName != "localhost" else { return }
        if publicURL == nil {
            let answer = try askOnTerminal(
                "Public URL",
                default: serverName.map { "https://\($0)" } ?? "none"
            )
            publicURL = answer == "none" ? nil : answer
        }
        while tlsChoices == 0, publicURL?.hasPrefix("https://") == true {
            Terminal.note(
                """
                How does the server get TLS?
                  1  Obtain a certificate from Let's Encrypt, and accept its terms
                  2  Use existing certificate files
                  3  A reverse proxy terminates TLS

                """
            )
            switch try askOnTerminal("Choice", default: "1") {
            case "1": acmeEmail = try askOnTerminal("E-mail address for the certificate authority")
            case "2":
                tlsCert = fullPath(try askOnTerminal("Certificate chain file"))
                tlsKey = fullPath(try askOnTerminal("Private key file"))
            case "3": behindProxy = true
            default: continue
            }
        }
    }

    /// Offers on the terminal to serve Element's Debian package, if it is installed.
    mutating func offerWebClient(in installation: Installation) throws {
        let base = settings(changing: nil, name: serverName, in: installation)[
            "server.public_base_url"
        ]
        guard webClient.path == nil, webClient.url == nil, WebClientRelease.packaged.hasIndex,
            let url = WebClientOptions.defaultURL(for: base)
        else { return }
        Terminal.note(
            "Element Web is installed. Warbler can serve it at \(url),\nif that name resolves to this server.\n"
        )
        if try askOnTerminal("Serve Element Web?", default: "yes").lowercased().hasPrefix("y") {
            webClient.path = WebClientRelease.packaged.path
        }
    }

    /// Returns the settings that the options change.
    ///
    /// - Parameters:
    ///   - current: The existing configuration, or nil for a new installation.
    ///   - name: The server name, or nil until a join or restore has revealed it.
    func settings(
        changing current: Configuration?,
        name: String?,
        in installation: Installation
    ) -> Settings {
        var settings: Settings = [:]
        settings["data.directory"] = data
        settings["cluster.region"] = region
        settings["cluster.zone"] = zone
        let before = current?.listen[0] ?? Configuration.Listener()
        let certificate = acmeEmail == nil ? tlsCert : Certbot.certificateFile
        let usesTLS = tlsChoices > 0 ? certificate != nil : before.usesTLS
        if tlsChoices > 0 {
            settings["listen.0.tls_certificate_file"] = certificate ?? "null"
            settings["listen.0.tls_key_file"] = tlsKey ?? certificate ?? "null"
            settings["listen.0.behind_proxy"] = "\(behindProxy)"
        }

        // The URL of a trial server follows its listener.
        var url = publicURL ?? current?.server.publicBaseURL
        if publicURL == nil, url == Self.trialURL(port: before.port, usesTLS: before.usesTLS) {
            url = nil
        }
        if url == nil, current == nil, let serverName, serverName != "localhost" {
            url = "https://\(serverName)"
        }

        var (host, port) = (before.address, before.port)
        if let given = listen.flatMap(HostAndPort.parseWithPort) {
            (host, port) = (given.host, Int(given.port))
        } else if usesTLS, !before.usesTLS {
            // A socket on the IPv6 wildcard address also accepts IPv4 connections.
            host = exists("/proc/net/if_inet6") ? "::" : "0.0.0.0"
            port = NetworkURL(base: url)?.port ?? port
        } else if !usesTLS, before.usesTLS {
            (host, port) = (Configuration.Listener().address, Configuration.Listener().port)
        } else if current == nil, !behindProxy, let url, let parsed = NetworkURL(url),
            !parsed.isSecure, url.contains(":\(parsed.port)")
        {
            // Only an explicit port moves the listener.
            port = parsed.port
        }
        settings["listen.0.address"] = host
        settings["listen.0.port"] = "\(port)"
        settings["server.name"] = name
        settings["server.public_base_url"] =
            url ?? (name == "localhost" ? Self.trialURL(port: port, usesTLS: usesTLS) : nil)
        let base = settings["server.public_base_url"]
        if !usesTLS {
            settings["network.http_redirect_port"] = "null"
            settings["network.acme_webroot"] = "null"
        } else if acmeEmail != nil || tlsCert != nil && port == 443, installation.isSystemWide,
            base?.hasPrefix("https://") == true, current?.network.httpRedirectPort == nil,
            !IPAddress.isLoopback(host: host), !Certbot.hasOtherStandaloneCertificate,
            PortProbe.problem(with: host, port: 80) == nil
        {
            // Only a TLS option adds these settings, so that an upgrade can be rolled back.
            settings["network.http_redirect_port"] = "80"
            settings["network.acme_webroot"] = Certbot.webroot
        }
        return settings.merging(
            webClient.settings(changing: current, publicURL: base, in: installation)
        ) { $1 }
    }

    private static func trialURL(port: Int, usesTLS: Bool) -> String {
        "\(usesTLS ? "https" : "http")://localhost:\(port)"
    }
}

/// Configuration values by their dotted keys.
typealias Settings = [String: String]

extension Configuration.Listener {
    /// The URL at which a client on this machine reaches the listener.
    var localURL: String {
        let host = address == "::" || address == "0.0.0.0" ? "127.0.0.1" : address
        return "\(usesTLS ? "https" : "http")://\(HostAndPort.bracketed(host)):\(port)"
    }
}
