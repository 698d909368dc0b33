package import KeyValue
import MatrixModel
package import Primitives
package import Projections

/// The projector that applies the facts of one partition to the state store.
///
/// The same facts produce the same rows on every replica. Each kind of fact defines its effect in
/// `FactPayload.apply`.
package struct Projector: Sendable {
    package let keys: StateKeys
    /// The layout of the rows that the projector writes.
    package let layout: RowLayout
    /// The rows that are not yet written to the store.
    package var batch = RowBatch()
    package private(set) var changes: [Change] = []
    package private(set) var applied: AppliedRow?
    /// The hash of the row changes of the last entry. It depends neither on batch boundaries nor on
    /// caches, so it is equal on all intact replicas that run the same release.
    package private(set) var entryHash: UInt32 = 0
    /// Whether any entry was applied since the last batch was taken.
    private var hasApplied = false

    // Caches of rows that facts read frequently.
    var rooms: [RoomID: RoomRow] = [:]
    var heads: [UInt64: RoomHeadRow] = [:]
    var dirtyHeads: [UInt64] = []
    /// The cached outbox floor, or nil if it has not been read yet.
    var outboxFloor: UInt64?

    var deviceCounts = DeviceCountsCache()

    /// The commands whose results are not yet written to the store.
    var completedCommands: [CommandID] = []

    /// The threads whose receipts are not yet written to the store, keyed by the row prefix of the
    /// user's receipts.
    var unwrittenThreads: [RowPrefix<ReceiptRow>: Set<ByteString>] = [:]
    /// The number of threads in which each user has receipts, for the users that have been counted.
    var threadCounts: [RowPrefix<ReceiptRow>: Int] = [:]

    let store: any KeyValueReader

    /// Creates a projector.
    ///
    /// - Parameter applied: The last entry that the store reflects. An entry without its own clock
    ///   inherits the clock of the previous entry, even across a restart.
    package init(
        space: RowSpace,
        store: any KeyValueReader,
        applied: AppliedRow? = nil,
        layout: RowLayout = .current
    ) {
        self.layout = layout
        self.store = store
        self.applied = applied
        keys = StateKeys(space)
    }

    package var partition: PartitionID { keys.space.partition }

    package func group() throws -> GroupRow? { try self[keys.group] }

    /// Returns whether this replica has the same rows as the other replicas before it applies
    /// `facts`.
    ///
    /// A replica of the key partition can start at a `KeyLogBegun` entry. It then lacks rows until
    /// that re-wrap is complete, and applies the entries differently.
    package func hasAllRows(before facts: [Fact]) throws -> Bool {
        guard partition == .keys else { return true }
        if case .keyLogBegun? = facts.first { return false }
        let erasure = try erasure()
        return erasure.isComplete || erasure.begunAt == .zero
    }

    /// Stores the partition's Raft group, which takes effect from the next entry to be applied.
    package mutating func put(_ group: GroupRow) { put(keys.group, group) }

    /// Applies one log entry. `facts` is empty for a blank entry, which only consumes its index.
    package mutating func apply(
        _ facts: [Fact],
        at index: LogIndex,
        term: Term,
        clock: HybridTimestamp
    ) throws {
        var position = FactPosition(index: index, ordinal: 0)
        for fact in facts {
            switch fact {
            // The most frequent facts avoid the cost of the existential.
            case .eventAppended(let event):
                try event.apply(into: &self, at: position)
                position.ordinal += 1
            case .commandCompleted(let completion): try completion.apply(into: &self, at: position)
            case .toDeviceSent(let sent):
                try sent.apply(into: &self, at: position)
                position.ordinal += sent.deliveries.count
            case .receiptsSet(let set): try set.apply(into: &self, at: position)
            default: try fact.payload.apply(into: &self, at: position)
            }
        }
        entryHash = batch.hash.take()
        if index.raw.isMultiple(of: 32) {
            // A replica of the key partition lacks the results from before the start of its log.
            batch.isHashing = false
            defer { batch.isHashing = true }
            try sweepCommandResults(at: index, clock: clock)
        }
        applied = AppliedRow(index: index, term: term, clock: clock)
        hasApplied = true
    }

    /// Whether `takeBatch` would return any writes.
    package var hasBatch: Bool { hasApplied || !batch.isEmpty }

    /// Returns the writes and change notifications accumulated since the last call. The batch
    /// includes the applied position.
    package mutating func takeBatch() -> (WriteBatch, [Change]) {
        // The cached rows were hashed when they changed.
        batch.isHashing = false
        putHeads()
        flushDeviceCounts()
        if let applied, hasApplied { putBlind(keys.applied, applied) }
        batch.isHashing = true
        hasApplied = false
        defer { changes = [] }
        #if TEST_FEATURE_LEVEL
        var rows = batch.take()
        layout.convert(&rows, from: .current)
        return (rows, changes)
        #else
        return (batch.take(), changes)
        #endif
    }

    /// Records that all batches taken so far have been written to the store.
    package mutating func written() {
        batch.written()
        completedCommands.removeAll(keepingCapacity: true)
        unwrittenThreads.removeAll(keepingCapacity: true)
        // Until now, the cache held the only readable copy of a changed head.
        if heads.count > 4_096 { heads.removeAll() }
        if rooms.count > 16_384 { rooms.removeAll() }
        if threadCounts.count > 4_096 { threadCounts.removeAll() }
    }

    // MARK: Row access for facts

    /// Reads a row, including the changes of all facts applied so far.
    subscript<Value: RowValue>(key: RowKey<Value>) -> Value? {
        get throws {
            if let found = batch.find(key.bytes) { return try found.map { try Value($0) } }
            guard let stored = try store.get(key.bytes, in: .state) else { return nil }
            assert(
                !batch.isDeletedUnread(key.bytes),
                "a fact read the row \(key.bytes), which its batch deleted blindly"
            )
            return try Value(stored)
        }
    }

    mutating func put<Value: RowValue>(_ key: RowKey<Value>, _ row: Value) {
        batch.put(key.bytes, row.encoded)
    }

    /// Writes a row without making it readable from the batch. No fact may read the row before the
    /// batch is written.
    mutating func putBlind<Value: RowValue>(_ key: RowKey<Value>, _ row: Value) {
        batch.putUnread(key.bytes, row.encoded)
    }

    /// Adds a row to the entry's hash. A cache calls this for a row that `takeBatch` writes later.
    mutating func hashDeferred<Value: RowValue>(_ key: RowKey<Value>, _ row: Value) {
        batch.hash.put(key.bytes, row.encoded)
    }

    /// Modifies a row if it exists.
    mutating func change<Value: RowValue>(
        _ key: RowKey<Value>,
        _ body: (inout Value) -> Void
    ) throws {
        guard var row = try self[key] else { return }
        body(&row)
        put(key, row)
    }

    mutating func delete<Value: RowValue>(_ key: RowKey<Value>) { batch.delete(key.bytes) }

    /// Deletes the rows with `lower ≤ key < upper`. No fact may read these rows before the batch is
    /// written.
    mutating func deleteBlind<Value: RowValue>(from lower: RowKey<Value>, to upper: RowKey<Value>) {
        batch.deleteUnread(from: lower.bytes, to: upper.bytes)
    }

    /// Deletes all rows with a prefix. No fact may read these rows before the batch is written.
    mutating func deleteBlind<Value: RowValue>(_ prefix: RowPrefix<Value>) {
        batch.deleteUnread(from: prefix.bytes, to: prefix.end)
    }

    mutating func notify(_ change: Change) { changes.append(change) }
}
