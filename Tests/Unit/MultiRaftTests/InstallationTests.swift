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

/// Tests that replicas catch up from Raft snapshots, and that corrupt snapshots are replaced.
@Suite("Installation and repair of Raft snapshots")
struct InstallationTests {
    private let cluster: GrowingCluster
    private let partition = PartitionID(1)

    init() throws {
        var snapshots = SnapshotSettings()
        snapshots.intervalSeconds = 1
        snapshots.truncationWaitSeconds = 0
        snapshots.chunkBytes = 64
        cluster = try GrowingCluster(snapshots: snapshots)
    }

    private func machine(_ number: UInt32) throws -> GrowingCluster.Machine {
        try #require(cluster.machines[NodeID(number)])
    }

    private func node(_ number: UInt32) throws -> Node<GrowingCluster.Store> {
        try #require(try machine(number).node?.node)
    }

    private func log(at number: UInt32) throws -> MessageLog {
        try MessageLog.recover(partition, from: machine(number).log, watermark: nil).log
    }

    /// Writes an alias, and waits until the given nodes have truncated its entry.
    private func writeAndTruncate(_ name: RoomAlias, at numbers: [UInt32]) throws {
        try cluster.write(name)
        try cluster.run { cluster in try numbers.allSatisfy { try cluster.holds(name, at: $0) } }
        let end = try node(numbers[0]).applied(partition)
        try cluster.run { _ in try numbers.allSatisfy { try log(at: $0).base.index >= end } }
    }

    /// Grows the cluster to three nodes, and lets node 3 fall behind the other nodes' logs.
    private func leaveThirdNodeBehind() throws {
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        cluster.stop(3)
        try writeAndTruncate("#a:t.example", at: [1, 2])
    }

    private func corruptFirstChunk(at number: UInt32) throws -> RaftSnapshot {
        let store = try machine(number).log
        let snapshot = try #require(try RaftSnapshotStore(store).current(partition))
        var batch = WriteBatch()
        RaftSnapshotStore.put(chunk: 0, [0xFF], of: partition, at: snapshot.index, into: &batch)
        try store.write(batch, sync: true)
        return snapshot
    }

    @Test("New nodes install a snapshot, become voters and keep one generation of rows")
    func newNodes() throws {
        try writeAndTruncate("#a:t.example", at: [1])
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 3) }
        #expect(try node(3).transferStatistics.installed > 0)
        try cluster.run { _ in
            try RowGenerations(of: partition, in: machine(3).state).layouts.count == 1
        }
    }

    @Test("A lagging replica catches up although it crashes at every step of the installation")
    func crashes() throws {
        try leaveThirdNodeBehind()
        let replica = try log(at: 3).hardState.replica
        for steps in 0... {
            try cluster.start(3)
            try cluster.run { cluster in
                try node(3).transferStatistics.bytesReceived > 0
                    || cluster.holds("#a:t.example", at: 3)
            }
            for _ in 0..<steps { try cluster.step() }
            if try cluster.holds("#a:t.example", at: 3) { break }
            cluster.stop(3)
        }
        cluster.stop(3)
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 3) }
        #expect(try log(at: 3).hardState.replica == replica)
    }

    @Test("A view from before an installation still reads the old rows")
    func oldView() throws {
        try leaveThirdNodeBehind()
        try cluster.start(3)
        try cluster.run { try $0.group(partition, at: 3) != nil }
        let view = try node(3).lazyView()
        try cluster.run { try $0.holds("#a:t.example", at: 3) }
        try cluster.run(for: 2)
        #expect(try view.spaces[partition] != node(3).view().spaces[partition])
        #expect(try view.reader(partition).applied != nil)
        #expect(try view.reader(partition).alias("#a:t.example") == nil)
    }

    @Test("A lagging replica catches up although another node's chunk is corrupt", arguments: 1...2)
    func corruptSource(number: Int) throws {
        try leaveThirdNodeBehind()
        _ = try corruptFirstChunk(at: UInt32(number))
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 3) }
    }

    @Test("The scrub resumes at its position and replaces a corrupt snapshot with a new one")
    func scrub() throws {
        try writeAndTruncate("#a:t.example", at: [1])
        let corrupt = try corruptFirstChunk(at: 1)
        var scrub = LogScrub(resumingAt: LogScrub.Position(partition: partition))
        _ = try node(1).scrub(&scrub, entryCount: 1)
        #expect(try node(1).takeTransferEvents().map(\.partition) == [partition])
        let store = try RaftSnapshotStore(machine(1).log)
        try cluster.run { _ in try store.current(partition)?.index ?? .zero > corrupt.index }
    }

    @Test("A replica that has lost its rows and part of its snapshot is replaced")
    func lostRowsAndSnapshot() throws {
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try writeAndTruncate("#a:t.example", at: [1, 2, 3])
        cluster.stop(3)
        _ = try corruptFirstChunk(at: 3)
        try machine(3).state = GrowingCluster.Machine.emptyState()
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 3) }
    }
}
