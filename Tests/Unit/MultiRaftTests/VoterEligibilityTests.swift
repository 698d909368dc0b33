import Encryption
import KeyValue
import MultiRaft
import Partitions
import Primitives
import Raft
import Testing

/// Tests that a replica votes only while its node has everything that a majority must store.
@Suite("Eligibility of voters")
struct VoterEligibilityTests {
    private func node(
        _ number: UInt32,
        of cluster: GrowingCluster
    ) throws -> Node<MemoryKeyValueStore> {
        try #require(cluster.machines[NodeID(number)]?.node).node
    }

    @Test("A learner is promoted only after its node has copied the uploaded files")
    func files() throws {
        let cluster = try GrowingCluster(requiresFilesToVote: true)
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try node(2, of: cluster).updateHasFiles(true)
        try cluster.run(for: 15)
        #expect(try cluster.isHeld(by: [1], learners: [2, 3]))
        try node(3, of: cluster).updateHasFiles(true)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
    }

    @Test("A learner of the key partition is promoted only after it has all wrap keys")
    func wrapKeys() throws {
        let cluster = try GrowingCluster()
        let old = try node(1, of: cluster).keys.ring
        let new = old.beginning(above: 0, milliseconds: 2, random: randomBytes)
        let files = [new, old, old].map { MemoryKeyRingFiles($0) }
        var loops = [KeyRingLoop(try node(1, of: cluster), ring: files[0].store)]
        func advanceLoops() throws {
            for loop in loops { while loop.isDue { _ = try loop.advance() } }
        }
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        for _ in 0..<15 {
            try advanceLoops()
            try cluster.run(for: 1)
        }
        #expect(try cluster.voters(.control, at: 1) == [1, 2, 3])
        #expect(try cluster.voters(.keys, at: 1) == [1])

        for number in 2...3 {
            loops.append(
                KeyRingLoop(try node(UInt32(number), of: cluster), ring: files[number - 1].store)
            )
        }
        try cluster.run { cluster in
            try advanceLoops()
            return try cluster.isHeld(by: [1, 2, 3])
        }
        #expect(files.allSatisfy { $0.state.current.hasSameKeys(of: new) })
    }

    @Test("A replica that has lost acknowledged entries stays discarded after a restart")
    func discardedReplica() throws {
        let cluster = try GrowingCluster()
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        let partition = PartitionID(1)
        let statuses = try #require(cluster.machines[NodeID(1)]?.node).partitionStatuses()
        let status = try #require(statuses.first { $0.partition == partition })
        let voters = try #require(try cluster.group(partition, at: 1)).members.voters
        let replica = try #require(voters.first { $0 != status.leader })
        let number = replica.node.raw

        // The request for a replacement does not reach the leader before the restart.
        cluster.loses = { from, _ in from == replica.node }
        var message = Message(.heartbeat, from: status.leader, to: replica, term: status.term)
        message.commit = status.last.advanced(by: 100)
        try node(number, of: cluster).receive(.raft(partition, message))
        try cluster.step()
        cluster.stop(number)
        try cluster.start(number)
        #expect(try node(number, of: cluster).faults.map(\.partition) == [partition])

        cluster.loses = { _, _ in false }
        try cluster.run { cluster in
            try cluster.isHeld(by: [1, 2, 3])
                && cluster.group(partition, at: number)?.members.contains(replica) == false
        }
    }
}
