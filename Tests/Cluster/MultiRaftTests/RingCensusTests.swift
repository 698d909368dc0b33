import Encryption
import MultiRaft
import Primitives
import Raft
import Testing

/// Three nodes and the letters about their rings, which are lost, late or doubled.
private struct RingWorld {
    struct Member {
        var ring: ClusterRing
        var census: RingCensus
        var mail = RingMail()
    }

    var members: [Member] = []
    var letters: [[UInt8]] = []
    var generator: SeededGenerator
    var now = MonotonicTime(nanoseconds: 1)
    static let epochsMax: UInt32 = 12

    init(seed: UInt64) throws {
        generator = SeededGenerator(seed: seed)
        let first = ClusterRing.create(
            root: SecretKey([UInt8](repeating: 1, count: 32)),
            milliseconds: 1,
            random: randomBytes
        )
        let configuration = VoterConfiguration(voters: (1...3).map { ReplicaID($0) })
        for number in 0..<3 {
            let ring =
                number == 0
                ? first
                : ClusterRing(
                    joining: first.handover,
                    root: SecretKey([UInt8](repeating: UInt8(number + 1), count: 32)),
                    random: randomBytes
                )
            members.append(
                Member(
                    ring: ring,
                    census: RingCensus(of: ring.clusterID, members: configuration)
                )
            )
        }
    }

    mutating func chance(_ bound: Int) -> Int { Int(generator.next() % UInt64(bound)) }

    /// What a node does that believes to lead. Two may at once.
    mutating func lead(_ number: Int) throws {
        var member = members[number]
        member.census.note(member.ring.report(), of: ReplicaID(UInt64(number) + 1))
        if let begun = member.ring.begun().last {
            if member.census.isHeldByMajority(begun) {
                member.ring = try member.ring.using(begun)
            }
        } else if member.ring.epochs.last!.epoch.number < Self.epochsMax {
            member.ring = member.ring.beginning(above: 0, milliseconds: 1, random: randomBytes)
        }
        members[number] = member
    }

    /// Sends what a node owes. Returns whether it owes more later.
    mutating func write(_ number: Int) -> Bool {
        let own = ReplicaID(UInt64(number) + 1)
        members[number].census.note(members[number].ring.report(), of: own)
        let (ring, census) = (members[number].ring, members[number].census)
        letters += members[number].mail.letters(from: own, ring, census, now: now)
            .map { $0.withVersion() }
        return members[number].mail.due != nil
    }

    mutating func deliver(_ bytes: [UInt8]) throws {
        let letter = try RingLetter(versioned: bytes[...])
        let to = Int(letter.to.raw) - 1
        members[to].census.note(letter.report, of: letter.from)
        members[to].mail.note(letter)
        if let handover = letter.handover {
            members[to].ring = try members[to].ring.taking(handover)
        }
    }

    mutating func step() throws {
        now = now.adding(nanoseconds: RingMail.repeatAfter / 8)
        let one = chance(3)
        if chance(3) == 0 { try lead(one) }
        _ = write(one)
        guard !letters.isEmpty else { return }
        let letter = letters[chance(letters.count)]
        if chance(4) > 0 { letters.remove(at: chance(letters.count)) }
        if chance(4) > 0 { try deliver(letter) }
    }

    func holders(of epoch: WrapEpoch) -> Int {
        members.count { $0.ring.key(of: epoch) != nil }
    }
}

@Suite("Who holds the cluster's wrap epochs")
struct RingCensusTests {
    private let epoch = WrapEpoch(number: 2, fingerprint: 7)

    private func report(
        _ generation: UInt64,
        floor: UInt32 = 1,
        _ epochs: [WrapEpoch]
    ) -> RingReport {
        RingReport(
            clusterID: [],
            edition: RingReport.Edition(generation: generation, restated: 0),
            floor: floor,
            epochs: epochs
        )
    }

    @Test("Of three voters two must hold an epoch; a learner does not count")
    func majority() {
        var census = RingCensus(
            of: [],
            members: VoterConfiguration(
                voters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)],
                learners: [ReplicaID(4)]
            )
        )
        #expect(!census.isHeldByMajority(epoch))
        census.note(report(1, [epoch]), of: ReplicaID(1))
        census.note(report(1, [epoch]), of: ReplicaID(4))
        census.note(report(1, [WrapEpoch(number: 2, fingerprint: 8)]), of: ReplicaID(2))
        #expect(!census.isHeldByMajority(epoch), "another key under the same number")
        #expect(census.lacking(epoch) == [ReplicaID(2), ReplicaID(3)])
        census.note(report(1, [epoch]), of: ReplicaID(3))
        #expect(census.isHeldByMajority(epoch))
    }

    @Test("While voters change, both majorities must hold it")
    func joint() {
        var census = RingCensus(
            of: [],
            members: VoterConfiguration(
                voters: [ReplicaID(1), ReplicaID(4), ReplicaID(5)],
                outgoingVoters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
            )
        )
        for id in [1, 2] as [UInt64] { census.note(report(1, [epoch]), of: ReplicaID(id)) }
        #expect(!census.isHeldByMajority(epoch))
        census.note(report(1, [epoch]), of: ReplicaID(4))
        #expect(census.isHeldByMajority(epoch))
    }

    @Test("An epoch is gone once every member, learners too, has dropped it; a late report is none")
    func gone() {
        var census = RingCensus(
            of: [],
            members: VoterConfiguration(voters: [ReplicaID(1)], learners: [ReplicaID(2)])
        )
        census.note(report(3, floor: 2, [epoch]), of: ReplicaID(1))
        #expect(census.holding(through: 1) == [ReplicaID(2)], "nothing was heard of the learner")
        census.note(report(5, floor: 2, [epoch]), of: ReplicaID(2))
        census.note(report(4, floor: 1, [epoch]), of: ReplicaID(2))
        #expect(census.holding(through: 1) == [])
        #expect(census.holding(through: 2) == [ReplicaID(1), ReplicaID(2)])
    }

    @Test("What counts is said by members of this cluster, and forgotten with them")
    func strangers() {
        var census = RingCensus(of: [7], members: VoterConfiguration(voters: [ReplicaID(1)]))
        var said = report(1, floor: 3, [epoch])
        let isForeign = !census.note(said, of: ReplicaID(1))
        said.clusterID = [7]
        let isStrange = !census.note(said, of: ReplicaID(2))
        #expect(isForeign && isStrange)
        census.note(said, of: ReplicaID(1))
        #expect(census.isHeldByMajority(epoch) && census.holding(through: 2).isEmpty)
        census.change(to: VoterConfiguration(voters: [ReplicaID(2)]))
        census.change(to: VoterConfiguration(voters: [ReplicaID(1), ReplicaID(2)]))
        #expect(census.holding(through: 2) == [ReplicaID(1), ReplicaID(2)])
    }

    @Test("Whoever leads and whatever is lost: what is in use, a majority opens", arguments: 1...20)
    func random(seed: UInt64) throws {
        var world = try RingWorld(seed: seed)
        for _ in 0..<400 {
            try world.step()
            for member in world.members {
                for held in member.ring.epochs where held.state == .inUse {
                    #expect(world.holders(of: held.epoch) >= 2, "\(held.epoch) in use by too few")
                }
            }
        }
        #expect(world.members.contains { $0.ring.wrapper.epoch.number > 2 }, "nothing happened")
        // Once letters arrive, all are soon alike, and nobody has anything left to say.
        world.letters = []
        for _ in 0..<20 {
            world.now = world.now.adding(nanoseconds: RingMail.repeatAfter)
            for number in 0..<3 { _ = world.write(number) }
            let letters = world.letters
            world.letters = []
            for letter in letters { try world.deliver(letter) }
        }
        for number in 0..<3 {
            let owes = world.write(number)
            #expect(!owes && world.letters.isEmpty)
        }
        for member in world.members {
            #expect(
                member.ring.epochs.map(\.epoch) == world.members[0].ring.epochs.map(\.epoch)
            )
        }
    }
}
