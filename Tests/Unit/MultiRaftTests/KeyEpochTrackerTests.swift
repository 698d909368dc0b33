import Encryption
import MultiRaft
import Primitives
import Raft
import Testing

/// A model of three nodes whose key ring sync messages may be lost, delayed or duplicated.
private struct KeyRingSyncModel {
    struct Member {
        var ring: ClusterKeyRing
        var tracker: KeyEpochTracker
        var ringSync = KeyRingSync()
    }

    var members: [Member] = []
    var messages: [[UInt8]] = []
    var generator: SeededGenerator
    var now = MonotonicTime(nanoseconds: 1)
    static let epochsMax: UInt32 = 12

    init(seed: UInt64) throws {
        generator = SeededGenerator(seed: seed)
        let first = ClusterKeyRing.create(
            root: SecretKey([UInt8](repeating: 1, count: 32)),
            milliseconds: 1,
            random: randomBytes
        )
        let configuration = VoterConfiguration(voters: (1...3).map { ReplicaID($0) })
        for number in 0..<3 {
            let ring =
                number == 0
                ? first
                : ClusterKeyRing(
                    joining: first.handover,
                    root: SecretKey([UInt8](repeating: UInt8(number + 1), count: 32)),
                    random: randomBytes
                )
            members.append(
                Member(
                    ring: ring,
                    tracker: KeyEpochTracker(of: ring.clusterID, members: configuration)
                )
            )
        }
    }

    mutating func randomInt(_ bound: Int) -> Int { Int(generator.next() % UInt64(bound)) }

    /// Performs the step of a node that believes it is the leader. Two nodes may do so at once.
    mutating func lead(_ number: Int) throws {
        var member = members[number]
        member.tracker.record(member.ring.report(), of: ReplicaID(UInt64(number) + 1))
        if let begun = member.ring.begun().last {
            if member.tracker.isHeldByMajority(begun) {
                member.ring = try member.ring.using(begun)
            }
        } else if member.ring.epochs.last!.epoch.number < Self.epochsMax {
            member.ring = member.ring.beginning(above: 0, milliseconds: 1, random: randomBytes)
        }
        members[number] = member
    }

    /// Sends a node's pending messages. Returns whether more are due later.
    mutating func write(_ number: Int) -> Bool {
        let own = ReplicaID(UInt64(number) + 1)
        members[number].tracker.record(members[number].ring.report(), of: own)
        let (ring, tracker) = (members[number].ring, members[number].tracker)
        messages += members[number].ringSync.pendingMessages(from: own, ring, tracker, now: now)
            .map { $0.withVersion() }
        return members[number].ringSync.due != nil
    }

    mutating func deliver(_ bytes: [UInt8]) throws {
        let message = try KeyRingSyncMessage(versioned: bytes[...])
        let to = Int(message.to.raw) - 1
        members[to].tracker.record(message.report, of: message.from)
        members[to].ringSync.receive(message)
        if let handover = message.handover {
            members[to].ring = try members[to].ring.merging(handover)
        }
    }

    mutating func step() throws {
        now = now.adding(nanoseconds: KeyRingSync.retransmitInterval / 8)
        let one = randomInt(3)
        if randomInt(3) == 0 { try lead(one) }
        _ = write(one)
        guard !messages.isEmpty else { return }
        let message = messages[randomInt(messages.count)]
        if randomInt(4) > 0 { messages.remove(at: randomInt(messages.count)) }
        if randomInt(4) > 0 { try deliver(message) }
    }

    func holders(of epoch: WrapEpoch) -> Int {
        members.count { $0.ring.key(of: epoch) != nil }
    }
}

/// Tests of `KeyEpochTracker` and of key ring sync over an unreliable network.
@Suite("Tracking which nodes hold each wrap epoch")
struct KeyEpochTrackerTests {
    private let epoch = WrapEpoch(number: 2, fingerprint: 7)

    private func report(
        _ generation: UInt64,
        floor: UInt32 = 1,
        _ epochs: [WrapEpoch]
    ) -> KeyRingReport {
        KeyRingReport(
            clusterID: [],
            edition: KeyRingReport.Edition(generation: generation, rewrapEpoch: 0),
            floor: floor,
            epochs: epochs
        )
    }

    @Test("A majority is two of three voters, and learners do not count")
    func majority() {
        var tracker = KeyEpochTracker(
            of: [],
            members: VoterConfiguration(
                voters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)],
                learners: [ReplicaID(4)]
            )
        )
        #expect(!tracker.isHeldByMajority(epoch))
        tracker.record(report(1, [epoch]), of: ReplicaID(1))
        tracker.record(report(1, [epoch]), of: ReplicaID(4))
        tracker.record(report(1, [WrapEpoch(number: 2, fingerprint: 8)]), of: ReplicaID(2))
        #expect(!tracker.isHeldByMajority(epoch), "another key under the same number")
        #expect(tracker.lacking(epoch) == [ReplicaID(2), ReplicaID(3)])
        tracker.record(report(1, [epoch]), of: ReplicaID(3))
        #expect(tracker.isHeldByMajority(epoch))
    }

    @Test("During joint consensus, an epoch needs a majority of both voter sets")
    func joint() {
        var tracker = KeyEpochTracker(
            of: [],
            members: VoterConfiguration(
                voters: [ReplicaID(1), ReplicaID(4), ReplicaID(5)],
                outgoingVoters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
            )
        )
        for id in [1, 2] as [UInt64] { tracker.record(report(1, [epoch]), of: ReplicaID(id)) }
        #expect(!tracker.isHeldByMajority(epoch))
        tracker.record(report(1, [epoch]), of: ReplicaID(4))
        #expect(tracker.isHeldByMajority(epoch))
    }

    @Test(
        "An epoch is gone once all members, including learners, drop it; stale reports are ignored"
    )
    func gone() {
        var tracker = KeyEpochTracker(
            of: [],
            members: VoterConfiguration(voters: [ReplicaID(1)], learners: [ReplicaID(2)])
        )
        tracker.record(report(3, floor: 2, [epoch]), of: ReplicaID(1))
        #expect(tracker.holding(through: 1) == [ReplicaID(2)], "the learner has not reported")
        tracker.record(report(5, floor: 2, [epoch]), of: ReplicaID(2))
        tracker.record(report(4, floor: 1, [epoch]), of: ReplicaID(2))
        #expect(tracker.holding(through: 1) == [])
        #expect(tracker.holding(through: 2) == [ReplicaID(1), ReplicaID(2)])
    }

    @Test(
        "Only reports from members of this cluster count, and they are discarded when a member leaves"
    )
    func nonMembers() {
        var tracker = KeyEpochTracker(of: [7], members: VoterConfiguration(voters: [ReplicaID(1)]))
        var received = report(1, floor: 3, [epoch])
        let rejectsOtherCluster = !tracker.record(received, of: ReplicaID(1))
        received.clusterID = [7]
        let rejectsNonMember = !tracker.record(received, of: ReplicaID(2))
        #expect(rejectsOtherCluster && rejectsNonMember)
        tracker.record(received, of: ReplicaID(1))
        #expect(tracker.isHeldByMajority(epoch) && tracker.holding(through: 2).isEmpty)
        tracker.change(to: VoterConfiguration(voters: [ReplicaID(2)]))
        tracker.change(to: VoterConfiguration(voters: [ReplicaID(1), ReplicaID(2)]))
        #expect(tracker.holding(through: 2) == [ReplicaID(1), ReplicaID(2)])
    }

    @Test(
        "A majority holds every epoch in use, despite competing leaders and lost messages",
        arguments: 1...20
    )
    func random(seed: UInt64) throws {
        var world = try KeyRingSyncModel(seed: seed)
        for _ in 0..<400 {
            try world.step()
            for member in world.members {
                for held in member.ring.epochs where held.state == .inUse {
                    #expect(world.holders(of: held.epoch) >= 2, "\(held.epoch) in use by too few")
                }
            }
        }
        #expect(
            world.members.contains { $0.ring.currentWrapKey.epoch.number > 2 },
            "nothing happened"
        )
        // Once messages are delivered reliably, all key rings converge and no node has more to
        // send.
        world.messages = []
        for _ in 0..<20 {
            world.now = world.now.adding(nanoseconds: KeyRingSync.retransmitInterval)
            for number in 0..<3 { _ = world.write(number) }
            let messages = world.messages
            world.messages = []
            for message in messages { try world.deliver(message) }
        }
        for number in 0..<3 {
            let hasPending = world.write(number)
            #expect(!hasPending && world.messages.isEmpty)
        }
        for member in world.members {
            #expect(
                member.ring.epochs.map(\.epoch) == world.members[0].ring.epochs.map(\.epoch)
            )
        }
    }
}
