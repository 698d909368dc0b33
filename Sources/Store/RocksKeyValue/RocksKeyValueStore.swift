import CRocksDB
package import KeyValue

/// The on-disk `KeyValueStore`: RocksDB with every file encrypted
/// (`Specs/Formats/EncryptedFile.md`).
///
/// A node has three: the log database, with a write-ahead log and synced batches, and the state
/// store and the search index, without one. Calls block on disk I/O and may be made from any thread.
package final class RocksKeyValueStore: KeyValueStore, Sendable {
    private let database: RocksDatabase
    package var databasePointer: OpaquePointer { database.pointer }
    package let path: String
    /// The reads and writes since the store was opened.
    package var counters: StoreCounters { database.counters }

    /// Opens the store, and creates its directory (but not the parents) if necessary. Files that
    /// were torn before they held any data are moved to the subdirectory `quarantine/`.
    ///
    /// - Throws: `.wrongKey`, `.unknownEpoch` or `.plaintext` if the files cannot be read with
    ///   these keys, in which case the directory is unchanged. `.busy` if another process has the
    ///   database open.
    package init(_ options: RocksOptions) throws(StoreError) {
        path = options.path
        database = try RocksDatabase(options)
    }

    /// Returns freed memory to the operating system. Call this after startup and then
    /// periodically. Otherwise the allocator keeps the memory of every burst of work, such as a
    /// snapshot or the reconnects after a failover.
    package static func returnFreeMemory() { wdb_return_free_memory() }

    // MARK: KeyValueReader

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try database.get(key, in: family, at: nil)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        try database.multiGet(keys, in: family, at: nil)
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try database.scan(from: lower, to: upper, in: family, reverse: reverse, at: nil, body)
    }

    // MARK: KeyValueStore

    package func view() -> RocksView { RocksView(of: database) }

    package func sequenceNumbers() -> (latest: UInt64, oldestView: UInt64) {
        var (latest, oldest) = (UInt64(0), UInt64(0))
        wdb_sequence_numbers(database.pointer, &latest, &oldest)
        return (latest, oldest)
    }

    package func write(_ batch: WriteBatch, sync: Bool) throws(StoreError) {
        try check(wdb_write(database.pointer, batch.rep, batch.rep.count, sync))
        counters.countWrite(bytes: batch.rep.count)
    }

    package func flush(wait: Bool) throws(StoreError) {
        try check(wdb_flush(database.pointer, wait))
    }

    package func compactRange(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        bottommost: Bool
    ) throws(StoreError) {
        try check(
            wdb_compact_range(
                database.pointer,
                family.id,
                lower,
                lower.count,
                upper,
                upper.count,
                bottommost
            )
        )
    }

    package func checkpoint(to path: String) throws(StoreError) {
        try check(wdb_checkpoint(database.pointer, path))
    }

    package func writeTable(
        at path: String,
        in family: ColumnFamily,
        next: () throws(StoreError) -> (key: [UInt8], value: [UInt8])?
    ) throws(StoreError) {
        var opened: OpaquePointer?
        try check(wdb_table_new(database.pointer, family.id, path, &opened))
        guard let table = opened else {
            throw StoreError(.ioError, "cannot create a table file writer")
        }
        do throws(StoreError) {
            while let (key, value) = try next() {
                try check(wdb_table_put(table, key, key.count, value, value.count))
            }
        } catch {
            // Report the first error and discard this one.
            wdb_free(wdb_table_finish(table, false).message)
            throw error
        }
        try check(wdb_table_finish(table, true))
    }

    package func ingest(_ files: [String], in family: ColumnFamily) throws(StoreError) {
        let paths = files.map { Array($0.utf8CString) }
        let result = RocksDatabase.withPointers(to: paths) { pointers in
            let optional = pointers.map { Optional($0) }
            return wdb_ingest(database.pointer, family.id, optional, optional.count)
        }
        try check(result)
    }

    package func verifyChecksums() throws(StoreError) {
        try check(wdb_verify_checksums(database.pointer))
    }

    package func close() throws(StoreError) { try close(flushing: true) }

    /// Closes the store. Without `flushing`, the directory is left as after a process crash, so a
    /// store without a write-ahead log loses everything since its last flush.
    package func close(flushing: Bool) throws(StoreError) {
        try database.close(flushing: flushing)
    }

    // MARK: beyond the seam

    /// Flushes the store, then rewrites every table file that does not use the current epoch of the
    /// key ring.
    ///
    /// The MANIFEST and related files are rewritten at the next open. `bytesByEpoch` reports what
    /// remains.
    package func rewriteOldEpochs() throws(StoreError) {
        try check(wdb_rewrite_old_epochs(database.pointer))
    }
}
