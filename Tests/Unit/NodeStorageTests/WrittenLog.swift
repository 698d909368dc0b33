import Foundation
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Primitives
import RocksKeyValue

/// The log database of a crashed node. Two partitions alternate with one synced write each, and the
/// durability watermark is updated after every write.
final class WrittenLog {
    static let partitions = [PartitionID(1), PartitionID(2)]

    let folder: String
    let keys: DataKeyring
    let rows = MemoryKeyValueStore(families: [.default])
    private(set) var watermark = DurabilityWatermark(bootEpoch: 1)

    var path: String { folder + "/log" }

    /// Creates the log and writes to it.
    ///
    /// - Parameter writes: The number of single-entry writes, which alternate between the
    ///   partitions.
    init(writes: Int, recordBytes: Int = 500) throws {
        folder = NSTemporaryDirectory() + "log-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: folder,
            withIntermediateDirectories: true
        )
        keys = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [1: (0..<32).map { $0 }],
            current: 1,
            authenticates: true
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
        LogDatabase(options: options, rows: rows, watermark: watermark)
    }

    /// Reopens the log, writes to it and simulates a crash. Reopening moves earlier writes into
    /// table files.
    ///
    /// - Parameter terms: The number of initial writes that only store a new term.
    /// - Returns: The offset of each of those writes in the write-ahead log.
    @discardableResult
    func write(_ writes: Int, recordBytes: Int = 500, terms: Int = 0) throws -> [Int] {
        let store = try database.open()
        var logs = try Self.partitions.map { try recovered($0, from: store) }
        var offsets: [Int] = []
        for number in 0..<(terms + writes) {
            let partitionIndex = number % logs.count
            var batch = WriteBatch()
            if number < terms {
                // An open file ends with an 8-byte marker, followed by unused space.
                let last = try content(of: try writeAheadFile()).lastIndex { $0 != 0 }
                offsets.append(last.map { $0 - 7 } ?? 0)
                let term = logs[0].hardState.term.next
                logs[0].setHardState(term: term, vote: .none, into: &batch)
            } else {
                let record = record(behind: logs[partitionIndex], number, bytes: recordBytes)
                try logs[partitionIndex].append([record], into: &batch)
            }
            try store.write(batch, sync: true)
            for log in logs.indices {
                logs[log].markDurable(logs[log].tail)
                watermark.set(logs[log].watermarkEntry)
            }
        }
        try store.close(flushing: false)
        return offsets
    }

    private func record(
        behind log: MessageLog,
        _ number: Int,
        bytes: Int
    ) -> LogEntry {
        let index = log.lastIndex.next
        return LogEntry(
            // No entry may have a later term than the hard state.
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
        let expected = watermark.expectation(for: partition)
        return try MessageLog.recover(partition, from: store, watermark: expected).log
    }

    /// Resets the durability watermark to an earlier value.
    func resetWatermark(_ watermark: DurabilityWatermark) { self.watermark = watermark }

    /// Returns the number of readable entries in each partition, excluding the blanks left by an
    /// accepted loss.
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

    /// Accepts all data loss, as an operator would, and returns the number of lost entries.
    func acceptLosses(keepingLogAt kept: String) throws -> Int {
        let copy = try database.salvage()
        let recovery = LogRecovery(log: copy.store, rows: rows, watermark: watermark)
        var lost = 0
        for partition in Self.partitions {
            let found = try recovery.examine(partition)
            guard !found.isClean else { continue }
            lost += found.losses.reduce(0) { $0 + Int($1.last.raw - $1.first.raw) + 1 }
            var log = try recovered(partition, from: copy.store)
            try log.acceptLosses(
                found,
                acknowledged: watermark.expectation(for: partition),
                identity: nil,
                now: WallTime(milliseconds: 1_000_000)
            ) { try copy.store.write($0, sync: true) }
            watermark.set(log.watermarkEntry)
        }
        try copy.replaceOriginal(keepingItAt: kept)
        return lost
    }

    // MARK: Files

    /// Returns the contents of the database's files by name.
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

    /// Restores the directory to a state returned by `files`.
    func restore(_ files: [String: [UInt8]]) throws {
        try FileManager.default.removeItem(atPath: path)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        for (name, content) in files {
            try Data(content).write(to: URL(fileURLWithPath: path + "/" + name))
        }
    }

    /// Returns the name of the largest write-ahead log file.
    func writeAheadFile() throws -> String {
        let found = try files().filter { $0.key.hasSuffix(".log") }
        return found.max { $0.value.count < $1.value.count }!.key
    }

    func content(of name: String) throws -> [UInt8] {
        [UInt8](try Data(contentsOf: URL(fileURLWithPath: path + "/" + name)))
    }

    /// Overwrites a file in place, as disk corruption would.
    func overwrite(_ name: String, with content: some Collection<UInt8>) throws {
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path + "/" + name))
        try file.write(contentsOf: Data(content))
        try file.truncate(atOffset: UInt64(content.count))
        try file.close()
    }

    func flip(_ name: String, at offset: Int) throws {
        var content = try content(of: name)
        content[offset] ^= 0x10
        try overwrite(name, with: content)
    }
}
