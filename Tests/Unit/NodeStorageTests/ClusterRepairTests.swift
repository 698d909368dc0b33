import Foundation
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Projections
import Raft
import RocksKeyValue
import Testing

/// Tests that a node repairs a corrupt log or state store with data from its peers.
@Suite("Repair of a node's corrupt files from its peers")
struct ClusterRepairTests {
    enum CorruptedFile: CaseIterable {
        case logTable, writeAheadFile, rows
    }

    /// Checks that the node has all data again and that its stores can be compacted and written.
    private func expectRecovered(_ cluster: RocksCluster, _ number: UInt32) throws {
        try cluster.write(3, "after")
        // A node requests repairs from its peers once a second.
        try cluster.run(for: 3)
        try cluster.settle()
        let other: UInt32 = number == 1 ? 2 : 1
        #expect(try cluster.content(number) == cluster.content(other))
        #expect(try cluster.corruptEntryCount(number) == 0)
        let databases = try #require(cluster.machine(number).databases)
        for (store, family) in [
            (databases.log, LogFamilies.records), (databases.state, ColumnFamily.state),
        ] {
            try store.flush(wait: true)
            try store.verifyChecksums()
            try store.compactRange(from: [], to: [], in: family, bottommost: true)
        }
        try cluster.write(3, "later")
        try cluster.settle()
        #expect(cluster.machine(number).failure == nil)
    }

    @Test(
        "After a bit flip, the node starts, fetches the corrupt data and continues",
        arguments: CorruptedFile.allCases
    )
    func flippedBit(_ target: CorruptedFile) throws {
        let cluster = try RocksCluster()
        try cluster.write(100, "early")
        let databases = try #require(cluster.machine(3).databases)
        try databases.log.flush(wait: true)
        try databases.state.flush(wait: true)
        // A corrupt block destroys every write that overlaps it, so the test makes many writes.
        for number in 0..<10 { try cluster.write(20, "late\(number)") }
        try cluster.settle()
        try cluster.stop(3)
        let file =
            switch target {
            case .logTable: try cluster.largest(".sst", in: "log", of: 3)
            case .writeAheadFile: try cluster.largest(".log", in: "log", of: 3)
            case .rows: try cluster.largest(".sst", in: "state", of: 3)
            }
        // The writes between two rounds contain no log entry.
        try cluster.flip(file, at: 0.45)
        try cluster.write(3, "without")
        try cluster.start(3)
        #expect(cluster.machine(3).repairs.count == 1)
        if target != .rows { #expect(try cluster.corruptEntryCount(3) > 0) }
        try cluster.settle()
        try expectRecovered(cluster, 3)
    }

    /// Returns the store error code, which may be wrapped in a `LogError`. A table file is opened
    /// either with its database or by the first read, which may come from the log.
    private func code(of error: any Error) -> StoreError.Code? {
        if case LogError.store(let cause) = error { return cause.code }
        return (error as? StoreError)?.code
    }

    @Test("A node recovers from a random bit flip in any database file")
    func anyFlip() throws {
        let cluster = try RocksCluster()
        cluster.namesPeers = true
        var generator = SeededGenerator(seed: 5)
        for number in 0..<24 {
            try cluster.write(20, "turn\(number)")
            try cluster.settle()
            let databases = try #require(cluster.machine(3).databases)
            if Bool.random(using: &generator) { try databases.log.flush(wait: true) }
            if Bool.random(using: &generator) { try databases.state.flush(wait: true) }
            try cluster.write(5, "more\(number)")
            try cluster.stop(3)
            let folder = cluster.machine(3).directory + (number % 3 == 2 ? "/state/" : "/log/")
            let files = try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
                .compactMap { name -> (path: String, size: Int)? in
                    let size = (try? Data(contentsOf: URL(fileURLWithPath: folder + name)))?.count
                    return size.flatMap { $0 > 4_096 ? (folder + name, $0) : nil }
                }
            let file = try #require(files.randomElement(using: &generator))
            // Half of the flips are in the header's fields, and half are after the header.
            let offsets = Bool.random(using: &generator) ? 0..<128 : 4_096..<file.size
            let offset = Int.random(in: offsets, using: &generator)
            let context = "\(number): \(file.path), byte \(offset)"
            try cluster.flip(file.path, byte: offset)
            #expect(throws: Never.self, "\(context)") { try cluster.start(3) }
            try cluster.run(for: 5)
            if let failure = cluster.machine(3).failure {
                // The node found the corruption while it was running.
                #expect(code(of: failure) == .corruption, "\(context): \(failure)")
                try cluster.start(3)
                try cluster.run(for: 5)
            }
            try cluster.settle()
            #expect(try cluster.content(3) == cluster.content(1), "\(context)")
            #expect(try cluster.corruptEntryCount(3) == 0, "\(context)")
        }
        try expectRecovered(cluster, 3)
    }

    enum Loss: CaseIterable {
        case folder, allButWatermark, disk, current, writeAheadFile, manifest, tableIndex
    }

    @Test("A completely unreadable log is fetched from the peers", arguments: Loss.allCases)
    func unreadable(_ loss: Loss) throws {
        let cluster = try RocksCluster()
        try cluster.write(50, "early")
        let databases = try #require(cluster.machine(3).databases)
        try databases.log.flush(wait: true)
        try databases.state.flush(wait: true)
        try cluster.write(10, "late")
        try cluster.settle()
        try cluster.stop(3)
        let folder = cluster.machine(3).directory
        switch loss {
        case .folder: try FileManager.default.removeItem(atPath: folder + "/log")
        case .allButWatermark:
            try FileManager.default.removeItem(atPath: folder + "/log")
            try FileManager.default.removeItem(atPath: folder + "/state")
            // The node's peers are now recorded only in the configuration.
            #expect(throws: LogDatabaseMissing.self) { try cluster.start(3) }
            cluster.namesPeers = true
        case .disk:
            try FileManager.default.removeItem(atPath: folder + "/log")
            try FileManager.default.removeItem(atPath: folder + "/state")
            cluster.machine(3).watermark = nil
            cluster.namesPeers = true
        case .writeAheadFile:
            try FileManager.default.removeItem(atPath: cluster.largest(".log", in: "log", of: 3))
        case .current: try FileManager.default.removeItem(atPath: folder + "/log/CURRENT")
        case .manifest: try cluster.flip(cluster.largest("MANIFEST", in: "log", of: 3), at: 0.3)
        case .tableIndex: try cluster.flip(cluster.largest(".sst", in: "log", of: 3), at: 0.9999)
        }
        try cluster.start(3)
        try cluster.settle()
        try expectRecovered(cluster, 3)
    }

    @Test("A node that starts with a truncated log reports that its peers hold the missing entries")
    func lostEnd() throws {
        let cluster = try RocksCluster()
        cluster.namesPeers = true
        try cluster.write(10, "early")
        try cluster.settle()
        let file = try cluster.largest(".log", in: "log", of: 3)
        let before = try Data(contentsOf: URL(fileURLWithPath: file))
        try cluster.write(10, "late", to: [PartitionID(1)])
        try cluster.settle()
        try cluster.stop(3)
        try before.write(to: URL(fileURLWithPath: file))
        try cluster.start(3)
        let faults = try #require(cluster.machine(3).node).node.faults
        #expect(Set(faults.map(\.isShared)) == [true])
        try cluster.settle()
        try expectRecovered(cluster, 3)
    }

    @Test("A corrupt state store is not mistaken for an unreadable log")
    func corruptStateStore() throws {
        let cluster = try RocksCluster()
        cluster.namesPeers = true
        try cluster.write(100, "early")
        try #require(cluster.machine(3).databases).state.flush(wait: true)
        try cluster.settle()
        try cluster.stop(3)
        let file = try cluster.largest(".sst", in: "state", of: 3)
        // Corrupt most of the file, to hit whichever rows are used to validate the log.
        for offset in 0..<56 { try cluster.flip(file, at: Double(offset) / 64) }
        try cluster.start(3)
        let repairs = cluster.machine(3).repairs
        #expect(repairs.count == 1)
        #expect(repairs.allSatisfy { if case .rows = $0 { true } else { false } })
        try cluster.settle()
        try expectRecovered(cluster, 3)
    }

    @Test("A replica found to be corrupt at run time is rebuilt on the same disk")
    func replacedWhileRunning() throws {
        let cluster = try RocksCluster()
        try cluster.write(50, "early")
        try cluster.settle()
        let partition = PartitionID(1)
        func status(_ id: NodeID) -> PartitionStatus? {
            cluster.machines[id]?.node?.partitionStatuses().first { $0.partition == partition }
        }
        let id = try #require(
            cluster.machines.keys.sorted().first { id in
                status(id).map { !$0.isLeader && $0.leader != .none } ?? false
            }
        )
        let node = try #require(cluster.machines[id]?.node).node
        try cluster.run { node.closedTimestamp(partition) > .zero }
        let before = try #require(status(id))
        // The leader's heartbeat claims more of this replica's log than the replica has.
        var message = Message(
            .heartbeat,
            from: before.leader,
            to: ReplicaID(of: id),
            term: before.term
        )
        message.commit = before.last.advanced(by: 100)
        node.receive(.raft(partition, message))
        try cluster.run { node.faults.map(\.partition) == [partition] }
        #expect(node.faults.map(\.isShared) == [true])
        let closed = node.closedTimestamp(partition)
        // All entries are replicated again. Until they arrive, the closed timestamp must stay below
        // its earlier value.
        var seen = 0
        try cluster.run {
            guard let now = status(id), now.applied < before.applied else { return seen > 0 }
            seen += 1
            #expect(node.closedTimestamp(partition) < closed)
            return false
        }
        try cluster.write(3, "without")
        try cluster.settle()
        try cluster.stop(id.raw)
        try cluster.start(id.raw)
        #expect(cluster.machines[id]?.repairs.isEmpty == true)
        try cluster.settle()
        try expectRecovered(cluster, id.raw)
    }

    @Test(
        "Corruption found during compaction stops the node with a corruption error, and a restart repairs it"
    )
    func corruptionDuringCompaction() throws {
        let cluster = try RocksCluster()
        try cluster.write(100, "early")
        let log = try #require(cluster.machine(3).databases).log
        try log.flush(wait: true)
        try cluster.settle()
        try cluster.flip(cluster.largest(".sst", in: "log", of: 3), at: 0.4)
        #expect(throws: StoreError.self) {
            try log.compactRange(from: [], to: [], in: LogFamilies.records, bottommost: true)
        }
        try cluster.write(3, "late")
        #expect((cluster.machine(3).failure as? StoreError)?.code == .corruption)
        try cluster.start(3)
        #expect(cluster.machine(3).repairs.count == 1)
        try cluster.settle()
        try expectRecovered(cluster, 3)
    }
}
