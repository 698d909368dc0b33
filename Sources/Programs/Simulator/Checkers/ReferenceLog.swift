import Encryption
import Homeserver
import KeyValue
import MessageLog
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// The committed log of one partition, which is never truncated, and the rows that result from it.
///
/// It applies one entry at a time and uses no Raft snapshot. Every replica and every Raft snapshot
/// must have the same rows as the reference with its layout at the same index.
struct ReferenceLog {
    /// The rows in one layout.
    private struct Rows {
        let store: SimulatedStore
        var projector: Projector
        /// The digest of the rows after each entry.
        var digests: [UInt64] = []
    }

    private(set) var entries: [ApplyInput] = []
    /// The index of the last entry that requested a Raft snapshot, or zero.
    private(set) var lastSnapshotDue = LogIndex.zero
    private let space: RowSpace
    private var rows: [Rows] = []
    /// The digests of the Raft snapshots that a committed entry has sealed.
    private var sealed: [LogIndex: Digest] = [:]
    /// The chunks of the last Raft snapshot whose rows were compared. All replicas store the same.
    private var verified: (index: LogIndex, chunks: [[UInt8]])?

    /// - Parameter layouts: The layouts of the nodes, or none for a partition without Raft snapshots.
    init(_ partition: PartitionID, layouts: [RowLayout]) {
        space = RowSpace(partition, .first)
        for layout in layouts {
            let store = SimulatedStore(families: [.state], isStateStore: true)
            let projector = Projector(space: space, store: store, layout: layout)
            rows.append(Rows(store: store, projector: projector))
        }
    }

    var lastIndex: LogIndex { LogIndex(UInt64(entries.count)) }
    var snapshotCount: Int { sealed.count }

    mutating func append(_ entry: ApplyInput) throws {
        entries.append(entry)
        for fact in entry.facts {
            if case .snapshotDue = fact { lastSnapshotDue = entry.index }
            if case .snapshotSealed(let seal) = fact { sealed[seal.index] = seal.digest }
        }
        for each in rows.indices {
            let (store, layout) = (rows[each].store, rows[each].projector.layout)
            try rows[each].projector.apply(entry)
            try store.write(rows[each].projector.takeBatch().0, sync: false)
            rows[each].projector.written()
            rows[each].digests.append(store.digest(of: space.partition, in: layout))
        }
    }

    /// Removes the entries after `end`, which were lost with a region.
    mutating func truncate(after end: LogIndex) throws {
        var shorter = ReferenceLog(space.partition, layouts: rows.map(\.projector.layout))
        for entry in entries.prefix(Int(end.raw)) { try shorter.append(entry) }
        // A survivor may have installed a Raft snapshot without the entry that sealed it.
        shorter.sealed = sealed.filter { $0.key <= end }
        self = shorter
    }

    /// Checks the digest of a replica's rows.
    func check(
        rows digest: UInt64,
        in layout: RowLayout,
        at index: LogIndex,
        on node: NodeID
    ) throws(Violation) {
        guard let known = rows.first(where: { $0.projector.layout == layout }), index > .zero,
            known.digests[Int(index.raw) - 1] != digest
        else { return }
        throw Violation(
            "a Raft snapshot and the log after it produce the same rows as the whole log",
            "the rows of \(space.partition) at \(index) differ on node \(node)"
        )
    }

    /// Checks that the current Raft snapshot on a disk is complete, is sealed and has the right
    /// rows.
    mutating func check(_ stored: DurableSnapshots, on node: NodeID) throws {
        guard let snapshot = stored.current else { return }
        let name = "the Raft snapshot of \(space.partition) at \(snapshot.index) on node \(node)"
        guard sealed[snapshot.index] == snapshot.digest else {
            throw Violation(
                "the replicas agree on every Raft snapshot",
                "no committed entry has the digest of \(name)"
            )
        }
        let chunks = snapshot.chunks.indices.map { stored.chunk($0) ?? [] }
        if let verified, verified == (snapshot.index, chunks) { return }
        var loader = try RaftSnapshotLoader(snapshot, into: space, as: snapshot.layout)
        var digest: UInt64 = 0
        func add(_ batch: WriteBatch) {
            batch.forEach { operation in
                if case .put(let key, let value, _) = operation {
                    digest &+= RowDigests.hash(key, value)
                }
            }
        }
        for (number, chunk) in chunks.enumerated() {
            guard snapshot.isChunk(number, chunk) else {
                throw Violation(
                    "every replica has a complete Raft snapshot and the log after it",
                    "\(name) lacks chunk \(number)"
                )
            }
            add(try loader.rows(of: chunk))
        }
        add(try loader.finish())
        try check(rows: digest, in: snapshot.layout, at: snapshot.index, on: node)
        verified = (snapshot.index, chunks)
    }
}
