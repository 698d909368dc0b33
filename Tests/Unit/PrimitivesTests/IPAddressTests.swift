import Primitives
import Testing

/// Tests the parsing and formatting of IP addresses and the detection of loopback hosts.
@Suite("IP addresses")
struct IPAddressTests {
    @Test(
        "An address is formatted in canonical form",
        arguments: [
            ("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("::", "::"),
            ("2001:db8::1", "2001:db8::1"),
            ("2001:0db8:0:0:1:0:0:1", "2001:db8::1:0:0:1"), ("::ffff:1.2.3.4", "1.2.3.4"),
            ("fe80:0:0:0:1:2:3:4", "fe80::1:2:3:4"), ("1:0:2:3:4:5:6:7", "1:0:2:3:4:5:6:7"),
            ("1:2:3:4:5:6::", "1:2:3:4:5:6::"),
        ]
    )
    func description(text: String, expected: String) throws {
        let address = try #require(IPAddress(text))
        #expect(address.description == expected)
    }

    @Test(
        "Malformed addresses are rejected",
        arguments: [
            "", "1.2.3", "a", "1.2.3.4:5", "::1%eth0", "[::1]", "010.0.0.1", "0x7f.0.0.1",
            "2130706433", "1.2.3.4\0", "1::2::3", "1:2:3:4::5:6:7:8", "1.2.3.4::",
        ]
    )
    func refused(text: String) {
        #expect(IPAddress(text) == nil)
    }

    @Test("Only localhost and loopback addresses are loopback hosts")
    func loopback() {
        for host in ["localhost", "127.1.2.3", "::1", "[::1]", "::ffff:127.0.0.1"] {
            #expect(IPAddress.isLoopback(host: host))
        }
        for host in ["localhost.example", "128.0.0.1", "::", "::127.0.0.1", "[", "[]"] {
            #expect(!IPAddress.isLoopback(host: host))
        }
    }

    @Test("Parsing and formatting agree with inet_pton and inet_ntop")
    func systemAgreement() {
        var comparison = SystemComparison(seed: 1)
        let mismatches = (0..<5_000).compactMap { _ in comparison.nextMismatch() }
        #expect(mismatches == [])
        #expect((1_000..<4_000).contains(comparison.validCount))
    }
}
