import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests of how replicas are added, promoted, replaced and rebuilt.
@Suite("Replica lifecycle")
struct ReplicaLifecycleTests {
    @Test("The second and fourth nodes join as learners and become voters with the third and fifth")
    func grows() throws {
        let cluster = try GrowingCluster()
        try cluster.write("#first")
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        try cluster.join(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.join(4)
        try cluster.run { try $0.isHeld(by: [1, 2, 3], learners: [4]) }
        try cluster.join(5)
        try cluster.run { try $0.isHeld(by: [1, 2, 3, 4, 5]) }
        try cluster.write("#last")
        for node in 1...5 as ClosedRange<UInt32> {
            try cluster.run { try $0.holds("#first", at: node) && $0.holds("#last", at: node) }
        }
    }

    @Test("Losing a joining node while voters are being added does not block writes")
    func losesJoiningNode() throws {
        let cluster = try GrowingCluster()
        try cluster.join(2)
        try cluster.join(3)
        // One partition now has three voters, and the others are about to follow.
        try cluster.run { cluster in
            try cluster.all.contains { try cluster.voters($0, at: 1) == [1, 2, 3] }
        }
        cluster.stop(3)
        try cluster.write("#without")
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#without", at: 3) }
    }

    @Test("A learner replaces a voter that is drained or stays down")
    func replaces() throws {
        let cluster = try GrowingCluster()
        for node in 2...4 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3], learners: [4]) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .drain)), in: .control)
        try cluster.run { try $0.isHeld(by: [2, 3, 4], learners: [1]) }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .remove)), in: .control)
        cluster.stop(1)
        try cluster.run { try $0.isHeld(by: [2, 3, 4]) }
        try cluster.join(5)
        try cluster.run { try $0.isHeld(by: [2, 3, 4], learners: [5]) }
        cluster.stop(3)
        try cluster.run { try $0.isHeld(by: [2, 4, 5], learners: [3]) }
        try cluster.write("#after")
        try cluster.start(3)
        try cluster.run { try $0.holds("#after", at: 3) }
    }

    @Test("A node that lost its disks rejoins automatically with new replicas")
    func losesDisks() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.write("#before")
        let before = try #require(try cluster.group(.control, at: 1)?.members.voters)
        for lost in [2, 1] as [UInt32] {
            cluster.stop(lost)
            cluster.loseDisks(lost)
            try cluster.start(lost)
            let other: UInt32 = 3
            try cluster.run { cluster in
                try cluster.isHeld(by: [1, 2, 3]) && cluster.holds("#before", at: lost)
                    && cluster.all.allSatisfy { partition in
                        try cluster.group(partition, at: other)?.members.voters
                            .contains { $0.node.raw == lost && !before.contains($0) } == true
                    }
            }
        }
        try cluster.write("#after")
    }

    @Test("A node whose disks were rolled back detects it and rejoins with new replicas")
    func rolledBackDisks() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
        let copy = cluster.copyDisks(2)
        let before = try #require(try cluster.group(.control, at: 1)?.members.voters)
        try cluster.run(for: 3)
        try cluster.write("#since")
        cluster.stop(2)
        // The copy was made after the last start, so the boot epoch alone does not reveal the
        // rollback.
        cluster.putBack(copy, 2)
        try cluster.start(2)
        let rollback = try #require(throws: RolledBackDisks.self) { try cluster.run(for: 3) }
        cluster.stop(2)
        try #require(cluster.machines[NodeID(2)]).watermark?.invalidateReplicas(
            rollback,
            seconds: 1_700_000_100
        )
        try cluster.start(2)
        try cluster.run { cluster in
            try cluster.isHeld(by: [1, 2, 3]) && cluster.holds("#since", at: 2)
                && cluster.all.allSatisfy { partition in
                    try cluster.group(partition, at: 1)?.members.voters
                        .contains { $0.node.raw == 2 && !before.contains($0) } == true
                }
        }
        try cluster.write("#after")
        cluster.stop(2)
        try cluster.start(2)
        try cluster.run("it is believed again") { try $0.holds("#after", at: 2) }
        try cluster.run(for: 3)
    }

    @Test("A joining node receives all keys although the key log was trimmed")
    func trimmedKeys() throws {
        let cluster = try GrowingCluster()
        // The first command begins the re-wrap, the second re-wraps the keys and the third finds
        // nothing left to do.
        for _ in 0..<3 {
            try cluster.perform(.rewrapKeys(RewrapKeys(epoch: 1, limit: 100)), in: .keys)
        }
        let machine = try #require(cluster.machines[NodeID(1)])
        let erasure = try #require(machine.node).node.view().reader(.keys).keyErasure()
        #expect(erasure.isComplete)
        cluster.stop(1)
        var log = try MessageLog.recover(.keys, from: machine.log, watermark: nil).log
        var batch = WriteBatch()
        try log.truncatePrefix(through: erasure.begunAt.previous, into: &batch)
        try machine.log.write(batch, sync: true)
        try cluster.start(1)
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
    }

    @Test(
        "A corrupt replica is rebuilt while its node keeps serving other partitions"
    )
    func replacedWhileRunning() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.write("#before")
        let partition = PartitionID(1)
        let (id, machine) = try #require(
            cluster.machines.first { _, machine in
                let status = machine.node?.partitionStatuses().first { $0.partition == partition }
                return status.map { !$0.isLeader && $0.leader != .none } ?? false
            }
        )
        let node = try #require(machine.node)
        let status = try #require(node.partitionStatuses().first { $0.partition == partition })
        let members = try #require(try cluster.group(partition, at: id.raw)?.members)
        let replica = try #require(members.voters.first { $0.node == id })
        // Send a heartbeat whose commit index is beyond the end of the replica's log.
        var message = Message(.heartbeat, from: status.leader, to: replica, term: status.term)
        message.commit = status.last.advanced(by: 100)
        node.node.receive(.raft(partition, message))
        try cluster.run { _ in node.node.faults.map(\.partition) == [partition] }
        #expect(throws: StoreError.self) { try node.node.view().reader(partition).group }
        #expect(try node.node.view().reader(.control).group != nil)
        try cluster.write("#without")

        try cluster.run { try node.node.faults.isEmpty && $0.holds("#without", at: id.raw) }
        #expect(try cluster.holds("#before", at: id.raw))
        try cluster.run { cluster in
            let members = try cluster.group(partition, at: id.raw)?.members
            return members?.voters.contains { $0.node == id && $0 > replica } == true
                && members?.members.contains(replica) == false
        }
        // The new replica survives a restart.
        cluster.stop(id.raw)
        try cluster.start(id.raw)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#without", at: id.raw) }
    }

    @Test("A leader repairs its corrupt entries when a joining node needs them")
    func corruptLeader() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        for number in 0..<5 { try cluster.write("#before\(number)") }
        let partition = PartitionID(1)
        // Restart every node so that no entries remain cached in memory.
        for number in 1...3 as ClosedRange<UInt32> {
            try cluster.run { try $0.holds("#before4", at: number) }
            cluster.stop(number)
            try cluster.start(number)
            try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        }
        let (_, leader) = try #require(
            cluster.machines.first { _, machine in
                machine.node?.partitionStatuses().contains {
                    $0.partition == partition && $0.isLeader
                }
                    ?? false
            }
        )
        let keys = LogFamilies.keys(of: partition)
        let rows = try leader.log.rows(from: keys.lower, to: keys.upper, in: LogFamilies.records)
        try leader.log.corrupt(from: rows[2].key, to: rows[5].key, in: LogFamilies.records)
        try cluster.join(4)
        try cluster.run { try $0.isHeld(by: [1, 2, 3], learners: [4]) }
        try cluster.run { try $0.holds("#before4", at: 4) }
        for row in rows {
            #expect(try leader.log.get(row.key, in: LogFamilies.records) == row.value)
        }
    }

    @Test("Recovery detects that a learner holds a copy, whichever local store remains")
    func sharedWithLearner() throws {
        let cluster = try GrowingCluster()
        let machine = try #require(cluster.machines[NodeID(1)])
        let empty = GrowingCluster.Machine()
        // Check with both stores, with only the log and with only the state store.
        func results() throws -> [Bool] {
            try machine.node?.node.flush()
            cluster.stop(1)
            return try [
                LogRecovery(log: machine.log, rows: machine.state, watermark: machine.watermark),
                LogRecovery(log: machine.log, rows: empty.state, watermark: machine.watermark),
                LogRecovery(log: empty.log, rows: machine.state, watermark: machine.watermark),
            ].map { try $0.isReplicatedElsewhere() }
        }
        #expect(try results() == [false, false, false])
        try cluster.start(1)
        try cluster.join(2)
        try cluster.run { try $0.isHeld(by: [1], learners: [2]) }
        #expect(try results() == [true, true, true])
    }

    @Test(
        "A partition whose last entry is lost or cannot be verified is rebuilt while others keep running",
        arguments: [true, false]
    )
    func losesEnd(itself: Bool) throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.write("#before")
        try cluster.run { try $0.holds("#before", at: 2) }
        cluster.stop(2)
        let machine = try #require(cluster.machines[NodeID(2)])
        let recovery = LogRecovery(
            log: machine.log,
            rows: machine.state,
            watermark: machine.watermark
        )
        #expect(try recovery.isReplicatedElsewhere(), "a loss must not be accepted here")
        for partition in [PartitionID(1), .keys] {
            let rows = try machine.log.rows(in: LogFamilies.records).filter {
                $0.key.starts(with: [
                    UInt8(partition.raw >> 8), UInt8(truncatingIfNeeded: partition.raw),
                ])
            }
            guard itself else {
                let before = try #require(rows.dropLast().last).key
                #expect(try machine.log.flip(bit: 0, of: before, in: LogFamilies.records))
                continue
            }
            var batch = WriteBatch()
            batch.delete(try #require(rows.last).key, in: LogFamilies.records)
            try machine.log.write(batch, sync: true)
        }
        try cluster.start(2)
        let node = try #require(machine.node).node
        #expect(node.faults.map(\.partition) == [PartitionID(1)])
        try cluster.run { try $0.holds("#before", at: 2) }
        #expect(node.faults.isEmpty)
        try cluster.run { cluster in
            let members = try cluster.group(PartitionID(1), at: 1)?.members
            return members?.voters.contains { $0.node.raw == 2 && $0.generation > 0 } == true
                && members?.learners.isEmpty == true
        }
    }
}
