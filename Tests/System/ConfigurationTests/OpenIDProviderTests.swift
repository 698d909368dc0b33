import Configuration
import Foundation
import Testing

@Suite("Configuration of providers")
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

    @Test("A provider is read, also when a variable holds its secret")
    func read() throws {
        let (providers, complaints) = load("[\(Self.whole)]")
        #expect(complaints == [])
        let provider = try #require(providers.first)
        #expect(provider.id == "company" && provider.clientSecret?.revealed == "s3")
        #expect(!provider.inside && !provider.logoutEndsChats && provider.newAccounts)
        let bySecret = load(
            "[\(Self.whole.replacingOccurrences(of: ", client_secret: s3", with: ""))]",
            environment: ["WARBLER_OIDC_PROVIDERS__0__CLIENT_SECRET": "other"]
        )
        #expect(bySecret.providers.first?.clientSecret?.revealed == "other")
    }

    @Test(
        "What is wrong with a provider is said with what to do",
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
        let complaints = load(text).complaints
        #expect(complaints.contains { $0.contains(words) }, "\(complaints)")
    }

    @Test("Providers need a login page")
    func page() {
        let (_, complaints) = load("[\(Self.whole)]", base: "http://chat.example.org")
        #expect(complaints.count == 1 && complaints[0].contains("requires the login page"))
    }

    @Test("The secret of a provider is in no text, and its file must be its owner's")
    func secrets() throws {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent(UUID().uuidString).path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let file = folder + "/secret"
        let entry = Self.whole.replacingOccurrences(
            of: "client_secret: s3",
            with: "client_secret_file: \"\(file)\""
        )
        for (mode, isFine) in [(0o600, true), (0o644, false)] {
            try Data("hushhush\n".utf8).write(to: URL(fileURLWithPath: file))
            try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: file)
            let (providers, complaints) = load("[\(entry)]")
            #expect(complaints.isEmpty == isFine, "\(complaints)")
            guard isFine else { continue }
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

    @Test("Who changes one line of a file keeps the secrets in it, and printing shows none")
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

    @Test("A printed list reads back, and each key of its entries is explained")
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
