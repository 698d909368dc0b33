import Primitives
import Synchronization

/// An in-memory implementation of `KeyValueStore` for tests and the simulator.
///
/// `crash` discards what a real disk may lose: the batches since the last sync or, without a
/// write-ahead log, everything since the last flush. The other faults are in
/// `MemoryKeyValueStore+Faults.swift`.
package final class MemoryKeyValueStore: KeyValueStore, Sendable {
    /// The point at which writes become durable.
    package enum Durability: Sendable {
        /// The store has a write-ahead log.
        case synced
        /// The store has no write-ahead log, like the state store. On average, one in
        /// `spontaneousFlushOneIn` batches is followed by an automatic flush, and 0 disables this.
        case noWAL(spontaneousFlushOneIn: UInt64 = 0, seed: UInt64 = 0)
    }

    /// Counters of the operations performed.
    package struct Statistics: Sendable, Equatable {
        package var batches = 0
        package var syncs = 0
        package var flushes = 0
    }

    private let durability: Durability
    private let names: [UInt32: String]
    private let contents: Mutex<MemoryContents>
    /// Whether any fault is injected. It lets views skip the lock on reads otherwise.
    private let hasOutage = Atomic(false)

    package init(families: [ColumnFamily], durability: Durability = .synced) {
        let known = Set(families).union([.default])
        self.durability = durability
        names = Dictionary(uniqueKeysWithValues: known.map { ($0.id, $0.name) })
        var seed: UInt64 = 0
        if case .noWAL(_, let given) = durability { seed = given }
        contents = Mutex(MemoryContents(live: MemoryState(families: names.keys), seed: seed))
    }

    private init(families: [UInt32: String], durability: Durability, state: MemoryState) {
        self.durability = durability
        names = families
        contents = Mutex(MemoryContents(live: state, seed: 0))
    }

    package var statistics: Statistics { withContents { $0.statistics } }
    /// The maximum number of batches that a crash would lose, in a store with a write-ahead log.
    package var unsyncedBatches: Int { withContents { $0.disk.unsyncedCount } }
    /// The total size of the current keys and values, in bytes.
    package var byteSize: Int { withContents { $0.live }.byteSize }
    var emptyState: MemoryState { MemoryState(families: names.keys) }

    /// Opens a checkpoint created by `checkpoint(to:)` as a separate store.
    package func openCheckpoint(_ path: String) throws(StoreError) -> MemoryKeyValueStore {
        guard let state = withContents({ $0.checkpoints[path] }) else {
            throw StoreError(.notFound, "no checkpoint at \(path)")
        }
        return MemoryKeyValueStore(families: names, durability: durability, state: state)
    }

    /// Reopens the store. After `close` it contains all writes, and otherwise it behaves as after a
    /// crash.
    package func reopen() { crash() }

    // MARK: KeyValueReader

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try view().get(key, in: family)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        try view().multiGet(keys, in: family)
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try view().scan(from: lower, to: upper, in: family, reverse: reverse, body)
    }

    // MARK: KeyValueStore

    package func view() -> MemoryView {
        MemoryView(store: self, state: withContents { $0.isClosed ? nil : $0.live })
    }

    package func write(_ batch: WriteBatch, sync: Bool) throws(StoreError) {
        try withOpenContents { contents throws(StoreError) in
            try contents.live.checkFamilies(of: batch)
            let hasLog = if case .synced = self.durability { true } else { false }
            if let outage = contents.outage(of: .writes) {
                if hasLog, outage.isFirst { contents.disk.append(batch, to: contents.live) }
                throw outage.error
            }
            if hasLog { contents.disk.append(batch, to: contents.live) }
            contents.live.apply(batch)
            contents.statistics.batches += 1
            switch self.durability {
            case .synced:
                guard sync else { return }
                contents.disk.sync()
                contents.statistics.syncs += 1
            case .noWAL(let oneIn, _):
                if oneIn > 0, contents.generator.next() % oneIn == 0 { contents.flush() }
            }
        }
    }

    package func flush(wait: Bool) throws(StoreError) {
        try withOpenContents { contents throws(StoreError) in
            if let outage = contents.outage(of: .writes) { throw outage.error }
            contents.flush()
        }
    }

    package func compactRange(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        bottommost: Bool
    ) throws(StoreError) {
        do throws(StoreError) {
            // A compaction reads the rows that it rewrites.
            try view().scan(from: lower, to: upper, in: family, reverse: false) { _, _ in true }
        } catch {
            if error.code == .corruption { fail(.writes, with: error) }
            throw error
        }
    }

    package func checkpoint(to path: String) throws(StoreError) {
        try withOpenContents { contents throws(StoreError) in
            if let outage = contents.outage(of: .writes) { throw outage.error }
            guard contents.checkpoints[path] == nil else {
                throw StoreError(.invalid, "\(path) exists")
            }
            contents.checkpoints[path] = contents.live
        }
    }

    package func writeTable(
        at path: String,
        in family: ColumnFamily,
        next: () throws(StoreError) -> (key: [UInt8], value: [UInt8])?
    ) throws(StoreError) {
        _ = try withOpenContents { contents throws(StoreError) in try contents.live[family] }
        var rows = SortedRows()
        var last: [UInt8]?
        while let row = try next() {
            if let last, !KeyOrder.precedes(last, row.key) {
                throw StoreError(.invalid, "the keys of a table file must be in ascending order")
            }
            last = row.key
            row.key.withUnsafeBytes { rows.put($0, row.value) }
        }
        guard last != nil else {
            throw StoreError(.invalid, "a table file must contain at least one row")
        }
        try withOpenContents { contents throws(StoreError) in
            if let outage = contents.outage(of: .writes) { throw outage.error }
            contents.tables[path] = rows
        }
    }

    package func ingest(_ files: [String], in family: ColumnFamily) throws(StoreError) {
        try withOpenContents { contents throws(StoreError) in
            if let outage = contents.outage(of: .writes) { throw outage.error }
            var tables: [SortedRows] = []
            for file in files {
                guard let table = contents.tables[file] else {
                    throw StoreError(.notFound, "no table at \(file)")
                }
                tables.append(table)
            }
            try contents.live.change(family) { rows in tables.forEach { rows.merge($0) } }
            // Ingesting a table file makes it and all earlier writes durable.
            contents.flush()
        }
    }

    package func verifyChecksums() throws(StoreError) { try view().verifyChecksums() }

    package func close() throws(StoreError) {
        try withContents { contents throws(StoreError) in
            guard !contents.isClosed else { return }
            contents.isClosed = true
            if let outage = contents.outage(of: .writes) { throw outage.error }
            contents.flush()
        }
    }

    // MARK: helpers

    /// Throws the injected read error, if there is one.
    func checkRead() throws(StoreError) {
        guard hasOutage.load(ordering: .relaxed) else { return }
        if let outage = withContents({ $0.outage(of: .reads) }) { throw outage.error }
    }

    func withOpenContents<Result: Sendable>(
        _ body: (inout MemoryContents) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        try withContents { contents throws(StoreError) in
            guard !contents.isClosed else { throw StoreError(.closed, "the store is closed") }
            return try body(&contents)
        }
    }

    func withContents<Result: Sendable, Failure: Error>(
        _ body: (inout MemoryContents) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try contents.withLock { contents throws(Failure) in
            defer { hasOutage.store(!contents.outages.isEmpty, ordering: .relaxed) }
            return try body(&contents)
        }
    }
}
