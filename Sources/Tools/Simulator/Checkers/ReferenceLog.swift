import Encryption
import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// The committed log of one partition, which is never truncated, and the rows that result from it.
///
/// It applies one entry at a time and uses no Raft snapshot. Every replica and every Raft snapshot
/// must have the same rows at the same index.
struct ReferenceLog {
    private(set) var entries: [ApplyInput] = []
    /// The index of the last entry that requested a Raft snapshot, or zero.
    private(set) var lastSnapshotDue = LogIndex.zero
    private let space: RowSpace
    private let store = SimulatedStore(families: [.state], isStateStore: true)
    /// Nil for the partitions that have no Raft snapshots.
    private var projector: Projector?
    /// The digest of the rows after each entry.
    private var digests: [UInt64] = []
    /// The digests of the Raft snapshots that a committed entry has sealed.
    private var sealed: [LogIndex: Digest] = [:]
    /// The chunks of the last Raft snapshot whose rows were compared. All replicas store the same.
    private var verified: (index: LogIndex, chunks: [[UInt8]])?

    init(_ partition: PartitionID, isData: Bool) {
        space = RowSpace(partition, .first)
        if isData { projector = Projector(space: space, store: store) }
    }

    var lastIndex: LogIndex { LogIndex(UInt64(entries.count)) }
    var snapshotCount: Int { sealed.count }

    mutating func append(_ entry: ApplyInput) throws {
        entries.append(entry)
        for fact in entry.facts {
            if case .snapshotDue = fact { lastSnapshotDue = entry.index }
            if case .snapshotSealed(let seal) = fact { sealed[seal.index] = seal.digest }
        }
        try projector?.apply(entry)
        guard let (batch, _) = projector?.takeBatch() else { return }
        try store.write(batch, sync: false)
        projector?.written()
        digests.append(store.digest(of: space.partition))
    }

    /// Checks the digest of a replica's rows.
    func check(rows digest: UInt64, at index: LogIndex, on node: NodeID) throws(Violation) {
        guard projector != nil, index > .zero, digests[Int(index.raw) - 1] != digest else { return }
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
        var loader = RaftSnapshotLoader(into: space)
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
        try check(rows: digest, at: snapshot.index, on: node)
        verified = (snapshot.index, chunks)
    }
}
