import Encryption
import Homeserver
import MultiRaft
import Primitives
import Raft
import Testing

/// Tests of the steps that a node takes to make destroyed keys unrecoverable.
@Suite("The order of key erasure steps")
struct ErasureOrderTests {
    private let voters = (1...3).map { ReplicaID($0) }
    private let first = ClusterKeyRing.create(
        root: SecretKey([UInt8](repeating: 1, count: 32)),
        milliseconds: 1,
        random: randomBytes
    )

    /// Returns the erasure state after keys that were wrapped under epochs up to `epoch` have been
    /// destroyed.
    private func destroyed(under epoch: UInt32) -> KeyErasureRow {
        var rows = KeyErasureRow()
        rows.destroyedUnder = epoch
        return rows
    }

    /// Returns the erasure state after all keys have been re-wrapped under `epoch`, starting at
    /// index 7.
    private func rewrapped(under epoch: UInt32) -> KeyErasureRow {
        var rows = destroyed(under: epoch - 1)
        rows.epoch = epoch
        rows.begunAt = LogIndex(7)
        rows.isComplete = true
        return rows
    }

    private func tracker(_ rings: [ClusterKeyRing], rewrapped: UInt32 = 0) -> KeyEpochTracker {
        var tracker = KeyEpochTracker(
            of: first.clusterID,
            members: VoterConfiguration(voters: voters)
        )
        for (ring, voter) in zip(rings, voters) {
            tracker.record(ring.report(rewrapEpoch: rewrapped), of: voter)
        }
        return tracker
    }

    private func joined(_ ring: ClusterKeyRing) throws -> ClusterKeyRing {
        ClusterKeyRing(
            joining: try KeyRingHandover(ring.handover.encoded),
            root: SecretKey(randomBytes(32)),
            random: randomBytes
        )
    }

    private func next(
        _ rows: KeyErasureRow,
        _ ring: ClusterKeyRing,
        _ tracker: KeyEpochTracker
    ) -> KeyErasure.Action {
        var erasure = KeyErasure()
        return erasure.next(KeyErasure.Input(rows, ring, tracker, isLeader: true, now: .zero))
    }

    private func begun(_ ring: ClusterKeyRing) -> ClusterKeyRing {
        ring.beginning(above: 0, milliseconds: 2, random: randomBytes)
    }

    @Test("In a cluster, a new epoch waits for a majority and erasure completes only on every node")
    func threeNodes() throws {
        var erasure = KeyErasure()
        var rows = destroyed(under: 1)
        var rings = [first, try joined(first), try joined(first)]
        var now = MonotonicTime(nanoseconds: 1)
        func next(leads: Bool = true, rewrapped: UInt32 = 0) -> KeyErasure.Action {
            let tracker = tracker(rings, rewrapped: rewrapped)
            return erasure.next(
                KeyErasure.Input(rows, rings[0], tracker, isLeader: leads, now: now)
            )
        }
        #expect(next(leads: false) == .awaitLeader, "one node begins an epoch")
        #expect(next() == .beginEpoch(above: 1))
        rings[0] = begun(rings[0])
        let epoch = try #require(rings[0].begun().last)
        #expect(next() == .awaitMajority(epoch))
        rings[1] = try rings[1].merging(rings[0].handover)
        #expect(next(leads: false) == .awaitLeader, "a follower may not know the current voters")
        #expect(next() == .useEpoch(epoch))
        rings[0] = try rings[0].using(epoch)
        #expect(next(leads: false) == .awaitLeader, "one node states the keys again")
        #expect(next() == .rewrapKeys(under: 2))

        // Each node performs the remaining steps itself, whether or not it is the leader.
        rows = rewrapped(under: 2)
        #expect(next() == .awaitMembers(voters), "others still need the records before it")
        now = now.adding(nanoseconds: KeyErasure.memberWaitTimeout - 1)
        #expect(next() == .awaitMembers(voters) && erasure.due == now.adding(nanoseconds: 1))
        now = now.adding(nanoseconds: 1)
        #expect(
            next() == .trimLog(through: LogIndex(6)),
            "the wait for other replicas has timed out"
        )
        #expect(erasure.due == nil, "it would be asked again and again")
        #expect(next(leads: false, rewrapped: 2) == .trimLog(through: LogIndex(6)))
        erasure.finished(.trimLog(through: LogIndex(6)), rows)
        #expect(next(leads: false) == .rewriteFiles)
        erasure.finished(.rewriteFiles, rows)
        #expect(next(leads: false) == .dropEpochs(before: 2))
        rings[0] = try rings[0].dropping(before: 2)
        #expect(next() == .nothing)
        #expect(tracker(rings).holding(through: 1) == [voters[1], voters[2]])
    }

    @Test(
        "A node that was down waits for the key ring and uses only an epoch that a majority holds"
    )
    func laggingNode() throws {
        let rows = rewrapped(under: 3)
        let leader = begun(begun(first))
        let third = try #require(leader.begun().last)
        var own = first
        #expect(
            next(rows, own, tracker([own, leader, leader]))
                == .awaitKeyRing(epoch: 3)
        )
        own = try own.merging(leader.handover)
        #expect(
            next(rows, own, tracker([own])) == .awaitKeyRing(epoch: 3),
            "no other replica is known to hold it"
        )
        #expect(
            next(rows, own, tracker([own, leader])) == .useEpoch(third)
        )
    }

    @Test("An epoch begun by a failed node is resumed, or replaced if no other node has it")
    func orphans() throws {
        let dead = begun(first)
        let successor = try joined(first).merging(dead.handover)
        let epoch = try #require(dead.begun().last)
        let rows = destroyed(under: 1)
        #expect(
            next(rows, successor, tracker([first, successor, first]))
                == .awaitMajority(epoch)
        )
        #expect(
            next(rows, first, tracker([first, first, first]))
                == .beginEpoch(above: 1)
        )
        // Two epochs have been begun, and only the older one is held by a majority.
        let both = begun(successor)
        #expect(
            next(rows, both, tracker([both, successor, first])) == .useEpoch(epoch)
        )
    }
}
