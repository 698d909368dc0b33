import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of the times at which a growing log causes a Raft snapshot and a compaction.
@Suite("Deferred compaction")
struct CompactionTests {
    private static let intervalSeconds = 60
    private let partition = PartitionID(1)

    private func makeCluster(nodes: UInt32 = 1) throws -> GrowingCluster {
        var settings = SnapshotSettings()
        settings.logBytes = 20_000
        settings.intervalSeconds = Self.intervalSeconds
        let cluster = try GrowingCluster(snapshots: settings)
        for node in (1...nodes).dropFirst() { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: Array(1...nodes)) }
        return cluster
    }

    private func status(_ cluster: GrowingCluster, _ node: UInt32 = 1) throws -> SnapshotStatus {
        let statuses = cluster.machines[NodeID(node)]?.node?.partitionStatuses()
        return try #require(statuses?.first { $0.partition == partition }).snapshot
    }

    /// Appends entries of about 1,000 bytes, and leaves time for a snapshot and a compaction. The
    /// two partitions of the cluster may use 40 such entries together.
    private func write(_ numbers: Range<Int>, _ cluster: GrowingCluster) throws {
        for number in numbers {
            let name = RoomAlias(
                trusted: "#\(number)\(String(repeating: "a", count: 830)):t.example"
            )
            let alias = ReserveAlias(alias: name, roomID: "!r", creator: "@a", confirm: true)
            try cluster.perform(.reserveAlias(alias), in: partition)
        }
        try cluster.run(for: 5)
    }

    private func isTruncatedOnly(_ cluster: GrowingCluster) throws -> Bool {
        let status = try status(cluster)
        return status.firstIndex > LogIndex(1) && status.compactedIndex == .zero
    }

    @Test("A busy partition uses the space of an idle one before it is truncated and compacted")
    func size() throws {
        let cluster = try makeCluster()
        try write(0..<24, cluster)
        #expect(try status(cluster).snapshotIndex == .zero)
        try write(24..<34, cluster)
        #expect(try isTruncatedOnly(cluster))
        // The size of the snapshot has raised the allowance.
        try write(34..<58, cluster)
        #expect(try status(cluster).compactedIndex > .zero)
    }

    @Test(
        "Truncated entries leave the disk within the interval, even if the node restarts",
        arguments: [false, true]
    )
    func deadline(restarts: Bool) throws {
        let cluster = try makeCluster()
        try cluster.run(for: Self.intervalSeconds / 2)
        try write(0..<34, cluster)
        #expect(try isTruncatedOnly(cluster))
        if restarts {
            cluster.stop(1)
            try cluster.start(1)
        }
        try cluster.run(for: Self.intervalSeconds / 2 - 5)
        #expect(try status(cluster).compactedIndex > .zero)
    }

    @Test(
        "A node with little disk space defers neither snapshots nor compactions",
        arguments: [24, 34]
    )
    func lowSpace(entries: Int) throws {
        let cluster = try makeCluster()
        try write(0..<entries, cluster)
        cluster.machines[NodeID(1)]?.node?.node.updateStorageSpace(.low)
        try cluster.run(for: 5)
        #expect(try status(cluster).compactedIndex > .zero)
    }

    @Test("The nodes of a cluster compact one after another")
    func turns() throws {
        let cluster = try makeCluster(nodes: 3)
        var counts: Set<Int> = []
        try cluster.run("compaction on all nodes") { cluster in
            try cluster.run(for: 1)
            counts.insert(try [1, 2, 3].count { try status(cluster, $0).compactedIndex > .zero })
            return counts.contains(3)
        }
        #expect(counts == [0, 1, 2, 3])
    }
}
