import Foundation
import KeyValue
import LogFiles
import MessageLog
import MultiRaft
import Primitives
import RocksKeyValue

/// The log database of a node that died: two partitions took turns, one synced write each, and the
/// mark followed every write.
final class WrittenLog {
    static let partitions = [PartitionID(1), PartitionID(2)]

    let folder: String
    let keys: DataKeyring
    let rows = MemoryKeyValueStore(families: [.default])
    private(set) var mark = Mark(incarnation: 1)

    var path: String { folder + "/log" }

    /// - Parameter writes: of one record, by turns.
    init(writes: Int, recordBytes: Int = 500) throws {
        folder = NSTemporaryDirectory() + "log-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: folder,
            withIntermediateDirectories: true
        )
        keys = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [1: (0..<32).map { $0 }],
            current: 1
        )
        try write(writes, recordBytes: recordBytes)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    var options: RocksOptions {
        var options = RocksOptions(
            path: path,
            families: LogFamilies.all.map { RocksFamily($0, compression: .none) },
            encryption: .keyring(keys)
        )
        options.cacheBytes = 1 << 20
        return options
    }

    var database: LogDatabase<MemoryKeyValueStore> {
        LogDatabase(options: options, rows: rows, mark: mark)
    }

    /// Goes on with the log, and dies: what was written before lies in tables then.
    ///
    /// - Parameter terms: That many writes come first which say nothing but a new term.
    /// - Returns: Where each of these lies in the write-ahead file.
    @discardableResult
    func write(_ writes: Int, recordBytes: Int = 500, terms: Int = 0) throws -> [Int] {
        let store = try database.open()
        var logs = try Self.partitions.map { try recovered($0, from: store) }
        var places: [Int] = []
        for number in 0..<(terms + writes) {
            let turn = number % logs.count
            var batch = WriteBatch()
            if number < terms {
                // An open file ends in a mark of 8 bytes, and room.
                let last = try content(of: try writeAheadFile()).lastIndex { $0 != 0 }
                places.append(last.map { $0 - 7 } ?? 0)
                let term = logs[0].hardState.term.next
                logs[0].setHardState(term: term, vote: .none, into: &batch)
            } else {
                let record = record(behind: logs[turn], number, bytes: recordBytes)
                try logs[turn].append([record], into: &batch)
            }
            try store.write(batch, sync: true)
            for log in logs.indices {
                logs[log].markDurable(logs[log].tail)
                mark.set(logs[log].markEntry)
            }
        }
        try store.close(flushing: false)
        return places
    }

    private func record(
        behind log: MessageLog,
        _ number: Int,
        bytes: Int
    ) -> LogEntry {
        let index = log.lastIndex.next
        return LogEntry(
            // No record is of a newer term than the hard state says.
            term: log.hardState.term,
            index: index,
            clock: HybridTimestamp(milliseconds: 1_000 + index.raw),
            body: (0..<bytes).map { UInt8(truncatingIfNeeded: $0 ^ number) }
        )
    }

    private func recovered(
        _ partition: PartitionID,
        from store: RocksKeyValueStore
    ) throws -> MessageLog {
        let promised = mark.expectation(for: partition)
        return try MessageLog.recover(partition, from: store, mark: promised).log
    }

    /// The mark as it was before some writes.
    func remember(_ mark: Mark) { self.mark = mark }

    /// Records of each partition that can be read, those apart that a loss left.
    func intact(in store: RocksKeyValueStore) throws -> [Int] {
        try Self.partitions.map { partition in
            let log = try recovered(partition, from: store)
            guard !log.isEmpty else { return 0 }
            return (log.firstIndex.raw...log.lastIndex.raw).count { index in
                let record = try? log.record(at: LogIndex(index))
                return record.map { $0.header.kind == .facts && !$0.entry.isBlank } ?? false
            }
        }
    }

    /// Gives up all that is lost, as an operator does; returns how many records that are.
    func acceptLosses(keepingLogAt kept: String) throws -> Int {
        let copy = try database.undamaged()
        let recovery = LogRecovery(log: copy.store, rows: rows, mark: mark)
        var lost = 0
        for partition in Self.partitions {
            let found = try recovery.examine(partition)
            guard !found.isClean else { continue }
            lost += found.losses.reduce(0) { $0 + Int($1.last.raw - $1.first.raw) + 1 }
            var log = try recovered(partition, from: copy.store)
            try log.giveUp(
                found,
                promised: mark.expectation(for: partition),
                identity: nil,
                now: WallTime(milliseconds: 1_000_000)
            ) { try copy.store.write($0, sync: true) }
            mark.set(log.markEntry)
        }
        try copy.replaceOriginal(keepingItAt: kept)
        return lost
    }

    // MARK: Files

    /// The files of the database, name → content.
    func files(at folder: String? = nil) throws -> [String: [UInt8]] {
        let path = folder ?? self.path
        var files: [String: [UInt8]] = [:]
        for name in try FileManager.default.contentsOfDirectory(atPath: path) {
            var isFolder: ObjCBool = false
            _ = FileManager.default.fileExists(atPath: path + "/" + name, isDirectory: &isFolder)
            guard !isFolder.boolValue else { continue }
            files[name] = [UInt8](try Data(contentsOf: URL(fileURLWithPath: path + "/" + name)))
        }
        return files
    }

    /// Puts the folder back as `files` found it.
    func restore(_ files: [String: [UInt8]]) throws {
        try FileManager.default.removeItem(atPath: path)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        for (name, content) in files {
            try Data(content).write(to: URL(fileURLWithPath: path + "/" + name))
        }
    }

    /// The write-ahead file that holds most.
    func writeAheadFile() throws -> String {
        let found = try files().filter { $0.key.hasSuffix(".log") }
        return found.max { $0.value.count < $1.value.count }!.key
    }

    func content(of name: String) throws -> [UInt8] {
        [UInt8](try Data(contentsOf: URL(fileURLWithPath: path + "/" + name)))
    }

    /// In place, as a disk does it.
    func overwrite(_ name: String, with content: some Collection<UInt8>) throws {
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path + "/" + name))
        try file.write(contentsOf: Data(content))
        try file.truncate(atOffset: UInt64(content.count))
        try file.close()
    }

    func flip(_ name: String, at place: Int) throws {
        var content = try content(of: name)
        content[place] ^= 0x10
        try overwrite(name, with: content)
    }
}
