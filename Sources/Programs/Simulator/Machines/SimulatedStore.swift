import KeyValue
import Primitives
import Projections
import Synchronization

/// A database of a simulated node: an in-memory store that maintains row digests as it is written.
final class SimulatedStore: KeyValueStore, Sendable {
    let memory: MemoryKeyValueStore
    /// The digests of the state store. They stay empty for the log database.
    private let digests = Mutex(RowDigests())
    private let isStateStore: Bool
    /// The writes to the log database that `takeDurableWrites` has not returned yet, and the number
    /// of them that are durable.
    private let journal = Mutex<(writes: [WriteBatch], durableCount: Int)>(([], 0))

    init(families: [ColumnFamily], isStateStore: Bool) {
        self.isStateStore = isStateStore
        memory = MemoryKeyValueStore(
            families: families,
            durability: isStateStore ? .noWAL() : .synced
        )
    }

    /// Returns the digest of a partition's current rows in a layout.
    func digest(of partition: PartitionID, in layout: RowLayout) -> UInt64 {
        digests.withLock { $0[partition, layout] }
    }

    var currentDigests: RowDigests { digests.withLock { $0 } }

    /// Resets the digests after a rollback or a disk loss, to the values that `found` had at its
    /// last flush.
    func restart(with found: RowDigests) {
        digests.withLock { digests in
            digests = found
            digests.crash()
        }
    }

    /// Simulates a power failure that preserves only the first `kept` unsynced writes.
    func crash(keeping kept: Int = 0) {
        digests.withLock { $0.crash() }
        memory.crash(.init(unsyncedKept: kept))
        journal.withLock { journal in
            journal.writes = Array(journal.writes.prefix(journal.durableCount + kept))
            journal.durableCount = journal.writes.count
        }
    }

    /// Returns the writes to the log database that have become durable since the previous call.
    func takeDurableWrites() -> [WriteBatch] {
        journal.withLock { journal in
            guard journal.durableCount > 0 else { return [] }
            let durable = Array(journal.writes.prefix(journal.durableCount))
            journal.writes.removeFirst(journal.durableCount)
            journal.durableCount = 0
            return durable
        }
    }

    private func markDurable() { journal.withLock { $0.durableCount = $0.writes.count } }

    // MARK: KeyValueStore

    func view() -> MemoryView { memory.view() }

    func write(_ batch: WriteBatch, sync: Bool) throws(StoreError) {
        guard !isStateStore else {
            try digests.withLock { digests throws(StoreError) in
                try digests.write(batch, over: memory)
            }
            return try memory.write(batch, sync: sync)
        }
        let unsyncedCount = memory.unsyncedBatches
        do { try memory.write(batch, sync: sync) } catch {
            // A write that fails may still have reached the disk.
            if memory.unsyncedBatches > unsyncedCount {
                journal.withLock { $0.writes.append(batch) }
            }
            throw error
        }
        journal.withLock { $0.writes.append(batch) }
        if sync { markDurable() }
    }

    func flush(wait: Bool) throws(StoreError) {
        try memory.flush(wait: wait)
        digests.withLock { $0.flush() }
        markDurable()
    }

    func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try memory.get(key, in: family)
    }

    func multiGet(_ keys: [[UInt8]], in family: ColumnFamily) throws(StoreError) -> [[UInt8]?] {
        try memory.multiGet(keys, in: family)
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try memory.scan(from: lower, to: upper, in: family, reverse: reverse, body)
    }

    func compactRange(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        bottommost: Bool
    ) throws(StoreError) {
        try memory.compactRange(from: lower, to: upper, in: family, bottommost: bottommost)
    }

    func checkpoint(to path: String) throws(StoreError) { try memory.checkpoint(to: path) }

    func writeTable(
        at path: String,
        in family: ColumnFamily,
        next: () throws(StoreError) -> (key: [UInt8], value: [UInt8])?
    ) throws(StoreError) {
        try memory.writeTable(at: path, in: family, next: next)
    }

    func ingest(_ files: [String], in family: ColumnFamily) throws(StoreError) {
        try memory.ingest(files, in: family)
    }

    func verifyChecksums() throws(StoreError) { try memory.verifyChecksums() }
    func close() throws(StoreError) { try memory.close() }
}
