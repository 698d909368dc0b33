import KeyValue
import Primitives
import Synchronization

/// A database of a simulated node: an in-memory store that maintains row digests as it is written.
final class SimulatedStore: KeyValueStore, Sendable {
    let memory: MemoryKeyValueStore
    /// The digests of the state store. They stay empty for the log database.
    private let digests = Mutex(RowDigests())
    private let isStateStore: Bool

    init(families: [ColumnFamily], isStateStore: Bool) {
        self.isStateStore = isStateStore
        memory = MemoryKeyValueStore(
            families: families,
            durability: isStateStore ? .noWAL() : .synced
        )
    }

    /// Returns the digest of a partition's current rows.
    func digest(of partition: PartitionID) -> UInt64 {
        digests.withLock { $0[partition] }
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

    /// Simulates a power failure.
    func crash(_ crash: MemoryKeyValueStore.Crash = .init()) {
        digests.withLock { $0.crash() }
        memory.crash(crash)
    }

    // MARK: KeyValueStore

    func view() -> MemoryView { memory.view() }

    func write(_ batch: WriteBatch, sync: Bool) throws(StoreError) {
        if isStateStore {
            try digests.withLock { digests throws(StoreError) in
                try digests.write(batch, over: memory)
            }
        }
        try memory.write(batch, sync: sync)
    }

    func flush(wait: Bool) throws(StoreError) {
        try memory.flush(wait: wait)
        digests.withLock { $0.flush() }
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
