import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Observability
package import Partitions
package import Primitives
package import Projections
package import RaftSnapshots
package import RocksKeyValue

/// A state store that is rebuilt in an empty store from Raft snapshots and log entries.
package struct RebuiltRows {
    private static let entriesPerBatch = 512
    /// The size at which a batch ends early. One entry of an import holds hundreds of events.
    private static let batchBytes = 4 << 20

    private let store: RocksKeyValueStore
    private let spaces: RowSpaces
    private let layout = BuildInfo.release.layout
    private var projectors: [PartitionID: Projector] = [:]
    /// The Raft snapshots whose chunks are being loaded.
    private var loading: [PartitionID: (snapshot: RaftSnapshot, loader: RaftSnapshotLoader)] = [:]
    private(set) var entries: UInt64 = 0

    /// Creates the rebuilt store.
    ///
    /// - Parameter spaces: The row spaces of the live state store, so that the keys are identical.
    init(_ store: RocksKeyValueStore, _ partitions: [PartitionID], spaces: RowSpaces) {
        self.store = store
        self.spaces = spaces
        for partition in partitions {
            projectors[partition] = Projector(
                space: spaces[partition],
                store: store,
                layout: layout
            )
        }
    }

    func space(of partition: PartitionID) -> RowSpace { spaces[partition] }

    package func has(_ partition: PartitionID) -> Bool { projectors[partition] != nil }

    /// Returns whether a key belongs to the rows that are rebuilt here.
    package func has(_ key: [UInt8]) -> Bool {
        RowSpace(ofKey: key).map { has($0.partition) && $0 == spaces[$0.partition] } ?? false
    }

    /// Begins a partition with a Raft snapshot, whose chunks must follow.
    package mutating func begin(_ snapshot: RaftSnapshot) throws {
        let partition = snapshot.partition
        guard has(partition) else { return }
        let loader = try RaftSnapshotLoader(snapshot, into: spaces[partition], as: layout)
        loading[partition] = (snapshot, loader)
    }

    /// Loads the next chunk of a partition's Raft snapshot, which the caller has verified.
    package mutating func load(
        chunk number: Int,
        _ bytes: [UInt8],
        of partition: PartitionID
    )
        throws
    {
        guard let found = loading.removeValue(forKey: partition) else { return }
        var loader = found.loader
        try store.write(try loader.rows(of: bytes), sync: false)
        guard number + 1 == found.snapshot.chunks.count else {
            loading[partition] = (found.snapshot, loader)
            return
        }
        try store.write(try loader.finish(), sync: false)
        let applied = try reader(partition).applied
        projectors[partition] = Projector(
            space: spaces[partition],
            store: store,
            applied: applied,
            layout: layout
        )
    }

    /// Loads the current Raft snapshot of a partition from a log database, if it has one.
    mutating func loadSnapshot(
        of partition: PartitionID,
        in log: RocksView,
        _ progress: (_ chunk: Int, _ count: Int) throws -> Void
    ) throws {
        let snapshots = RaftSnapshotStore(log)
        guard let snapshot = try snapshots.current(partition) else { return }
        try begin(snapshot)
        for number in snapshot.chunks.indices {
            try load(chunk: number, try snapshots.chunk(number, of: snapshot), of: partition)
            try progress(number + 1, snapshot.chunks.count)
        }
    }

    /// Applies the next entries of a partition.
    package mutating func apply(_ inputs: [ApplyInput], of partition: PartitionID) throws {
        guard var projector = projectors.removeValue(forKey: partition) else { return }
        for record in inputs {
            try projector.apply(record)
            entries += 1
            if record.index.raw % UInt64(Self.entriesPerBatch) == 0 { try write(&projector) }
        }
        try write(&projector)
        projectors[partition] = projector
    }

    private func write(_ projector: inout Projector) throws {
        try store.write(projector.takeBatch().0, sync: false)
        projector.written()
    }

    /// Applies the next entries from a log, up to the index `end`.
    ///
    /// - Parameter isForKeys: Whether only the readable keys are needed. Corrupt entries and
    ///   membership changes are then skipped.
    package mutating func apply(
        _ partition: PartitionID,
        of log: RocksView,
        upTo end: LogIndex,
        forKeys isForKeys: Bool = false,
        _ progress: (LogIndex, LogIndex) throws -> Void = { _, _ in }
    ) throws {
        guard has(partition) else { return }
        let found = try MessageLog.recover(partition, from: log, watermark: nil).log
        // The log of the key partition restates all earlier state. Any other log must continue the
        // rows without a gap.
        var next = max(self.end(of: partition).next, partition == .keys ? found.firstIndex : .zero)
        var before: LogEntry?
        while next <= end {
            let last = min(next.advanced(by: Self.entriesPerBatch - 1), end)
            var inputs: [ApplyInput] = []
            var bytes = 0
            while next <= last, bytes < Self.batchBytes {
                let record =
                    isForKeys
                    ? try found.recordOrBlank(at: next, behind: before)
                    : try found.record(at: next).entry
                var input = try ApplyInput(record)
                if isForKeys { input.controlChange = nil }
                inputs.append(input)
                bytes += record.byteSize
                before = record
                next = next.next
            }
            try apply(inputs, of: partition)
            try progress(LogIndex(next.raw - 1), end)
        }
    }

    package func reader(_ partition: PartitionID) -> StateReader {
        StateReader(spaces[partition], store)
    }

    /// Returns the index of the last applied entry of a partition.
    package func end(of partition: PartitionID) -> LogIndex {
        projectors[partition]?.applied?.index ?? .zero
    }
}
