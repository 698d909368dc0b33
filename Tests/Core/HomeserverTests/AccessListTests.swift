import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

@Suite("From where who may come")
struct AccessListTests {
    /// Where the clock of a `Leader` begins; each command takes it on by a second.
    private let start: WallTime = 1_700_000_000_000
    private let owners = ListScope(role: .owner)

    /// 10.n.0.0/16
    private func sites(_ numbers: UInt8...) -> Networks {
        Networks(numbers.compactMap { IPNetwork([10, $0, 0, 0], prefixBits: 16) })
    }

    private func address(in site: UInt8) -> IPNetwork {
        IPNetwork(address: IPAddress(number: 0xFFFF_0A00_0007 | UInt128(site) << 16))
    }
    private func owner(in site: UInt8) -> Origin { Origin(.owner, from: address(in: site)) }

    /// From which of the sites 1 to 4 somebody gets in.
    private func open(
        _ leader: Leader,
        to role: Role? = .owner,
        at listener: Listener = .admin,
        after seconds: UInt64 = 0
    ) throws -> [UInt8] {
        let (lists, now) = (
            try leader.reader.accessLists(), start.adding(milliseconds: seconds * 1_000)
        )
        return (1...4).filter {
            lists.refusing(address(in: $0), as: role, at: listener, now: now) == nil
        }
    }

    private func run(_ leader: inout Leader, _ change: ChangeList) throws -> Bool {
        try leader.run(.changeList(change)).facts != nil
    }

    private func confirm(_ leader: inout Leader, _ origin: Origin) throws -> Bool {
        try leader.run(.confirmList(ConfirmList(by: origin))).facts != nil
    }

    @Test("An address is found among nested networks as by looking at each", arguments: 0..<10)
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

    @Test("IPv4 and IPv6 are apart, and a network begins at its first address")
    func families() throws {
        let four = try #require(IPNetwork([0, 0, 0, 0], prefixBits: 0))
        let six = try #require(IPNetwork([UInt8](repeating: 0, count: 16), prefixBits: 0))
        let both = [address(in: 1), IPNetwork(address: IPAddress(number: .max))]
        #expect(both.map(Networks([four]).contains) == [true, false])
        #expect(both.map(Networks([six]).contains) == [false, true])
        #expect(
            "\(four) \(six) \(GoldenDesks.list.denied.all[0])" == "0.0.0.0/0 ::/0 2001:db8::/32"
        )
        #expect(IPNetwork([10, 1, 2, 3], prefixBits: 8) == nil)
    }

    @Test(
        "A request passes every list that is about it, and the last allowed network opens nothing as it goes"
    )
    func scopes() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try run(&leader, ChangeList(owners, .allow, sites(1, 2, 3), by: nil)))
        #expect(try run(&leader, ChangeList(owners, .deny, sites(3), by: nil)))
        #expect(try run(&leader, ChangeList(ListScope(listener: .admin), .deny, sites(2), by: nil)))
        #expect(try open(leader) == [1])
        #expect(try open(leader, at: .client) == [1, 2])
        #expect(try open(leader, to: .support) == [1, 3, 4])
        #expect(try open(leader, to: nil, at: .client) == [1, 2, 3, 4])
        #expect(try !run(&leader, ChangeList(owners, .remove, sites(4), by: nil)))
        #expect(try run(&leader, ChangeList(owners, .remove, sites(3), by: nil)))
        #expect(try open(leader) == [1, 3])
        #expect(try run(&leader, ChangeList(owners, .remove, sites(1, 2, 3), by: nil)))
        #expect(try open(leader) == [])
        #expect(try run(&leader, ChangeList(owners, .clear, sites(), by: nil)))
        #expect(try open(leader) == [1, 3, 4])
    }

    @Test(
        "What locks its author out ends after a minute, unless it is confirmed from where it lets them in"
    )
    func trial() throws {
        var leader = try Leader(seed: 1, of: .control)
        let move = ChangeList(owners, .allow, sites(2), by: owner(in: 1))
        #expect(try run(&leader, move))
        #expect(try open(leader, after: 59) == [2])
        #expect(try open(leader, after: 61) == [1, 2, 3, 4])
        #expect(try !confirm(&leader, Origin(.administrator, from: address(in: 2))))
        for _ in 0..<60 { #expect(try !confirm(&leader, owner(in: 1))) }
        #expect(try !confirm(&leader, owner(in: 2)), "too late")
        #expect(try run(&leader, move))
        #expect(try confirm(&leader, owner(in: 2)))
        #expect(try open(leader, after: 3_600) == [2])
        // Nobody stands on a trial to make a change for good.
        #expect(try run(&leader, ChangeList(ListScope(), .deny, sites(2), by: owner(in: 2))))
        #expect(try run(&leader, ChangeList(owners, .allow, sites(3), by: nil)))
        #expect(try !confirm(&leader, owner(in: 3)))
        #expect(try open(leader) == [2, 3])
    }

    @Test("A restore takes away again what lists took away since, and gives nothing that they gave")
    func restore() throws {
        var leader = try Leader(seed: 1, of: .control)
        var restored = RestoredLists()
        let all = Networks([try #require(IPNetwork([10, 0, 0, 0], prefixBits: 14))])
        restored.note(
            .accessListSet(.init(AccessList(owners, allowed: all, denied: sites(2)))),
            isKept: true
        )
        restored.note(
            .accessListSet(.init(AccessList(owners, allowed: sites(1, 2, 4)))),
            isKept: false
        )
        try leader.record(restored.facts)
        #expect(try open(leader) == [1])
    }
}
