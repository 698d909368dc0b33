import Foundation
import KeyValue
import LogFiles
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import RocksKeyValue
import Testing

@Suite("A damaged file of one node is mended from the others")
struct ClusterRepairTests {
    enum Hit: CaseIterable {
        case logTable, writeAheadFile, rows
    }

    /// Everything is there again, on a store that can be merged and written.
    private func isWhole(_ cluster: RocksCluster, _ number: UInt32) throws {
        try cluster.write(3, "after")
        // Others are asked once a second.
        try cluster.run(for: 3)
        try cluster.settle()
        let other: UInt32 = number == 1 ? 2 : 1
        #expect(try cluster.content(number) == cluster.content(other))
        #expect(try cluster.holes(number) == 0)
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
        "A flipped bit: the node starts, fetches what it hit, and goes on",
        arguments: Hit.allCases
    )
    func flippedBit(_ hit: Hit) throws {
        let cluster = try RocksCluster()
        try cluster.write(100, "early")
        let databases = try #require(cluster.machine(3).databases)
        try databases.log.flush(wait: true)
        try databases.state.flush(wait: true)
        // A damaged block takes each write along that reaches into it: so there are many.
        for number in 0..<10 { try cluster.write(20, "late\(number)") }
        try cluster.settle()
        try cluster.stop(3)
        let file =
            switch hit {
            case .logTable: try cluster.largest(".sst", in: "log", of: 3)
            case .writeAheadFile: try cluster.largest(".log", in: "log", of: 3)
            case .rows: try cluster.largest(".sst", in: "state", of: 3)
            }
        // Between two rounds lie writes without a record.
        try cluster.flip(file, at: 0.45)
        try cluster.write(3, "without")
        try cluster.start(3)
        #expect(cluster.machine(3).mended.count == 1)
        if hit != .rows { #expect(try cluster.holes(3) > 0) }
        try cluster.settle()
        try isWhole(cluster, 3)
    }

    /// A table is opened with its database or by the first read, which may be the log's.
    private func code(of error: any Error) -> StoreError.Code? {
        if case LogError.store(let cause) = error { return cause.code }
        return (error as? StoreError)?.code
    }

    @Test("Any flipped bit in any file is made good")
    func anyFlip() throws {
        let cluster = try RocksCluster()
        cluster.namesPeers = true
        var chance = SeededGenerator(seed: 5)
        for number in 0..<24 {
            try cluster.write(20, "turn\(number)")
            try cluster.settle()
            let databases = try #require(cluster.machine(3).databases)
            if Bool.random(using: &chance) { try databases.log.flush(wait: true) }
            if Bool.random(using: &chance) { try databases.state.flush(wait: true) }
            try cluster.write(5, "more\(number)")
            try cluster.stop(3)
            let folder = cluster.machine(3).folder + (number % 3 == 2 ? "/state/" : "/log/")
            let files = try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
                .compactMap { name -> (path: String, size: Int)? in
                    let size = (try? Data(contentsOf: URL(fileURLWithPath: folder + name)))?.count
                    return size.flatMap { $0 > 4_096 ? (folder + name, $0) : nil }
                }
            let file = try #require(files.randomElement(using: &chance))
            // Half of them in the header's fields, and half behind the header.
            let places = Bool.random(using: &chance) ? 0..<128 : 4_096..<file.size
            let place = Int.random(in: places, using: &chance)
            let story = "\(number): \(file.path), byte \(place)"
            try cluster.flip(file.path, byte: place)
            #expect(throws: Never.self, "\(story)") { try cluster.start(3) }
            try cluster.run(for: 5)
            if let failure = cluster.machine(3).failure {
                // Met while it ran.
                #expect(code(of: failure) == .corruption, "\(story): \(failure)")
                try cluster.start(3)
                try cluster.run(for: 5)
            }
            try cluster.settle()
            #expect(try cluster.content(3) == cluster.content(1), "\(story)")
            #expect(try cluster.holes(3) == 0, "\(story)")
        }
        try isWhole(cluster, 3)
    }

    enum Loss: CaseIterable {
        case folder, allButMark, disk, current, writeAheadFile, manifest, tableIndex
    }

    @Test("A log that cannot be read at all is had from the others", arguments: Loss.allCases)
    func unreadable(_ loss: Loss) throws {
        let cluster = try RocksCluster()
        try cluster.write(50, "early")
        let databases = try #require(cluster.machine(3).databases)
        try databases.log.flush(wait: true)
        try databases.state.flush(wait: true)
        try cluster.write(10, "late")
        try cluster.settle()
        try cluster.stop(3)
        let folder = cluster.machine(3).folder
        switch loss {
        case .folder: try FileManager.default.removeItem(atPath: folder + "/log")
        case .allButMark:
            try FileManager.default.removeItem(atPath: folder + "/log")
            try FileManager.default.removeItem(atPath: folder + "/state")
            // Nothing but the configuration knows of the others.
            #expect(throws: LogDatabaseMissing.self) { try cluster.start(3) }
            cluster.namesPeers = true
        case .disk:
            try FileManager.default.removeItem(atPath: folder + "/log")
            try FileManager.default.removeItem(atPath: folder + "/state")
            cluster.machine(3).mark = nil
            cluster.namesPeers = true
        case .writeAheadFile:
            try FileManager.default.removeItem(atPath: cluster.largest(".log", in: "log", of: 3))
        case .current: try FileManager.default.removeItem(atPath: folder + "/log/CURRENT")
        case .manifest: try cluster.flip(cluster.largest("MANIFEST", in: "log", of: 3), at: 0.3)
        case .tableIndex: try cluster.flip(cluster.largest(".sst", in: "log", of: 3), at: 0.9999)
        }
        try cluster.start(3)
        try cluster.settle()
        try isWhole(cluster, 3)
    }

    @Test("A start that misses the end of a log knows that others have it")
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
        try isWhole(cluster, 3)
    }

    @Test("Damaged rows do not pass for a log that cannot be read")
    func damagedRows() throws {
        let cluster = try RocksCluster()
        cluster.namesPeers = true
        try cluster.write(100, "early")
        try #require(cluster.machine(3).databases).state.flush(wait: true)
        try cluster.settle()
        try cluster.stop(3)
        let file = try cluster.largest(".sst", in: "state", of: 3)
        // Whichever of them the log is judged by.
        for place in 0..<56 { try cluster.flip(file, at: Double(place) / 64) }
        try cluster.start(3)
        let mended = cluster.machine(3).mended
        #expect(mended.count == 1)
        #expect(mended.allSatisfy { if case .rows = $0 { true } else { false } })
        try cluster.settle()
        try isWhole(cluster, 3)
    }

    @Test("A replica that shows to be damaged is made anew on the disk that it is on")
    func replacedWhileRunning() throws {
        let cluster = try RocksCluster()
        try cluster.write(50, "early")
        try cluster.settle()
        let partition = PartitionID(1)
        func picture(_ id: NodeID) -> PartitionPicture? {
            cluster.machines[id]?.node?.pictures().first { $0.partition == partition }
        }
        let id = try #require(
            cluster.machines.keys.sorted().first { id in
                picture(id).map { !$0.isLeader && $0.leader != .none } ?? false
            }
        )
        let node = try #require(cluster.machines[id]?.node).node
        try cluster.run { node.closed(partition) > .zero }
        let before = try #require(picture(id))
        // Its leader remembers more of its log than there is.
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
        let closed = node.closed(partition)
        // All records come once more: until they are there, nothing is closed behind them.
        var seen = 0
        try cluster.run {
            guard let now = picture(id), now.applied < before.applied else { return seen > 0 }
            seen += 1
            #expect(node.closed(partition) < closed)
            return false
        }
        try cluster.write(3, "without")
        try cluster.settle()
        try cluster.stop(id.raw)
        try cluster.start(id.raw)
        #expect(cluster.machines[id]?.mended.isEmpty == true)
        try cluster.settle()
        try isWhole(cluster, id.raw)
    }

    @Test("Damage that a merge meets ends the node by name, and its next start mends it")
    func metWhileRunning() throws {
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
        #expect(cluster.machine(3).mended.count == 1)
        try cluster.settle()
        try isWhole(cluster, 3)
    }
}
