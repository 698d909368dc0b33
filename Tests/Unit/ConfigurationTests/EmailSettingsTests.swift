import Configuration
import Primitives
import Testing

@Suite("Email settings")
struct EmailSettingsTests {
    private func load(_ key: String, _ value: String) throws -> Configuration {
        let yaml = """
            server: {public_base_url: "https://chat.example.org"}
            email: {smtp_url: "smtp://localhost:25", from: chat@example.org}
            """
        return try Configuration.load(yaml: yaml, named: "test", overrides: [(key, value)])
    }

    @Test(
        "Only a loopback relay without a login or a CA is used without TLS",
        arguments: [
            ("smtp://localhost:25", 25, true), ("smtp://[::1]/", 587, true),
            ("smtps://127.0.0.1", 465, false), ("smtp://10.0.0.1:25", 25, false),
            ("smtp://localhost.example.org", 587, false),
        ] as [(String, Int, Bool)]
    )
    func plaintext(url: String, port: Int, isLocalRelay: Bool) throws {
        var email = try load("email.smtp_url", url).email
        #expect(email.server?.port == port && email.isLocalRelay == isLocalRelay)
        email.username = "warbler"
        #expect(!email.isLocalRelay)
        #expect(try !load("email.ca_file", "ca.pem").email.isLocalRelay)
    }

    @Test(
        "An invalid or incomplete setting is rejected without showing a secret",
        arguments: [
            ("email.smtp_url", "smtp://user:hunter2@mail.example.org"),
            ("email.smtp_url", "https://mail.example.org"), ("email.smtp_url", "smtp://a/b"),
            ("email.from", "null"), ("email.from", "Chat <chat@example.org>"),
            ("email.username", "warbler"), ("email.password", "hunter2"),
            ("server.public_base_url", "null"), ("alerts.email_addresses", "alice"),
        ]
    )
    func invalid(key: String, value: String) throws {
        let error = try #require(throws: ConfigurationErrors.self) { try load(key, value) }
        #expect("\(error)".contains("`\(key)`") && !"\(error)".contains("hunter2"))
    }

    @Test("A rewritten configuration file omits a password that was read from a password file")
    func passwordFile() throws {
        let yaml = "email: {username: warbler, password: hunter2}"
        var configuration = try Configuration.load(yaml: yaml, named: "test")
        #expect(configuration.fileText.contains("hunter2"))
        configuration.email.passwordFile = "smtp.password"
        #expect(!configuration.fileText.contains("hunter2"))
    }
}
