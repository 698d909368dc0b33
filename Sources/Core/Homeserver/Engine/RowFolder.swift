package import KeyValue
package import Keyspace
import MatrixModel
package import Primitives
package import Projections

/// Folds the facts of one partition into rows (architecture 2.1, 2.2). The same facts give the same
/// rows on every replica: each kind says in its own file what it does to them (`FactPayload.fold`).
package struct RowFolder: Sendable {
    package let keys: StateKeys
    /// Rows that are not in the store yet.
    package internal(set) var batch = RowBatch()
    package private(set) var changes: [Change] = []
    package private(set) var applied: AppliedRow?
    /// Whether anything was folded since the last batch was taken.
    private var hasFolded = false

    // What folds read again and again.
    var rooms: [RoomID: RoomRow] = [:]
    var heads: [UInt64: RoomHeadRow] = [:]
    var dirtyHeads: [UInt64] = []
    /// Nil: not read yet.
    var outboxFloor: UInt64?

    var tallies = DeviceTallies()

    /// Commands whose answers are among the rows that are not in the store yet.
    var answered: [CommandID] = []

    /// Threads whose receipts are not in the store yet, by what their reader's keys begin with.
    var threadsAhead: [RowPrefix<ReceiptRow>: Set<ByteString>] = [:]
    /// For how many threads readers have receipts, as far as that was counted.
    var threadCounts: [RowPrefix<ReceiptRow>: Int] = [:]

    let store: any KeyValueReader

    /// - Parameter applied: Where the rows in the store are: an entry without a clock of its own
    ///   takes the one before, whether or not the process that folded that one still runs.
    package init(space: RowSpace, store: any KeyValueReader, applied: AppliedRow? = nil) {
        self.store = store
        self.applied = applied
        keys = StateKeys(space)
    }

    package var partition: PartitionID { keys.space.partition }

    package func group() throws -> GroupRow? { try self[keys.group] }

    /// Who holds the partition from the entry on that is folded next.
    package mutating func put(_ group: GroupRow) { put(keys.group, group) }

    /// Folds one entry. `facts` is empty for blank records, which use up their index.
    package mutating func fold(
        _ facts: [Fact],
        at index: LogIndex,
        term: Term,
        clock: HybridTimestamp
    ) throws {
        var place = FactPlace(index: index, ordinal: 0)
        for fact in facts {
            switch fact {
            // What most entries hold goes without the existential.
            case .eventAppended(let event):
                try event.fold(into: &self, at: place)
                place.ordinal += 1
            case .commandAnswered(let answer): try answer.fold(into: &self, at: place)
            case .receiptsSet(let set): try set.fold(into: &self, at: place)
            default: try fact.payload.fold(into: &self, at: place)
            }
        }
        if index.raw.isMultiple(of: 32) { try sweepCommandResults(at: index, clock: clock) }
        applied = AppliedRow(index: index, term: term, clock: clock)
        hasFolded = true
    }

    /// Hands over the batch with everything folded since the last call, with the applied position
    /// in it, and what changed.
    package mutating func takeBatch() -> (WriteBatch, [Change]) {
        putHeads()
        putTallies()
        if let applied, hasFolded { putUnread(keys.applied, applied) }
        hasFolded = false
        defer {
            changes = []
            if heads.count > 4_096 { heads.removeAll() }
            if rooms.count > 16_384 { rooms.removeAll() }
            if threadCounts.count > 4_096 { threadCounts.removeAll() }
        }
        return (batch.take(), changes)
    }

    /// The batches taken so far are in the store.
    package mutating func written() {
        batch.written()
        answered.removeAll(keepingCapacity: true)
        threadsAhead.removeAll(keepingCapacity: true)
    }

    // MARK: What folds do

    /// A row as the facts so far left it.
    subscript<Value: RowValue>(key: RowKey<Value>) -> Value? {
        get throws {
            if let found = batch.find(key.bytes) { return try found.map { try Value($0) } }
            return try store.get(key.bytes, in: .state).map { try Value($0) }
        }
    }

    mutating func put<Value: RowValue>(_ key: RowKey<Value>, _ row: Value) {
        batch.put(key.bytes, row.encoded)
    }

    /// A row that no fold reads back before it is written.
    mutating func putUnread<Value: RowValue>(_ key: RowKey<Value>, _ row: Value) {
        batch.putUnread(key.bytes, row.encoded)
    }

    /// Changes a row where there is one.
    mutating func change<Value: RowValue>(
        _ key: RowKey<Value>,
        _ body: (inout Value) -> Void
    ) throws {
        guard var row = try self[key] else { return }
        body(&row)
        put(key, row)
    }

    mutating func delete<Value: RowValue>(_ key: RowKey<Value>) { batch.delete(key.bytes) }

    /// Rows with `lower ≤ key < upper`, which no fold reads back before they are gone.
    mutating func deleteUnread<Value: RowValue>(from lower: RowKey<Value>, to upper: RowKey<Value>)
    {
        batch.deleteUnread(from: lower.bytes, to: upper.bytes)
    }

    /// All rows under a prefix.
    mutating func deleteUnread<Value: RowValue>(_ prefix: RowPrefix<Value>) {
        batch.deleteUnread(from: prefix.bytes, to: prefix.end)
    }

    mutating func note(_ change: Change) { changes.append(change) }
}
