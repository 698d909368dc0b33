import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections
import Raft

/// The log and the rows of production, over stores that lose what a disk may lose. Rows are flushed
/// now and then only, so that a start finds older ones, with the members of that time.
struct LogStorage: SimulatedStorage {
    typealias Log = ReplicaLog

    struct Write {
        var rows: WriteBatch
        var tail: LogTail
        var mark: MarkEntry
        var stored: (hardState: HardState, last: LogIndex)
    }

    private static let partition = PartitionID(1)

    private let log = MemoryKeyValueStore(families: LogFamilies.all)
    private let rows = MemoryKeyValueStore(families: [.state], durability: .noWAL())
    private var folder: RowFolder
    private(set) var stored: (hardState: HardState, last: LogIndex)
    /// As the node's would be: one write behind the log.
    private var mark: MarkEntry
    private var nextMark: MarkEntry

    init(_ id: ReplicaID, founders: [ReplicaID], showsWritesEarly isEarly: Bool) throws {
        var begun = try MessageLog.recover(Self.partition, from: log, mark: nil).log
        if founders.contains(id) {
            var founding = Founding(ClusterID(high: 1, low: 2), clock: HybridTimestamp(1))
            try founding.begin(&begun, as: id, voters: founders)
            try log.write(founding.rows, sync: true)
        } else {
            var batch = WriteBatch()
            begun.setHardState(term: .zero, vote: .none, replica: id, into: &batch)
            try log.write(batch, sync: true)
        }
        folder = RowFolder(space: .first(of: Self.partition), store: rows)
        mark = begun.markEntry
        nextMark = mark
        stored = (HardState(term: begun.hardState.term), begun.lastIndex)
    }

    var applied: LogIndex { folder.applied?.index ?? .zero }

    static func command(_ number: UInt64, bytes: Int) -> [UInt8] {
        let alias = RoomAlias(trusted: String(repeating: "a", count: bytes))
        return EntryEnvelope.encode(
            retention: .kept,
            // Later commands have later clocks, whoever leads.
            clock: HybridTimestamp(milliseconds: number),
            body: EntryBody.encode([.aliasRemoved(AliasRemoved(alias: alias))])
        )
    }

    mutating func start(_ settings: RaftSettings) throws -> RaftNode<Log> {
        let reader = StateReader(.first(of: Self.partition), rows)
        let found = try MessageLog.recover(
            Self.partition,
            from: log,
            mark: mark,
            applied: reader.applied?.index ?? .zero
        )
        guard found.verdict == .clean else {
            throw Violation(description: "\(settings.id) starts with \(found.verdict)")
        }
        let (node, applied) = try ReplicaLog.start(found.log, rows: reader, settings)
        folder = RowFolder(space: .first(of: Self.partition), store: rows, applied: applied)
        return node
    }

    func begin(_ task: AppendTask, in node: inout RaftNode<Log>) throws -> Write {
        var batch = WriteBatch()
        try node.reader.write(task, replica: node.id, into: &batch)
        let log = node.reader.log
        return Write(
            rows: batch,
            tail: log.tail,
            mark: log.markEntry,
            stored: (
                HardState(term: log.hardState.term, vote: log.hardState.vote), log.lastIndex
            )
        )
    }

    mutating func finish(_ write: Write, syncs: Bool, in node: inout RaftNode<Log>) throws {
        if !write.rows.isEmpty { try log.write(write.rows, sync: syncs) }
        node.reader.log.markDurable(write.tail)
        stored = write.stored
        (mark, nextMark) = (nextMark, write.mark)
    }

    mutating func apply(_ entry: Entry, in node: inout RaftNode<Log>) throws -> Bool {
        let record = try LogEntry(entry, after: folder.applied?.clock ?? .zero)
        guard try node.reader.log.record(at: entry.index).entry == record else {
            throw Violation(description: "\(node.id) folds another record than it stored")
        }
        let group = try folder.fold(FoldInput(record))
        if let group {
            node.adopt(group.members)
            node.reader.configuration = group.members
        }
        try rows.write(folder.takeBatch().0, sync: false)
        folder.written()
        return group != nil && entry.index > LogIndex(1)
    }

    mutating func flush() throws { try rows.flush(wait: true) }

    mutating func crash() {
        log.crash()
        rows.crash()
    }

    /// The chain value: over all that was ever stored up to there, clocks included.
    func proof(of index: LogIndex, in node: RaftNode<Log>) throws -> [UInt8] {
        try node.reader.log.chain(at: index).bytes
    }

    // There are no snapshots yet: logs are whole, and newcomers follow from the first record.
    mutating func install(_ snapshot: SnapshotMetadata) {}
    mutating func compact(leaving rest: UInt64, in node: inout RaftNode<Log>) {}
}
