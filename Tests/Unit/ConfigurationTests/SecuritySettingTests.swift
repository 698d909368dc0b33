import Configuration
import Testing

/// Tests that ineffective or misspelled security settings are reported instead of ignored.
@Suite("Security settings fail closed")
struct SecuritySettingTests {
    private func load(_ yaml: String, _ environment: [String: String] = [:]) throws -> Configuration
    {
        try Configuration.load(yaml: yaml, named: "warbler.yaml", environment: environment)
    }

    private func expectRejection(
        of yaml: String,
        _ environment: [String: String] = [:],
        naming name: String
    ) {
        let errors = #expect(throws: ConfigurationErrors.self) { try load(yaml, environment) }
        #expect(errors?.errors.count == 1)
        #expect(errors?.description.contains(name) == true, "\(errors?.description ?? "")")
    }

    @Test(
        "A setting that would have no effect is rejected by name",
        arguments: [
            ("server: {mfa_required_for: all}", "public_base_url"),
            ("server: {mfa_required_for: administrators}", "public_base_url"),
            (
                "server: {mfa_required_for: all, public_base_url: 'http://chat.example.org'}",
                "mfa_required_for"
            ),
            ("server: {registration: open, registration_token: t}", "server.registration_token"),
            (
                "server: {registration: open, registration_token_file: /t}",
                "registration_token_file"
            ),
            ("network: {trusted_proxies: [10.0.0.5/24]}", "10.0.0.5/24"),
            ("keys: {command: [vault, read]}", "keys.command"),
            ("keys: {variable: KEY}", "keys.variable"),
            ("audit: {syslog_ca_file: /ca.pem}", "audit.syslog_host"),
            ("ldap: {base: 'dc=a'}", "ldap.uris"),
            ("ldap: {base: 'dc=a', uris: ['ldaps://a'], bind_password: p}", "ldap.bind_dn"),
            (
                "ldap: {base: 'dc=a', uris: ['ldap://127.0.0.1'], allow_plaintext: true, ca_file: /c}",
                "ldap.ca_file"
            ),
            (
                "listen: [{port: 1, tls_certificate_file: /a, tls_key_file: /k}, "
                    + "{port: 2, tls_certificate_file: /b, tls_key_file: /k}]",
                "same certificate"
            ),
        ]
    )
    func ineffective(yaml: String, name: String) {
        expectRejection(of: yaml, naming: name)
    }

    @Test("A misspelled or empty environment variable is rejected if it would weaken a setting")
    func environment() throws {
        expectRejection(
            of: "",
            ["WARBLER_SERVER_MFA_REQUIRED_FOR": "all"],
            naming: "WARBLER_SERVER__MFA_REQUIRED_FOR"
        )
        expectRejection(
            of: "",
            ["WARBLER_LISTEN_0_TLS_KEY_FILE": "/k"],
            naming: "listen.0.tls_key_file"
        )
        let (yaml, name) = ("audit: {syslog_host: logs}", "WARBLER_AUDIT__SYSLOG_HOST")
        expectRejection(of: yaml, [name: ""], naming: "audit.syslog_host")
        #expect(try load(yaml, [name: "null"]).audit.syslogHost == nil)
        #expect(try load("", [name: "", "WARBLER_ROOT_KEY": "k"]) == Configuration())
    }

    @Test("The default MFA policy covers administrators, and warns if there is no login page")
    func defaultPolicy() throws {
        let without = try load(Configuration.defaultText)
        #expect(without.effectiveSecondFactorPolicy == .noUsers && without.mfaWarning != nil)
        let with = try load("server: {public_base_url: 'https://chat.example.org'}")
        #expect(with.effectiveSecondFactorPolicy == .administrators && with.mfaWarning == nil)
        #expect(try load("server: {mfa_required_for: none}").mfaWarning == nil)
    }

    @Test("A reload names every changed setting that it cannot apply, including secrets")
    func reload() throws {
        let running = try load("server: {registration: token, registration_token: old}")
        let edited = try load(
            "{server: {registration: token, registration_token: new}, logging: {level: debug}}"
        )
        #expect(edited.keysRequiringRestart(since: running) == ["server.registration_token"])
    }
}
