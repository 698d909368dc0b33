/// The read interface of an ordered key-value store. Keys are ordered as defined by `KeyOrder`.
package protocol KeyValueReader: Sendable {
    /// Returns the value for `key`, or nil.
    func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]?

    /// Returns one result per key, in the order of the keys.
    func multiGet(_ keys: [[UInt8]], in family: ColumnFamily) throws(StoreError) -> [[UInt8]?]

    /// Visits every row with lower ≤ key < upper, in descending order if `reverse` is set. An empty
    /// `upper` means the end of the family.
    ///
    /// `body` receives the key and the value, which are valid only during the call, and returns
    /// false to stop. A scan sees a consistent snapshot, even during concurrent writes.
    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError)
}

/// An ordered, crash-safe key-value store with column families. It is thread-safe, but writes and
/// flushes block, so they must not run on the cooperative thread pool.
///
/// With a write-ahead log, `write(sync: true)` returns when the batch and all earlier batches are
/// durable. Without one, nothing is durable until a flush. The store may also flush automatically
/// at any time, always with all families at the same batch.
///
/// Reading a corrupt block throws `.corruption` for as long as its file is in use. Rewriting the
/// row fixes `get` but not scans, and a compaction that reaches the block stops all writes.
/// Corruption is therefore repaired at startup, by copying the database without the affected table
/// file.
package protocol KeyValueStore: KeyValueReader {
    associatedtype View: KeyValueReader

    /// Returns a snapshot that later writes do not affect. It retains disk space until it is
    /// released.
    func view() -> View

    /// Returns the sequence number of the last write, and that of the oldest view, which equals the
    /// former if there is no view. A compaction keeps the rows that were deleted after that view.
    func sequenceNumbers() -> (latest: UInt64, oldestView: UInt64)

    /// Applies a batch atomically. A store without a write-ahead log ignores `sync`.
    ///
    /// After any error other than `.invalid`, the store must not be written again.
    func write(_ batch: WriteBatch, sync: Bool) throws(StoreError)

    /// Flushes the memtables of all families atomically. With `wait`, it returns when the flush is
    /// complete.
    func flush(wait: Bool) throws(StoreError)

    /// Compacts the range lower ≤ key < upper and drops deleted rows. An empty `upper` means the
    /// end of the family.
    ///
    /// With `bottommost`, the last level is rewritten too, so that deleted bytes leave the disk and
    /// every file uses the current data key.
    func compactRange(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        bottommost: Bool
    ) throws(StoreError)

    /// Creates a copy of the store at `path`, which must not exist. The copy can be opened like the
    /// original.
    func checkpoint(to path: String) throws(StoreError)

    /// Writes a sorted table file for `ingest`. `next` must return at least one row, in strictly
    /// ascending key order, and then nil.
    func writeTable(
        at path: String,
        in family: ColumnFamily,
        next: () throws(StoreError) -> (key: [UInt8], value: [UInt8])?
    ) throws(StoreError)

    /// Copies table files into the store atomically. Their rows override older rows. The caller
    /// still owns the original files.
    func ingest(_ files: [String], in family: ColumnFamily) throws(StoreError)

    /// Reads and verifies every block of every live file.
    func verifyChecksums() throws(StoreError)

    /// Flushes all data that is not durable and releases the files. Later operations throw
    /// `.closed`, but a second close has no effect.
    func close() throws(StoreError)
}

extension KeyValueStore {
    /// The default for a store whose views retain no disk space.
    package func sequenceNumbers() -> (latest: UInt64, oldestView: UInt64) { (0, 0) }
}

extension KeyValueReader {
    /// Visits every row whose key begins with `prefix`, in descending order if `reverse` is set.
    package func scan(
        prefix: [UInt8],
        in family: ColumnFamily,
        reverse: Bool = false,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try scan(
            from: prefix,
            to: KeyOrder.end(ofPrefix: prefix),
            in: family,
            reverse: reverse,
            body
        )
    }

    /// Returns copies of the first `limit` rows with lower ≤ key < upper.
    package func rows(
        from lower: [UInt8] = [],
        to upper: [UInt8] = [],
        in family: ColumnFamily,
        reverse: Bool = false,
        limit: Int = .max
    ) throws(StoreError) -> [(key: [UInt8], value: [UInt8])] {
        var rows: [(key: [UInt8], value: [UInt8])] = []
        guard limit > 0 else { return rows }
        try scan(from: lower, to: upper, in: family, reverse: reverse) { key, value in
            rows.append((Array(key), Array(value)))
            return rows.count < limit
        }
        return rows
    }
}
