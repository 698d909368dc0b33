import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections
import Raft

/// Simulated storage that uses the production log and state store over stores that lose unsynced
/// data. Rows are flushed only occasionally, so a restart can find a stale membership.
struct LogStorage: SimulatedStorage {
    typealias Log = ReplicaLog

    struct Write {
        var rows: WriteBatch
        var tail: LogTail
        var watermark: WatermarkEntry
        var stored: (hardState: HardState, last: LogIndex)
    }

    private static let partition = PartitionID(1)

    private let log = MemoryKeyValueStore(families: LogFamilies.all)
    private let rows = MemoryKeyValueStore(families: [.state], durability: .noWAL())
    private var projector: Projector
    private(set) var stored: (hardState: HardState, last: LogIndex)
    /// The durability watermark, which lags the log by one write as it does on a real node.
    private var watermark: WatermarkEntry
    private var nextWatermark: WatermarkEntry

    init(_ id: ReplicaID, founders: [ReplicaID], showsWritesEarly isEarly: Bool) throws {
        var begun = try MessageLog.recover(Self.partition, from: log, watermark: nil).log
        if founders.contains(id) {
            var bootstrap = Bootstrap(ClusterID(high: 1, low: 2), clock: HybridTimestamp(1))
            try bootstrap.begin(&begun, as: id, voters: founders)
            try log.write(bootstrap.rows, sync: true)
        } else {
            var batch = WriteBatch()
            begun.setHardState(term: .zero, vote: .none, replica: id, into: &batch)
            try log.write(batch, sync: true)
        }
        projector = Projector(space: .first(of: Self.partition), store: rows)
        watermark = begun.watermarkEntry
        nextWatermark = watermark
        stored = (HardState(term: begun.hardState.term), begun.lastIndex)
    }

    var applied: LogIndex { projector.applied?.index ?? .zero }

    static func command(_ number: UInt64, bytes: Int) -> [UInt8] {
        let alias = RoomAlias(trusted: String(repeating: "a", count: bytes))
        return EntryEnvelope.encode(
            // Later commands have later timestamps, whichever replica is the leader.
            clock: HybridTimestamp(milliseconds: number),
            body: EntryBody.encode([.aliasRemoved(AliasRemoved(alias: alias))])
        )
    }

    mutating func start(_ settings: RaftSettings) throws -> RaftNode<Log> {
        let reader = StateReader(.first(of: Self.partition), rows)
        let found = try MessageLog.recover(
            Self.partition,
            from: log,
            watermark: watermark,
            applied: reader.applied?.index ?? .zero
        )
        guard found.checkResult == .clean else {
            throw Violation(description: "\(settings.id) starts with \(found.checkResult)")
        }
        let (node, applied) = try ReplicaLog.start(found.log, rows: reader, settings)
        projector = Projector(space: .first(of: Self.partition), store: rows, applied: applied)
        return node
    }

    func begin(_ task: AppendTask, in node: inout RaftNode<Log>) throws -> Write {
        var batch = WriteBatch()
        try node.reader.write(task, replica: node.id, into: &batch)
        let log = node.reader.log
        return Write(
            rows: batch,
            tail: log.tail,
            watermark: log.watermarkEntry,
            stored: (
                HardState(term: log.hardState.term, vote: log.hardState.vote), log.lastIndex
            )
        )
    }

    mutating func finish(_ write: Write, syncs: Bool, in node: inout RaftNode<Log>) throws {
        if !write.rows.isEmpty { try log.write(write.rows, sync: syncs) }
        node.reader.log.markDurable(write.tail)
        stored = write.stored
        (watermark, nextWatermark) = (nextWatermark, write.watermark)
    }

    mutating func apply(_ entry: Entry, in node: inout RaftNode<Log>) throws -> Bool {
        let record = try LogEntry(entry, after: projector.applied?.clock ?? .zero)
        guard try node.reader.log.record(at: entry.index).entry == record else {
            throw Violation(description: "\(node.id) applies a record that it did not store")
        }
        let group = try projector.apply(ApplyInput(record))
        if let group {
            node.adopt(group.members)
            node.reader.configuration = group.members
        }
        try rows.write(projector.takeBatch().0, sync: false)
        projector.written()
        return group != nil && entry.index > LogIndex(1)
    }

    mutating func flush() throws { try rows.flush(wait: true) }

    mutating func crash() {
        log.crash()
        rows.crash()
    }

    /// Returns the hash chain value, which covers all entries up to the index, including their
    /// timestamps.
    func proof(of index: LogIndex, in node: RaftNode<Log>) throws -> [UInt8] {
        try node.reader.log.chain(at: index).bytes
    }

    // The production log has no snapshots yet: logs are complete, and new replicas start from the
    // first entry.
    mutating func install(_ snapshot: SnapshotMetadata) {}
    mutating func compact(leaving rest: UInt64, in node: inout RaftNode<Log>) {}
}
