import Homeserver
import Keyspace
import MessageLog
import MultiRaft
package import Partitions
package import Primitives
package import Projections
package import RocksKeyValue

/// Rows that are folded once more, into an empty store.
package struct RebuiltRows {
    private static let entriesPerBatch = 512

    private let store: RocksKeyValueStore
    private let spaces: RowSpaces
    private var folders: [PartitionID: RowFolder] = [:]
    private(set) var entries: UInt64 = 0

    /// - Parameter spaces: Where the live rows are, for keys must be the same.
    init(_ store: RocksKeyValueStore, _ partitions: [PartitionID], spaces: RowSpaces) {
        self.store = store
        self.spaces = spaces
        for partition in partitions {
            folders[partition] = RowFolder(space: spaces[partition], store: store, applied: nil)
        }
    }

    func space(of partition: PartitionID) -> RowSpace { spaces[partition] }

    package func has(_ partition: PartitionID) -> Bool { folders[partition] != nil }

    /// Whether a key is of the rows that are folded here.
    package func has(_ key: [UInt8]) -> Bool {
        RowSpace(ofKey: key).map { has($0.partition) && $0 == spaces[$0.partition] } ?? false
    }

    /// Folds the next records of a partition.
    package mutating func fold(_ records: [FoldInput], of partition: PartitionID) throws {
        guard var folder = folders.removeValue(forKey: partition) else { return }
        for record in records {
            try folder.fold(record)
            entries += 1
            if record.index.raw % UInt64(Self.entriesPerBatch) == 0 { try write(&folder) }
        }
        try write(&folder)
        folders[partition] = folder
    }

    private func write(_ folder: inout RowFolder) throws {
        try store.write(folder.takeBatch().0, sync: false)
        folder.written()
    }

    /// Folds what follows in a log, up to a record.
    ///
    /// - Parameter isForKeys: Only keys are wanted, as far as they can be read: damaged records are passed over, and so is
    ///   what says who holds copies.
    package mutating func fold(
        _ partition: PartitionID,
        of log: RocksView,
        upTo end: LogIndex,
        forKeys isForKeys: Bool = false,
        _ progress: (LogIndex, LogIndex) throws -> Void = { _, _ in }
    ) throws {
        let found = try MessageLog.recover(partition, from: log, mark: nil).log
        var next = max(folders[partition]?.applied?.index.next ?? .zero, found.firstIndex)
        var before: LogEntry?
        while next <= end {
            let last = min(next.advanced(by: Self.entriesPerBatch - 1), end)
            var records: [FoldInput] = []
            while next <= last {
                let record =
                    isForKeys
                    ? try found.recordOrBlank(at: next, behind: before)
                    : try found.record(at: next).entry
                var input = try FoldInput(record)
                if isForKeys { input.notice = nil }
                records.append(input)
                before = record
                next = next.next
            }
            try fold(records, of: partition)
            try progress(last, end)
        }
    }

    package func reader(_ partition: PartitionID) -> StateReader {
        StateReader(spaces[partition], store)
    }

    /// How far a partition is folded.
    package func end(of partition: PartitionID) -> LogIndex {
        folders[partition]?.applied?.index ?? .zero
    }
}
