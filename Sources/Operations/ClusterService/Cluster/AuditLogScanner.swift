import AuditLog
import BackupFormat
import ClusterReports
import Encryption
import Homeserver
import MessageLog
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// An incremental verifier of this node's audit log. It rebuilds the Merkle tree from the entries in
/// the Raft snapshot and the Raft log, and compares the state store with it. It then follows new
/// entries.
struct AuditLogScanner {
    private static let stepBytes = 4 << 20
    /// The maximum lag, in log entries, of a node that can still be compared with this one.
    private static let retainedTrees = 4_096

    private var space: RowSpace?
    private(set) var index = LogIndex.zero
    private var tree = MerkleTree()
    /// The tree after each of the most recent log entries, up to `index`.
    private var trees: [MerkleTree] = []
    private var checkpoint: String?
    private var firstDifferingEntry: UInt64?
    /// The Raft snapshot that is being read.
    private var loading: (index: LogIndex, nextChunk: Int)?

    /// Verifies the next batch of entries. Returns a report, or nil if the scan has not reached the
    /// end.
    mutating func step(
        _ node: RocksNode,
        since start: AuditDigestReport.Start
    ) throws -> AuditDigestReport? {
        let view = node.view()
        // Start again if the replica has been replaced.
        if space != view.spaces[.audit] { self = AuditLogScanner() }
        space = view.spaces[.audit]
        let rows = view.reader(.audit)
        let end = try rows.applied?.index ?? .zero
        if index < end {
            var settings = MessageLogSettings()
            settings.recoveryEntries = 1
            let logView = node.logView()
            let log = try MessageLog.recover(
                .audit,
                from: logView,
                watermark: nil,
                settings: settings
            ).log
            guard end <= log.lastIndex else { return nil }
            if index < log.base.index {
                try verifySnapshot(in: RaftSnapshotStore(logView), upTo: end, against: rows)
            }
            if log.base.index <= index, index < end {
                for entry in try log.entries(index.next..<end.next, maxBytes: Self.stepBytes) {
                    try verify(entry.facts, against: rows)
                }
            }
            trees.removeFirst(max(0, trees.count - Self.retainedTrees))
        }
        guard index == end else { return nil }
        var isEndConsistent =
            try rows.auditTree() == tree && rows.auditCheckpoint()?.note == checkpoint
            && rows.isAuditExpiryRecorded()
        try rows.scan(rows.keys.auditEntries, from: rows.keys.auditEntry(tree.size)) { _, _ in
            isEndConsistent = false
            return false
        }
        if !isEndConsistent, firstDifferingEntry == nil { firstDifferingEntry = tree.size + 1 }
        return AuditDigestReport(
            index: index,
            root: tree.root,
            firstMismatch: firstDifferingEntry ?? 0,
            start: start
        )
    }

    /// Verifies the next chunks of the Raft snapshot, unless it is newer than the rows.
    private mutating func verifySnapshot(
        in store: RaftSnapshotStore,
        upTo end: LogIndex,
        against rows: StateReader
    ) throws {
        guard let snapshot = try store.current(.audit), snapshot.index <= end else { return }
        if loading?.index != snapshot.index {
            (index, tree, trees) = (.zero, MerkleTree(), [])
            checkpoint = nil
            loading = nil
        }
        var byteCount = 0
        for number in snapshot.chunks.indices.dropFirst(loading?.nextChunk ?? 0) {
            guard byteCount < Self.stepBytes else { return }
            let chunk = try store.chunk(number, of: snapshot)
            var grown = tree
            try snapshotRows(in: chunk) { table, _, value in
                if table == .auditEntry {
                    try append(MerkleTree.hash(ofRow: Array(value)), to: &grown, against: rows)
                } else if table == .auditCheckpoint {
                    checkpoint = String(decoding: value, as: UTF8.self)
                }
            }
            tree = grown
            loading = (snapshot.index, number + 1)
            byteCount += chunk.count
        }
        (index, trees) = (snapshot.index, [tree])
        loading = nil
    }

    private mutating func append(
        _ hash: Digest,
        to grown: inout MerkleTree,
        against rows: StateReader
    ) throws {
        if firstDifferingEntry == nil, try rows.auditHash(at: grown.size) != hash {
            firstDifferingEntry = grown.size + 1
        }
        grown.append(hash)
    }

    private mutating func verify(_ facts: [Fact], against rows: StateReader) throws {
        var grown = tree
        for case .auditEntryAdded(let added) in facts {
            try append(MerkleTree.hash(ofLeaf: added.leaf[...]), to: &grown, against: rows)
        }
        for case .checkpointSigned(let signed) in facts { checkpoint = signed.note }
        (tree, index) = (grown, index.next)
        trees.append(grown)
    }

    /// Returns the root hash at a log index, or nil if that index has not been scanned or is no
    /// longer retained.
    func root(at other: LogIndex) -> Digest? {
        guard other <= index, index.raw - other.raw < trees.count else { return nil }
        return trees[trees.count - 1 - Int(index.raw - other.raw)].root
    }
}
