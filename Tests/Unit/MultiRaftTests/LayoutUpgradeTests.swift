#if TEST_FEATURE_LEVEL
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

/// Tests an upgrade to a new row layout, and its rollback, in a cluster whose logs are truncated.
@Suite("Row layouts in a mixed-version cluster")
struct LayoutUpgradeTests {
    private let cluster: GrowingCluster
    private let partition = PartitionID(1)
    private let all: [UInt32] = [1, 2, 3]

    /// Starts three nodes of the current release, and truncates the entries of the alias `#a`.
    init() throws {
        var snapshots = SnapshotSettings()
        snapshots.intervalSeconds = 1
        snapshots.truncationWaitSeconds = 0
        snapshots.chunkBytes = 64
        cluster = try GrowingCluster(snapshots: snapshots)
        for number in all.dropFirst() { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: all) }
        try writeAndTruncate("#a:t.example", at: all)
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

    private func snapshot(at number: UInt32) throws -> RaftSnapshot? {
        try RaftSnapshotStore(machine(number).log).current(partition)
    }

    private func layouts(of id: PartitionID, at number: UInt32) throws -> [RowLayout] {
        try RowGenerations(of: id, in: machine(number).state).layouts.map(\.layout)
    }

    private func write(_ name: RoomAlias, at numbers: [UInt32]) throws {
        try cluster.write(name)
        try cluster.run { cluster in try numbers.allSatisfy { try cluster.holds(name, at: $0) } }
    }

    private func writeAndTruncate(_ name: RoomAlias, at numbers: [UInt32]) throws {
        try write(name, at: numbers)
        try cluster.run { _ in
            try numbers.allSatisfy { number in
                let row = try node(number).view().reader(partition).snapshotRow()
                return try row.isSealed && log(at: number).base.index >= row.index
                    && node(number).applied(partition) == row.index.next
            }
        }
    }

    /// Restarts a node after a power failure, and waits until it serves all partitions.
    private func restart(_ number: UInt32, as release: Release, flushing: Bool = true) throws {
        if flushing { try machine(number).state.flush(wait: true) }
        cluster.stop(number)
        try machine(number).release = release
        try cluster.start(number)
        try cluster.run { try $0.isHeld(by: all) }
    }

    /// Expects that a node has a size row for every other row if, and only if, it has the layout of
    /// the next release.
    private func checkRows(at number: UInt32) throws {
        let space = try node(number).view().spaces[partition]
        let rows = try machine(number).state.rows(from: space.prefix, to: space.end, in: .state)
        let sizePrefix = space.prefix + [RowLayout.rowSizesTable]
        let sizes = rows.filter { $0.key.starts(with: sizePrefix) }
        let expected = rows.filter { !$0.key.starts(with: sizePrefix) }.map {
            sizePrefix + $0.key.dropFirst(RowSpace.prefixBytes)
                + Counter(UInt64($0.value.count)).encoded
        }
        let isUpgraded = try machine(number).release == .next
        #expect(sizes.map { $0.key + $0.value } == (isUpgraded ? expected : []))
        #expect(try cluster.holds("#a:t.example", at: number))
    }

    @Test(
        "Upgrade, rollback and a second upgrade keep every replica and row",
        arguments: [false, true]
    )
    func rollback(flushing: Bool) throws {
        let replicas = try all.map { try log(at: $0).hardState.replica }
        var names: [RoomAlias] = []
        for release in [Release.next, .current, .next] {
            for number in all {
                try restart(number, as: release, flushing: flushing)
                names.append(RoomAlias(trusted: "#n\(names.count):t.example"))
                try write(names[names.count - 1], at: all)
                for name in names { #expect(try cluster.holds(name, at: number)) }
                try checkRows(at: number)
            }
        }
        #expect(try all.map { try log(at: $0).hardState.replica } == replicas)
    }

    @Test("Snapshots pause and the old rows remain until finalization, but not after it")
    func finalization() throws {
        for number in all { try restart(number, as: .next) }
        let before = try (snapshot(at: 1), log(at: 1).base)
        try write("#b:t.example", at: all)
        try node(1).dropOldRows()
        try cluster.run(for: 10)
        #expect(try node(1).snapshotsPaused)
        #expect(try (snapshot(at: 1), log(at: 1).base) == before)
        for id in cluster.all {
            #expect(try layouts(of: id, at: 1) == (id == .keys ? [.test] : [.current, .test]))
        }

        let command = SetFeatureLevel(level: .test, confirmedBy: all.map { NodeID($0) })
        try cluster.perform(.setFeatureLevel(command), in: .control)
        try writeAndTruncate("#c:t.example", at: all)
        for number in all {
            #expect(try !node(number).snapshotsPaused && snapshot(at: number)?.layout == .test)
            for id in cluster.all { #expect(try layouts(of: id, at: number) == [.test]) }
        }
        try machine(3).state = GrowingCluster.Machine.emptyState()
        try restart(3, as: .next)
        try checkRows(at: 3)
    }

    @Test("An upgraded node does not truncate its log behind a snapshot of the previous release")
    func pendingTruncation() throws {
        let bytes = [UInt8](repeating: 1, count: 32)
        var settings = SnapshotSettings()
        (settings.intervalSeconds, settings.truncationWaitSeconds) = (1, 3_600)
        let single = try GrowingCluster(snapshots: settings)
        let plan = BackupPlan(recipient: bytes, id: Array(bytes[..<16]), startedAt: .zero)
        try single.perform(.setBackupPlan(SetBackupPlan(target: "/b", plan: plan)), in: .control)
        let machine = try #require(single.machines[NodeID(1)])
        try single.run { _ in try RaftSnapshotStore(machine.log).current(partition) != nil }
        for (release, truncates) in [(Release.next, false), (.current, true)] {
            single.stop(1)
            machine.release = release
            try single.start(1)
            machine.node?.node.reportShipped([partition: LogIndex(1_000)])
            try single.run(for: 10)
            let log = try MessageLog.recover(partition, from: machine.log, watermark: nil).log
            #expect((log.base.index > .zero) == truncates)
        }
    }

    @Test(
        "A snapshot of the previous layout is sent and installed by either release",
        arguments: [Release.current, .next]
    )
    func installation(senders: Release) throws {
        let replica = try log(at: 3).hardState.replica
        try machine(3).state.flush(wait: true)
        cluster.stop(3)
        try writeAndTruncate("#b:t.example", at: [1, 2])
        for number in all.dropLast() { try restart(number, as: senders) }
        try restart(3, as: .next)
        // A follower can serve before its leader has sent it the first entries.
        try cluster.run { try $0.holds("#b:t.example", at: 3) }
        #expect(try node(3).transferStatistics.installed > 0)
        for release in [Release.next, .current] {
            try restart(3, as: release)
            #expect(try node(3).view().reader(partition).alias("#b:t.example") != nil)
            try cluster.run { try $0.holds("#b:t.example", at: 3) }
            // Nodes of the previous release keep truncating, which can require another download.
            if senders == .next { #expect(try node(3).transferStatistics.installed == 0) }
            try checkRows(at: 3)
        }
        #expect(try log(at: 3).hardState.replica == replica)
    }

    @Test("A replica that replaces a lost one does not keep its predecessor's rows for a rollback")
    func replacedReplica() throws {
        try restart(3, as: .next)
        try machine(3).state.flush(wait: true)
        cluster.stop(3)
        try machine(3).log = GrowingCluster.Machine.emptyLog()
        try cluster.start(3)
        try cluster.run { try $0.isHeld(by: all) && $0.holds("#a:t.example", at: 3) }
        for id in cluster.all { #expect(try !layouts(of: id, at: 3).contains(.current)) }
        let replica = try log(at: 3).hardState.replica
        try restart(3, as: .current, flushing: false)
        try checkRows(at: 3)
        #expect(try log(at: 3).hardState.replica == replica)
    }
}
#endif
