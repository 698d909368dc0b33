import Configuration
import Testing

@Suite struct AddressSettingTests {
    @Test(
        "Every setting accepts the name of a container, and refuses hosts that no client can use",
        arguments: [
            "alerts: {webhook_url: 'http://$:9093/secret'}",
            "alerts: {heartbeat_url: 'https://$?secret'}", "server: {public_base_url: 'http://$'}",
            "calls: {livekit_service_url: 'https://$'}", "web_client: {url: 'https://$'}",
            "calls: {turn_shared_secret: s, turn_uris: ['turn:$?transport=udp']}",
            "outbound: {proxy: 'http://$:3128'}", "outbound: {proxy: 'http://p', no_proxy: ['$']}",
            "outbound: {allowed_hosts: ['$']}", "audit: {syslog_host: '$'}",
            "logging: {syslog_host: '$'}", "ldap: {base: 'dc=a', uris: ['ldaps://$']}",
            "branding: {support_contact: 'https://$/#help'}",
            "login: {allowed_redirects: ['https://$']}",
        ]
    )
    func hosts(template: String) throws {
        func load(_ host: String) throws {
            _ = try Configuration.load(yaml: template.replacing("$", with: host), named: "test")
        }
        try load("my_bridge")
        for host in ["me@h", "h:70000", "a..b", "//h", "bücher.example", "10.0.0.256"] {
            let errors = #expect(throws: ConfigurationErrors.self, "\(host)") { try load(host) }
            #expect(errors?.description.contains("secret") != true)
        }
    }

    @Test("An allowed redirect loses its default port")
    func defaultPort() throws {
        let yaml = "login: {allowed_redirects: ['https://a:443', 'http://localhost', 'a.b:']}"
        let login = try Configuration.load(yaml: yaml, named: "test").login
        #expect(login.allowedRedirects == ["https://a", "http://localhost", "a.b:"])
    }
}
