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

/// An incremental verifier of this node's audit log. It rebuilds the Merkle tree from the Raft log,
/// starting at the first entry, and compares the state store with it, so no stored hash is trusted.
/// It then follows new entries.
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
            let log = try MessageLog.recover(
                .audit,
                from: node.logView(),
                watermark: nil,
                settings: settings
            ).log
            guard end <= log.lastIndex else { return nil }
            for entry in try log.entries(index.next..<end.next, maxBytes: Self.stepBytes) {
                try verify(entry.facts) { try rows[rows.keys.auditEntry($0)]?.bytes }
            }
            trees.removeFirst(max(0, trees.count - Self.retainedTrees))
        }
        guard index == end else { return nil }
        var isEndConsistent =
            try rows.auditTree() == tree && rows.auditCheckpoint()?.note == checkpoint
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

    private mutating func verify(_ facts: [Fact], row: (UInt64) throws -> [UInt8]?) throws {
        var grown = tree
        for case .auditEntryAdded(let added) in facts {
            if firstDifferingEntry == nil, try row(grown.size) != added.leaf {
                firstDifferingEntry = grown.size + 1
            }
            grown.append(MerkleTree.hash(ofLeaf: added.leaf[...]))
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
