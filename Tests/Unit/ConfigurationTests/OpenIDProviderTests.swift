import Configuration
import Foundation
import Testing

/// Tests the loading and validation of OpenID provider settings and the protection of their
/// secrets.
@Suite("OpenID provider settings")
struct OpenIDProviderTests {
    private func load(
        _ providers: String,
        base: String = "https://chat.example.org",
        environment: [String: String] = [:]
    ) -> (providers: [Configuration.OpenIDProvider], complaints: [String]) {
        let yaml = "server: {public_base_url: \"\(base)\"}\noidc_providers: \(providers)"
        do throws(ConfigurationErrors) {
            let configuration = try Configuration.load(
                yaml: yaml,
                named: "w",
                environment: environment
            )
            return (configuration.openIDProviders, [])
        } catch { return ([], error.errors.map(\.description)) }
    }

    private static let whole =
        "{idp_id: company, issuer: \"https://login.example.org\", client_id: warbler, client_secret: s3}"

    @Test("A provider is loaded with its secret from the file or from an environment variable")
    func read() throws {
        let (providers, errors) = load("[\(Self.whole)]")
        #expect(errors == [])
        let provider = try #require(providers.first)
        #expect(provider.id == "company" && provider.clientSecret?.revealed == "s3")
        #expect(
            !provider.allowsPrivateAddress && !provider.logoutRevokesDevices
                && provider.autoCreatesUsers
        )
        let bySecret = load(
            "[\(Self.whole.replacingOccurrences(of: ", client_secret: s3", with: ""))]",
            environment: ["WARBLER_OIDC_PROVIDERS__0__CLIENT_SECRET": "other"]
        )
        #expect(bySecret.providers.first?.clientSecret?.revealed == "other")
    }

    @Test(
        "An allowed redirect is accepted only in a form that can match a client",
        arguments: [
            ("https://app.example:8443", true), ("io.element.android:", true),
            ("http://localhost", true), ("app.example", false), ("https://app.example/", false),
            ("https://App.example", false), ("http://app.example", false), ("https:", false),
        ]
    )
    func allowedRedirects(item: String, isValid: Bool) {
        let yaml = "login: {allowed_redirects: [\"\(item)\"]}"
        let configuration = try? Configuration.load(yaml: yaml, named: "w", environment: [:])
        #expect((configuration != nil) == isValid)
    }

    @Test(
        "An invalid provider causes an error that says how to fix it",
        arguments: [
            ("[{}]", "requires `issuer`"),
            ("[\(Self.whole), \(Self.whole)]", "have the `idp_id` \"company\""),
            (Self.whole, "must be a list"),
            ("[{idp_id: Company}]", "lower-case letters"),
            ("[{issuer: \"http://login.example.org\"}]", "must begin with https://"),
            ("[{issuer: \"http://localhost.evil.example\"}]", "must begin with https://"),
            ("[{issuer: login.example.org}]", "must be a URL such as"),
            ("[{isuer: x}]", "did you mean `issuer`?"),
        ]
    )
    func mistakes(text: String, words: String) {
        let errors = load(text).complaints
        #expect(errors.contains { $0.contains(words) }, "\(errors)")
    }

    @Test("Configuring a provider requires the login page")
    func page() {
        let (_, errors) = load("[\(Self.whole)]", base: "http://chat.example.org")
        #expect(errors.count == 1 && errors[0].contains("requires the login page"))
    }

    @Test("A client secret is never printed, and its file must be readable only by its owner")
    func secrets() throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent(UUID().uuidString).path
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let file = directory + "/secret"
        let entry = Self.whole.replacingOccurrences(
            of: "client_secret: s3",
            with: "client_secret_file: \"\(file)\""
        )
        for (mode, isValid) in [(0o600, true), (0o644, false)] {
            try Data("hushhush\n".utf8).write(to: URL(fileURLWithPath: file))
            try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: file)
            let (providers, errors) = load("[\(entry)]")
            #expect(errors.isEmpty == isValid, "\(errors)")
            guard isValid else { continue }
            #expect(providers[0].clientSecret?.revealed == "hushhush")
            var configuration = Configuration()
            configuration.openIDProviders = providers
            #expect(!configuration.text(commented: true).contains("hushhush"))
            #expect(!configuration.shared.values.contains { $0.contains("hushhush") })
            #expect(configuration.shared["oidc_providers.0.idp_id"] == "\"company\"")
            configuration.openIDProviders[0].clientSecretFile = nil
            #expect(!configuration.text(commented: true).contains("hushhush"))
        }
    }

    @Test("Rewriting the configuration file keeps its secrets, and printing it omits them")
    func secretsStay() throws {
        var configuration = Configuration()
        configuration.server.publicBaseURL = "https://chat.example.org"
        configuration.openIDProviders = load("[\(Self.whole)]").providers
        configuration.openIDProviders[0].clientSecret = Secret("hush: \"hush\" # \\")
        configuration.calls.turnSecret = Secret("shared")
        let back = try Configuration.load(yaml: configuration.fileText, named: "w")
        #expect(back.openIDProviders[0].clientSecret?.revealed == "hush: \"hush\" # \\")
        #expect(back.calls.turnSecret?.revealed == "shared")
        #expect(!configuration.text(commented: true).contains("hush"))
    }

    @Test("A printed provider list loads again, and the default file documents every list key")
    func text() throws {
        var configuration = Configuration()
        configuration.server.publicBaseURL = "https://chat.example.org"
        configuration.openIDProviders = load("[\(Self.whole)]").providers
        let back = try Configuration.load(yaml: configuration.text(commented: true), named: "w")
        #expect(back.openIDProviders.map(\.issuer) == ["https://login.example.org"])
        for list in ConfigurationSchema.lists {
            for key in list.keys {
                #expect(Configuration.defaultText.contains("\(key): "), "\(list.name).\(key)")
            }
        }
    }
}
