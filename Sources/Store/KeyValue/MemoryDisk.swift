/// The simulated disk of a `MemoryKeyValueStore`: the table files and, if enabled, the write-ahead
/// log.
///
/// A power failure preserves the tables and a prefix of the log.
struct MemoryDisk: Sendable {
    /// The size of the log after which its older part is moved into the tables. Recovery replays at
    /// most twice this amount.
    private static let logBytesMax = 512 << 10

    private var tables: MemoryState
    private var log: [WriteBatch] = []
    /// The number of synced batches in the log. `syncedBefore` is that number before the last sync.
    private var synced = 0
    private var syncedBefore = 0
    /// The tables with the first `count` batches of the log applied. Synced batches stay in the log
    /// for a while, because a crash may tear the last one.
    private var next: (tables: MemoryState, count: Int)?
    private var bytesAfterNext = 0

    init(_ tables: MemoryState) { self.tables = tables }

    var unsyncedCount: Int { log.count - synced }

    /// Appends a batch to the write-ahead log.
    ///
    /// - Parameter rows: The contents of the store before this batch.
    mutating func append(_ batch: WriteBatch, to rows: MemoryState) {
        if unsyncedCount == 0, bytesAfterNext > Self.logBytesMax { shorten(before: rows) }
        log.append(batch)
        bytesAfterNext += batch.byteSize
    }

    mutating func sync() {
        syncedBefore = synced
        synced = log.count
    }

    mutating func flush(_ rows: MemoryState) { self = MemoryDisk(rows) }

    private mutating func shorten(before rows: MemoryState) {
        if let next {
            tables = next.tables
            log.removeFirst(next.count)
            synced -= next.count
            syncedBefore = max(0, syncedBefore - next.count)
        }
        next = (rows, log.count)
        bytesAfterNext = 0
    }

    /// Returns the contents that a restart finds after a power failure.
    func recovered(after crash: MemoryKeyValueStore.Crash) -> MemoryState {
        var kept = synced + min(max(0, crash.unsyncedKept), unsyncedCount)
        // Recovery cannot read past a torn batch, so no unsynced batch survives.
        if crash.tearsLastSynced, synced > syncedBefore { kept = synced - 1 }
        var (rows, first) = (tables, 0)
        if let next, next.count <= kept { (rows, first) = next }
        for batch in log[first..<kept] { rows.apply(batch) }
        return rows
    }
}
