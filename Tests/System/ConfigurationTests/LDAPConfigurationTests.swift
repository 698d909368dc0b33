import Configuration
import Testing

@Suite("Settings of an LDAP directory")
struct LDAPConfigurationTests {
    private func complaints(_ settings: String) -> [String] {
        do throws(ConfigurationErrors) {
            _ = try Configuration.load(yaml: "ldap: {\(settings)}", named: "warbler.yaml")
            return []
        } catch { return error.errors.map(\.message) }
    }

    private let enough = "base: \"dc=a\", uris"

    @Test(
        "An address says where, and whether TLS begins at once",
        arguments: [
            ("ldaps://ldap.example.org", "ldap.example.org", 636, true),
            ("ldap://ldap.example.org/", "ldap.example.org", 389, false),
            ("ldaps://10.0.0.1:1636", "10.0.0.1", 1_636, true), ("ldap://[::1]", "::1", 389, false),
            ("ldap://[fe80::1]:3890", "fe80::1", 3_890, false),
        ] as [(String, String, UInt16, Bool)]
    )
    func addresses(text: String, host: String, port: UInt16, isTLS: Bool) throws {
        let address = try #require(Configuration.LDAP.Address(text))
        #expect(address.host == host && address.port == port && address.isTLS == isTLS)
        #expect(complaints("\(enough): [\"\(text)\"]") == [])
    }

    @Test(
        "What is no address is named",
        arguments: [
            "ldap.example.org", "http://a", "ldap://", "ldaps://:636", "ldaps://a:0", "ldaps://a:x",
            "ldaps://a:65536", "ldaps://a/dc=b", "ldap://a b", "ldapi:///run/slapd", "ldap://[::1",
            "ldap://[::1]389", "ldap://me@a",
        ]
    )
    func noAddress(text: String) {
        #expect(Configuration.LDAP.Address(text) == nil)
        #expect(complaints("\(enough): [\"\(text)\"]").first?.contains("ldaps://HOST") == true)
    }

    @Test("Passwords go in the clear on this machine only")
    func plain() {
        for address in ["ldap://127.0.0.1:389", "ldap://[::1]"] {
            #expect(complaints("allow_plaintext: true, \(enough): [\"\(address)\"]") == [])
        }
        for address in [
            "ldap://127.0.0.1.example.org", "ldap://ldap.example.org", "ldaps://127.0.0.1",
        ] {
            #expect(complaints("allow_plaintext: true, \(enough): [\"\(address)\"]").count == 1)
        }
    }

    @Test("Settings that are incomplete or that contradict each other are rejected")
    func together() {
        #expect(complaints("bind_dn: \"cn=a\"").count == 1)
        #expect(complaints("uris: [\"ldaps://a\"]").count == 1)
        #expect(complaints("bind_dn: \"cn=a\", \(enough): [\"ldaps://a\"]").count == 1)
        #expect(complaints("bind_dn: \"cn=a\", bind_password: b, \(enough): [\"ldaps://a\"]") == [])
        #expect(complaints("filter: \"objectClass=person\"").count == 1)
        #expect(complaints("username_attribute: \"uid)(uid\"").count == 1)
        let both = "bind_password: b, bind_password_file: /nowhere"
        #expect(complaints("bind_dn: \"cn=a\", \(both), \(enough): [\"ldaps://a\"]").count == 1)
    }
}
