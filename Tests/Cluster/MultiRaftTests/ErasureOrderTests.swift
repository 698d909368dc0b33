import Encryption
import Homeserver
import MultiRaft
import Primitives
import Raft
import Testing

@Suite("What a node does next so that destroyed keys are unrecoverable")
struct ErasureOrderTests {
    private let voters = (1...3).map { ReplicaID($0) }
    private let first = ClusterRing.create(
        root: SecretKey([UInt8](repeating: 1, count: 32)),
        milliseconds: 1,
        random: randomBytes
    )

    /// Keys were destroyed that had been under epochs up to `epoch`.
    private func destroyed(under epoch: UInt32) -> KeyErasureRow {
        var rows = KeyErasureRow()
        rows.destroyedUnder = epoch
        return rows
    }

    /// All was stated again under `epoch`, from index 7 on.
    private func restated(under epoch: UInt32) -> KeyErasureRow {
        var rows = destroyed(under: epoch - 1)
        rows.epoch = epoch
        rows.begunAt = LogIndex(7)
        rows.isComplete = true
        return rows
    }

    private func census(_ rings: [ClusterRing], restated: UInt32 = 0) -> RingCensus {
        var census = RingCensus(of: first.clusterID, members: VoterConfiguration(voters: voters))
        for (ring, voter) in zip(rings, voters) {
            census.note(ring.report(restated: restated), of: voter)
        }
        return census
    }

    private func joined(_ ring: ClusterRing) throws -> ClusterRing {
        ClusterRing(
            joining: try RingHandover(ring.handover.encoded),
            root: SecretKey(randomBytes(32)),
            random: randomBytes
        )
    }

    private func next(
        _ rows: KeyErasureRow,
        _ ring: ClusterRing,
        _ census: RingCensus
    ) -> KeyErasure.Action {
        var erasure = KeyErasure()
        return erasure.next(KeyErasure.Situation(rows, ring, census, leads: true, now: .zero))
    }

    private func begun(_ ring: ClusterRing) -> ClusterRing {
        ring.beginning(above: 0, milliseconds: 2, random: randomBytes)
    }

    @Test("With others, an epoch waits for a majority, and the end for every node")
    func threeNodes() throws {
        var erasure = KeyErasure()
        var rows = destroyed(under: 1)
        var rings = [first, try joined(first), try joined(first)]
        var now = MonotonicTime(nanoseconds: 1)
        func next(leads: Bool = true, restated: UInt32 = 0) -> KeyErasure.Action {
            let census = census(rings, restated: restated)
            return erasure.next(
                KeyErasure.Situation(rows, rings[0], census, leads: leads, now: now)
            )
        }
        #expect(next(leads: false) == .awaitLeader, "one node begins an epoch")
        #expect(next() == .beginEpoch(above: 1))
        rings[0] = begun(rings[0])
        let epoch = try #require(rings[0].begun().last)
        #expect(next() == .awaitMajority(epoch))
        rings[1] = try rings[1].taking(rings[0].handover)
        #expect(next() == .useEpoch(epoch))
        rings[0] = try rings[0].using(epoch)
        #expect(next(leads: false) == .awaitLeader, "one node states the keys again")
        #expect(next() == .restateKeys(under: 2))

        // What follows is each node's own, whoever leads.
        rows = restated(under: 2)
        #expect(next() == .awaitMembers(voters), "others still need the records before it")
        now = now.adding(nanoseconds: KeyErasure.patience - 1)
        #expect(next() == .awaitMembers(voters) && erasure.due == now.adding(nanoseconds: 1))
        now = now.adding(nanoseconds: 1)
        #expect(next() == .trimLog(through: LogIndex(6)), "nobody is waited for that long")
        #expect(erasure.due == nil, "it would be asked again and again")
        #expect(next(leads: false, restated: 2) == .trimLog(through: LogIndex(6)))
        erasure.finished(.trimLog(through: LogIndex(6)), rows)
        #expect(next(leads: false) == .rewriteFiles)
        erasure.finished(.rewriteFiles, rows)
        #expect(next(leads: false) == .dropEpochs(before: 2))
        rings[0] = try rings[0].dropping(before: 2)
        #expect(next() == .nothing)
        #expect(census(rings).holding(through: 1) == [voters[1], voters[2]])
    }

    @Test("Whoever was away waits for the ring, and uses what a majority is known to hold")
    func away() throws {
        let rows = restated(under: 3)
        let leader = begun(begun(first))
        let third = try #require(leader.begun().last)
        var own = first
        #expect(
            next(rows, own, census([own, leader, leader]))
                == .awaitRing(epoch: 3)
        )
        own = try own.taking(leader.handover)
        #expect(
            next(rows, own, census([own])) == .awaitRing(epoch: 3),
            "nobody else is known to hold it"
        )
        #expect(
            next(rows, own, census([own, leader])) == .useEpoch(third)
        )
    }

    @Test("An epoch whose node died is taken up, or another begins where nobody else has it")
    func orphans() throws {
        let dead = begun(first)
        let heir = try joined(first).taking(dead.handover)
        let epoch = try #require(dead.begun().last)
        let rows = destroyed(under: 1)
        #expect(
            next(rows, heir, census([first, heir, first]))
                == .awaitMajority(epoch)
        )
        #expect(
            next(rows, first, census([first, first, first]))
                == .beginEpoch(above: 1)
        )
        // Both were begun, and the elder number alone has a majority.
        let both = begun(heir)
        #expect(
            next(rows, both, census([both, heir, first])) == .useEpoch(epoch)
        )
    }
}
