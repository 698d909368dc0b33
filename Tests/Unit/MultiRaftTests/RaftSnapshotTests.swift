import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import RaftSnapshots
import TestLiterals
import Testing

/// Tests of taking Raft snapshots, truncating the log and starting from a snapshot.
@Suite("Raft snapshots")
struct RaftSnapshotTests {
    private let partition = PartitionID(1)

    private func makeCluster(nodes: UInt32 = 1, waitSeconds: Int = 0) throws -> GrowingCluster {
        var settings = SnapshotSettings()
        settings.intervalSeconds = 2
        settings.truncationWaitSeconds = waitSeconds
        settings.chunkBytes = 64
        let cluster = try GrowingCluster(snapshots: settings)
        for node in (1...nodes).dropFirst() { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: Array(1...nodes)) }
        return cluster
    }

    private func status(_ cluster: GrowingCluster, _ node: UInt32) throws -> PartitionStatus {
        let statuses = cluster.machines[NodeID(node)]?.node?.partitionStatuses()
        return try #require(statuses?.first { $0.partition == partition })
    }

    private func machine(_ cluster: GrowingCluster, _ node: UInt32) throws -> GrowingCluster.Machine
    {
        try #require(cluster.machines[NodeID(node)])
    }

    /// Writes an alias and returns an index at or after its entry.
    @discardableResult
    private func write(_ name: RoomAlias, _ cluster: GrowingCluster) throws -> LogIndex {
        try cluster.write(name)
        try cluster.run { try $0.holds(name, at: 1) }
        var recorded = try status(cluster, 1).applied
        let node = try #require(try machine(cluster, 1).node?.node)
        let row = try node.view().reader(partition).snapshotRow()
        // The entry that seals a snapshot does not cause another one.
        if row.isSealed, recorded == row.index.next { recorded = row.index }
        return recorded
    }

    private func awaitCompaction(
        _ cluster: GrowingCluster,
        of end: LogIndex,
        at node: UInt32
    ) throws {
        // A node that has just started opens its replicas in its first step.
        try cluster.step()
        try cluster.run("compaction") { try status($0, node).snapshot.compactedIndex >= end }
    }

    @Test("A changed partition takes one snapshot, and an idle partition takes no further one")
    func idle() throws {
        let cluster = try makeCluster()
        try awaitCompaction(cluster, of: write("#a:t.example", cluster), at: 1)
        try cluster.run(for: 10)
        let before = try status(cluster, 1)
        #expect(before.snapshot.firstIndex == before.last)
        try cluster.run(for: 10)
        #expect(try status(cluster, 1).last == before.last)
    }

    @Test("A node whose state store is outdated or missing starts from its snapshots")
    func start() throws {
        let cluster = try makeCluster()
        let outdated = try machine(cluster, 1).state
        try outdated.flush(wait: true)
        let image = outdated.diskImage()
        try awaitCompaction(cluster, of: write("#a:t.example", cluster), at: 1)
        try write("#b:t.example", cluster)
        for isMissing in [false, true] {
            cluster.stop(1)
            try machine(cluster, 1).state.rollBack(to: image)
            if isMissing { try machine(cluster, 1).state = GrowingCluster.Machine.emptyState() }
            try cluster.start(1)
            try cluster.run {
                try $0.holds("#a:t.example", at: 1) && $0.holds("#b:t.example", at: 1)
            }
        }
    }

    @Test("A snapshot that a crash interrupts is taken again, and its chunks are deleted")
    func interrupted() throws {
        let cluster = try makeCluster()
        for steps in 0..<24 {
            let end = try write(RoomAlias(trusted: "#a\(steps):t.example"), cluster)
            let node = try #require(try machine(cluster, 1).node?.node)
            try cluster.run { _ in try node.view().reader(partition).snapshotRow().index >= end }
            for _ in 0..<steps * 3 { try cluster.step() }
            // With flushed rows, the replay cannot return to the snapshot's index.
            if steps.isMultiple(of: 2) { try node.flush() }
            cluster.stop(1)
            try cluster.start(1)
            try awaitCompaction(cluster, of: end, at: 1)
        }
        try cluster.run(for: 30)
        let log = try machine(cluster, 1).log
        let snapshot = try #require(try RaftSnapshotStore(log).current(partition))
        let (lower, upper) = LogFamilies.keys(of: partition)
        let rows = try log.rows(from: lower, to: upper, in: LogFamilies.snapshots)
        #expect(rows.count == snapshot.chunks.count + 2)
    }

    @Test("Truncation waits for a stopped replica, but newer snapshots do not extend the wait")
    func laggingReplica() throws {
        let cluster = try makeCluster(nodes: 3, waitSeconds: 40)
        try awaitCompaction(cluster, of: write("#a:t.example", cluster), at: 1)
        cluster.stop(3)
        let end = try write("#b:t.example", cluster)
        for round in 0..<3 {
            try cluster.run(for: 5)
            try write(RoomAlias(trusted: "#c\(round):t.example"), cluster)
        }
        let waiting = try status(cluster, 1).snapshot
        #expect(waiting.snapshotIndex > end && waiting.firstIndex <= end)
        cluster.stop(1)
        try cluster.start(1)
        for round in 0..<6 {
            try cluster.run(for: 5)
            try write(RoomAlias(trusted: "#d\(round):t.example"), cluster)
        }
        #expect(try status(cluster, 1).snapshot.firstIndex > end)
    }

    @Test("Every node keeps the entries that a backup target still needs")
    func backupTarget() throws {
        let cluster = try makeCluster(nodes: 3, waitSeconds: 3_600)
        let bytes = [UInt8](repeating: 1, count: 32)
        let plan = BackupPlan(recipient: bytes, id: Array(bytes[..<16]), startedAt: .zero)
        try cluster.perform(.setBackupPlan(SetBackupPlan(target: "/b", plan: plan)), in: .control)
        try cluster.run(for: 1)
        let end = try write("#a:t.example", cluster)
        try cluster.run(for: 20)
        for node in 1...3 as ClosedRange<UInt32> {
            let waiting = try status(cluster, node).snapshot
            #expect(waiting.snapshotIndex >= end && waiting.firstIndex <= end)
        }
        try machine(cluster, 2).node?.node.reportShipped([partition: status(cluster, 2).last])
        for node in 1...3 as ClosedRange<UInt32> { try awaitCompaction(cluster, of: end, at: node) }
    }

    /// Returns a cluster without writes, in which the replicas are compared every 20 seconds.
    private func makeIdleCluster(voters: [UInt32], learners: [UInt32] = []) throws -> GrowingCluster
    {
        var settings = SnapshotSettings()
        (settings.intervalSeconds, settings.comparisonSeconds) = (2, 20)
        let cluster = try GrowingCluster(snapshots: settings)
        for node in (voters + learners).dropFirst() { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: voters, learners: learners) }
        try write("#a:t.example", cluster)
        try cluster.run(for: 10)
        return cluster
    }

    private func running(
        _ cluster: GrowingCluster,
        _ number: UInt32
    ) throws -> Node<MemoryKeyValueStore> {
        try #require(try machine(cluster, number).node?.node)
    }

    private func changedKey(_ cluster: GrowingCluster, _ number: UInt32) throws -> [UInt8] {
        try running(cluster, number).storedView().reader(partition).keys.key(.record).bytes
    }

    private func changeRow(_ cluster: GrowingCluster, _ number: UInt32) throws {
        var batch = WriteBatch()
        batch.put(try changedKey(cluster, number), [UInt8(number)], in: .state)
        try machine(cluster, number).state.write(batch, sync: false)
        try machine(cluster, number).state.flush(wait: true)
    }

    private func hasChangedRow(_ cluster: GrowingCluster, _ number: UInt32) throws -> Bool {
        try machine(cluster, number).state.get(changedKey(cluster, number), in: .state) != nil
    }

    @Test(
        "An idle replica that differs from the majority is replaced, even if its node restarts",
        arguments: [true, false],
        [0, 2, 40]
    )
    func divergence(isLeader: Bool, stepsBeforeRestart: Int) throws {
        let cluster = try makeIdleCluster(voters: [1, 2, 3])
        let leader = try status(cluster, 1).leader.node.raw
        let changed = isLeader ? leader : leader % 3 + 1
        let before = try cluster.group(partition, at: 1)?.members
        try changeRow(cluster, changed)
        try cluster.run("detection") { try running($0, changed).faults.first?.cause is Divergence }
        #expect(try running(cluster, changed).view().withheld == [partition])
        for _ in 0..<stepsBeforeRestart { try cluster.step() }
        cluster.stop(changed)
        try cluster.start(changed)
        try cluster.run("repair") {
            try $0.isHeld(by: [1, 2, 3]) && $0.group(partition, at: changed)?.members != before
                && $0.holds("#a:t.example", at: changed)
        }
        for number in 1...3 as ClosedRange<UInt32> { #expect(try !hasChangedRow(cluster, number)) }
    }

    @Test("No replica is replaced unless several voters agree", arguments: [true, false])
    func divergenceWithoutMajority(hasOneVoter: Bool) throws {
        let cluster = try makeIdleCluster(
            voters: hasOneVoter ? [1] : [1, 2, 3],
            learners: hasOneVoter ? [2] : []
        )
        try changeRow(cluster, 1)
        try changeRow(cluster, 2)
        try cluster.run(for: 40)
        let problems = try cluster.machines.keys.map {
            try status(cluster, $0.raw).snapshot.problem
        }
        #expect(problems.contains(.diverged))
        #expect(try hasChangedRow(cluster, 1))
        #expect(try hasChangedRow(cluster, 2))
    }

    @Test("A snapshot is abandoned below the critical disk reserve and is taken again later")
    func diskReserve() throws {
        let cluster = try makeCluster(nodes: 3)
        try cluster.run(for: 10)
        let follower: UInt32 = try status(cluster, 3).isLeader ? 2 : 3
        try machine(cluster, follower).node?.node.updateStorageSpace(.critical)
        try cluster.run(for: 2)
        let end = try write("#a:t.example", cluster)
        try cluster.run { try status($0, follower).snapshot.problem == .noSpace }
        try machine(cluster, follower).node?.node.updateStorageSpace(.enough)
        try awaitCompaction(cluster, of: end, at: follower)
        #expect(try status(cluster, follower).snapshot.problem == nil)
    }

    @Test("A node with a snapshot of an unknown layout does not start and changes nothing")
    func layout() throws {
        let cluster = try makeCluster()
        try awaitCompaction(cluster, of: write("#a:t.example", cluster), at: 1)
        cluster.stop(1)
        let stopped = try machine(cluster, 1)
        var snapshot = try #require(try RaftSnapshotStore(stopped.log).current(partition))
        snapshot.layout = RowLayout(RowLayout.current.raw + 1)
        var batch = WriteBatch()
        RaftSnapshotStore.makeCurrent(snapshot, into: &batch)
        try stopped.log.write(batch, sync: true)
        let before = [stopped.log, stopped.state].map { $0.sequenceNumbers().latest }
        #expect(throws: UnsupportedFormat.self) { try cluster.start(1) }
        #expect([stopped.log, stopped.state].map { $0.sequenceNumbers().latest } == before)
    }

    @Test("Chunks and their description match their golden bytes")
    func golden() throws {
        let space = RowSpace(partition, Generation(7))
        let store = GrowingCluster.Machine.emptyState()
        var batch = WriteBatch()
        batch.put(space.prefix + [9, 1, 2], [5], in: .state)
        batch.put(space.prefix + [9, 1, 3, 4], [], in: .state)
        try store.write(batch, sync: false)
        var writer = RaftSnapshotWriter(space, in: store, at: .zero, layout: RowLayout(8))
        let chunk = try #require(try writer.nextChunk())
        #expect(hexadecimal(chunk.bytes) == "00030901020105" + "0202030400")
        #expect(try writer.nextChunk() == nil)
        let tail = hexadecimal(LogTail.zero.row)
        #expect(
            hexadecimal(writer.snapshot.withVersion())
                == "01" + "0001" + "00000008" + "3d" + tail + "0c01\(Digest(of: chunk.bytes))"
        )
    }
}
