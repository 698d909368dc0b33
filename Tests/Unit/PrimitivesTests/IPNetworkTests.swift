import Primitives
import Testing

/// Tests the parsing, formatting and prefix matching of IP networks.
@Suite("IP networks")
struct IPNetworkTests {
    @Test(
        "A network contains only the addresses that share its family and prefix",
        arguments: [
            ("10.0.0.0/8", "10.255.0.1", true), ("10.0.0.0/8", "11.0.0.1", false),
            ("10.0.0.0/9", "10.127.1.1", true), ("10.0.0.0/9", "10.128.1.1", false),
            ("0.0.0.0/0", "1.2.3.4", true), ("::1", "::1", true), ("::1", "::2", false),
            ("fd00::/8", "fd12::1", true), ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "name", false), ("::/0", "10.0.0.1", false),
        ]
    )
    func contains(range: String, address: String, isInside: Bool) throws {
        let network = try #require(IPNetwork(range))
        #expect((IPAddress(address).map { network.contains($0) } ?? false) == isInside)
    }

    @Test(
        "Malformed networks are rejected",
        arguments: ["", "a", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "1"]
    )
    func refused(text: String) {
        #expect(IPNetwork(text) == nil)
    }

    @Test("Prefix boundaries are exact, and host bits are rejected")
    func blocks() throws {
        let block = try #require(IPNetwork("10.1.0.0/16"))
        #expect(block.contains(try #require(IPAddress("10.1.255.255"))))
        #expect(!block.contains(try #require(IPAddress("10.2.0.0"))))
        #expect(!block.contains(try #require(IPAddress("::a01:0"))))
        let wide = try #require(IPNetwork("2001:db8::/33"))
        #expect(wide.contains(try #require(IPAddress("2001:db8:7fff::1"))))
        #expect(!wide.contains(try #require(IPAddress("2001:db8:8000::1"))))
        let all = try #require(IPNetwork("0.0.0.0/0"))
        #expect(all.contains(try #require(IPAddress("9.9.9.9"))))
        #expect(!all.contains(try #require(IPAddress("2001::"))))
        #expect(IPNetwork("10.1.0.1/16") == nil)
        #expect(IPNetwork("10.0.0.0/33") == nil)
        #expect(IPNetwork("10.0.0.0/x") == nil)
    }

    @Test(
        "A network is displayed as in RFC 5952, and a single address has no prefix length",
        arguments: [
            ("10.0.0.1/32", "10.0.0.1"), ("::/0", "::/0"), ("::ffff:10.0.0.0/8", "10.0.0.0/8"),
            ("[2001:DB8::]/32", "2001:db8::/32"), ("::1", "::1"),
        ]
    )
    func descriptions(text: String, expected: String) throws {
        let network = try #require(IPNetwork(text))
        #expect(network.description == expected)
    }

    @Test("An IPv4-mapped address cannot take an IPv6 prefix length")
    func mappedPrefix() {
        let mapped: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF, 10, 0, 0, 0]
        #expect(IPNetwork("::ffff:10.0.0.0/104") == nil)
        #expect(IPNetwork(mapped, prefixBits: 104) == nil)
    }
}
