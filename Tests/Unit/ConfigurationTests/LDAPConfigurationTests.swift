import Configuration
import Primitives
import Testing

/// Tests the parsing of LDAP URIs and the rejection of insecure or inconsistent LDAP settings.
@Suite("LDAP settings")
struct LDAPConfigurationTests {
    private func errorMessages(_ settings: String) -> [String] {
        do throws(ConfigurationErrors) {
            _ = try Configuration.load(yaml: "ldap: {\(settings)}", named: "warbler.yaml")
            return []
        } catch { return error.errors.map(\.message) }
    }

    private let requiredSettings = "base: \"dc=a\", uris"

    @Test(
        "An LDAP URI is parsed into a host, a port and whether it uses implicit TLS",
        arguments: [
            ("ldaps://ldap.example.org", "ldap.example.org", 636, true),
            ("ldap://ldap.example.org/", "ldap.example.org", 389, false),
            ("ldaps://10.0.0.1:1636", "10.0.0.1", 1_636, true), ("ldap://[::1]", "::1", 389, false),
            ("ldap://[fe80::1]:3890", "fe80::1", 3_890, false),
        ] as [(String, String, Int, Bool)]
    )
    func addresses(text: String, host: String, port: Int, isTLS: Bool) throws {
        let address = try #require(NetworkURL(text, scheme: .ldap))
        #expect(address.host == host && address.port == port && address.isSecure == isTLS)
        #expect(errorMessages("\(requiredSettings): [\"\(text)\"]") == [])
    }

    @Test(
        "An invalid LDAP URI is rejected with the expected format",
        arguments: [
            "ldap.example.org", "http://a", "ldap://", "ldaps://:636", "ldaps://a:0", "ldaps://a:x",
            "ldaps://a:65536", "ldaps://a/dc=b", "ldap://a b", "ldapi:///run/slapd", "ldap://[::1",
            "ldap://[::1]389", "ldap://me@a",
        ]
    )
    func noAddress(text: String) {
        #expect(NetworkURL(text, scheme: .ldap) == nil)
        #expect(
            errorMessages("\(requiredSettings): [\"\(text)\"]").first?.contains("ldaps://HOST")
                == true
        )
    }

    @Test("Plaintext LDAP is allowed only for loopback addresses")
    func plain() {
        for address in ["ldap://127.0.0.1:389", "ldap://[::1]"] {
            #expect(
                errorMessages("allow_plaintext: true, \(requiredSettings): [\"\(address)\"]") == []
            )
        }
        for address in [
            "ldap://127.0.0.1.example.org", "ldap://ldap.example.org", "ldaps://127.0.0.1",
        ] {
            #expect(
                errorMessages("allow_plaintext: true, \(requiredSettings): [\"\(address)\"]").count
                    == 1
            )
        }
    }

    @Test("Settings that are incomplete or that contradict each other are rejected")
    func together() {
        #expect(errorMessages("bind_dn: \"cn=a\"").count == 1)
        #expect(errorMessages("uris: [\"ldaps://a\"]").count == 1)
        #expect(errorMessages("bind_dn: \"cn=a\", \(requiredSettings): [\"ldaps://a\"]").count == 1)
        #expect(
            errorMessages(
                "bind_dn: \"cn=a\", bind_password: b, \(requiredSettings): [\"ldaps://a\"]"
            ) == []
        )
        #expect(errorMessages("filter: \"objectClass=person\"").count == 1)
        #expect(errorMessages("username_attribute: \"uid)(uid\"").count == 1)
        let both = "bind_password: b, bind_password_file: /nowhere"
        #expect(
            errorMessages("bind_dn: \"cn=a\", \(both), \(requiredSettings): [\"ldaps://a\"]").count
                == 1
        )
    }
}
