import Configuration
import Testing

@Suite("Web client settings")
struct WebClientSettingTests {
    private func load(_ url: String, directory: String = "null") throws -> Configuration {
        try Configuration.load(
            yaml: """
                server: {public_base_url: "https://chat.example.org/matrix"}
                web_client: {url: "\(url)", directory: \(directory)}
                """,
            named: "test"
        )
    }

    @Test(
        "The server's own origin and unsafe URLs are rejected",
        arguments: [
            "https://chat.example.org", "https://CHAT.example.org:443/element",
            "https://chat.example.org.",
            "https://app@chat.example.org", "https://%63hat.example.org", "http://app.example.org",
            "javascript:alert(1)", "https://app.example.org/", "https://app.example.org#x",
        ]
    )
    func invalid(url: String) {
        #expect(throws: ConfigurationErrors.self) { try load(url) }
    }

    @Test(
        "Only a client that is hosted elsewhere may have a path or differ only in its port",
        arguments: ["https://chat.example.org:8443", "https://example.org/element"]
    )
    func hostedElsewhere(url: String) throws {
        #expect(try load(url).certificateHosts == ["chat.example.org"])
        #expect(throws: ConfigurationErrors.self) { try load(url, directory: "/srv/element") }
    }

    @Test("A served client needs a certificate, and owns only the URIs of its origin")
    func served() throws {
        let configuration = try load("https://App.example.org", directory: "/srv/element")
        #expect(configuration.certificateHosts == ["chat.example.org", "app.example.org"])
        #expect(configuration.webClient.owns(uri: "https://app.example.org:443/?a=b"))
        for other in [
            "http://app.example.org", "https://app.example.org:8443",
            "https://app.example.org.evil.test",
            "https://app.example.org:443@evil.test", "null",
        ] {
            #expect(!configuration.webClient.owns(uri: other))
            #expect(!Configuration().webClient.owns(uri: other))
        }
    }

    @Test("The redirect to HTTPS requires TLS")
    func redirect() {
        #expect(throws: ConfigurationErrors.self) {
            try Configuration.load(yaml: "network: {http_redirect_port: 80}", named: "test")
        }
    }
}
