import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests that an IP rule lookup among nested networks agrees with a linear search.
@Suite("IP allowlists and denylists")
struct IPRuleTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000
    private let owners = IPRuleScope(role: .owner)

    /// Returns the network 10.n.0.0/16 for each number n.
    private func sites(_ numbers: UInt8...) -> Networks {
        Networks(numbers.compactMap { IPNetwork([10, $0, 0, 0], prefixBits: 16) })
    }

    private func address(in site: UInt8) -> IPNetwork {
        IPNetwork(address: IPAddress(number: 0xFFFF_0A00_0007 | UInt128(site) << 16))
    }
    private func owner(in site: UInt8) -> Origin { Origin(.owner, from: address(in: site)) }

    /// Returns the sites, from 1 to 4, from which the rules allow a request.
    private func allowedSites(
        _ leader: Leader,
        to role: Role? = .owner,
        at listener: Listener = .admin,
        after seconds: UInt64 = 0
    ) throws -> [UInt8] {
        let (lists, now) = (
            try leader.reader.ipRules(), start.adding(milliseconds: seconds * 1_000)
        )
        return (1...4).filter {
            lists.denyingScope(address(in: $0), as: role, at: listener, now: now) == nil
        }
    }

    private func run(_ leader: inout Leader, _ change: ChangeIPRules) throws -> Bool {
        try leader.run(.changeIPRules(change)).facts != nil
    }

    private func confirm(_ leader: inout Leader, _ origin: Origin) throws -> Bool {
        try leader.run(.confirmIPRules(ConfirmIPRules(by: origin))).facts != nil
    }

    @Test(
        "A lookup among nested networks gives the same result as a linear search",
        arguments: 0..<10
    )
    func search(seed: Int) throws {
        var generator = SeededGenerator(seed: UInt64(seed))
        let blocks = (0..<24).map { _ -> (first: UInt8, free: Int) in
            let free = Int(generator.next() % 6)
            return ((UInt8(truncatingIfNeeded: generator.next()) >> free) << free, free)
        }
        let networks = Networks(
            blocks.compactMap { IPNetwork([10, 0, 0, $0.first], prefixBits: 32 - $0.free) }
        )
        for last in UInt8.min...UInt8.max {
            let isIn = blocks.contains { last >> $0.free == $0.first >> $0.free }
            let one = IPNetwork(address: IPAddress(number: 0xFFFF_0A00_0000 | UInt128(last)))
            #expect(networks.contains(one) == isIn, "\(one)")
        }
    }

    @Test(
        "IPv4 and IPv6 networks match only their own family, and a network with host bits set is invalid"
    )
    func families() throws {
        let four = try #require(IPNetwork([0, 0, 0, 0], prefixBits: 0))
        let six = try #require(IPNetwork([UInt8](repeating: 0, count: 16), prefixBits: 0))
        let both = [address(in: 1), IPNetwork(address: IPAddress(number: .max))]
        #expect(both.map(Networks([four]).contains) == [true, false])
        #expect(both.map(Networks([six]).contains) == [false, true])
        #expect(
            "\(four) \(six) \(GoldenAdminAccess.list.denied.all[0])"
                == "0.0.0.0/0 ::/0 2001:db8::/32"
        )
        #expect(IPNetwork([10, 1, 2, 3], prefixBits: 8) == nil)
    }

    @Test(
        "A request must pass every rule set in its scope, and removing the last allowed network allows no address"
    )
    func scopes() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try run(&leader, ChangeIPRules(owners, .allow, sites(1, 2, 3), by: nil)))
        #expect(try run(&leader, ChangeIPRules(owners, .deny, sites(3), by: nil)))
        #expect(
            try run(&leader, ChangeIPRules(IPRuleScope(listener: .admin), .deny, sites(2), by: nil))
        )
        #expect(try allowedSites(leader) == [1])
        #expect(try allowedSites(leader, at: .client) == [1, 2])
        #expect(try allowedSites(leader, to: .support) == [1, 3, 4])
        #expect(try allowedSites(leader, to: nil, at: .client) == [1, 2, 3, 4])
        #expect(try !run(&leader, ChangeIPRules(owners, .remove, sites(4), by: nil)))
        #expect(try run(&leader, ChangeIPRules(owners, .remove, sites(3), by: nil)))
        #expect(try allowedSites(leader) == [1, 3])
        #expect(try run(&leader, ChangeIPRules(owners, .remove, sites(1, 2, 3), by: nil)))
        #expect(try allowedSites(leader) == [])
        #expect(try run(&leader, ChangeIPRules(owners, .clear, sites(), by: nil)))
        #expect(try allowedSites(leader) == [1, 3, 4])
    }

    @Test(
        "A rule change that locks out its author expires after a minute unless it is confirmed from an allowed address"
    )
    func pendingConfirmation() throws {
        var leader = try Leader(seed: 1, of: .control)
        let move = ChangeIPRules(owners, .allow, sites(2), by: owner(in: 1))
        #expect(try run(&leader, move))
        #expect(try allowedSites(leader, after: 59) == [2])
        #expect(try allowedSites(leader, after: 61) == [1, 2, 3, 4])
        #expect(try !confirm(&leader, Origin(.administrator, from: address(in: 2))))
        for _ in 0..<60 { #expect(try !confirm(&leader, owner(in: 1))) }
        #expect(try !confirm(&leader, owner(in: 2)), "too late")
        #expect(try run(&leader, move))
        #expect(try confirm(&leader, owner(in: 2)))
        #expect(try allowedSites(leader, after: 3_600) == [2])
        // A pending change cannot be used as the basis of a permanent change.
        #expect(try run(&leader, ChangeIPRules(IPRuleScope(), .deny, sites(2), by: owner(in: 2))))
        #expect(try run(&leader, ChangeIPRules(owners, .allow, sites(3), by: nil)))
        #expect(try !confirm(&leader, owner(in: 3)))
        #expect(try allowedSites(leader) == [2, 3])
    }

    @Test(
        "A restore keeps IP restrictions added after the restore point and drops allowances added after it"
    )
    func restore() throws {
        var leader = try Leader(seed: 1, of: .control)
        var restored = RestoredChanges()
        let all = Networks([try #require(IPNetwork([10, 0, 0, 0], prefixBits: 14))])
        restored.restore(.ipRulesChanged(.init(IPRuleSet(owners, allowed: all, denied: sites(2)))))
        restored.later(.ipRulesChanged(.init(IPRuleSet(owners, allowed: sites(1, 2, 4)))))
        try leader.record(restored.control)
        #expect(try allowedSites(leader) == [1])
    }
}
