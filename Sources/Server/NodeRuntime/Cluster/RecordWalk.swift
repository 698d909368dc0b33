import AuditLog
import Backups
import Encryption
import Homeserver
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections

/// Reads this node's record from its first line on, a piece at a time, and then follows it. It makes the tree anew from
/// the log, and holds the rows against that: no stored hash is believed.
struct RecordWalk {
    private static let stepBytes = 4 << 20
    /// Other nodes are compared with that are behind by up to so many records.
    private static let treesKept = 4_096

    private var space: RowSpace?
    private(set) var index = LogIndex.zero
    private var tree = MerkleTree()
    /// As it was behind each of the last records, up to `index`.
    private var trees: [MerkleTree] = []
    private var checkpoint: String?
    private var firstDifferingLine: UInt64?

    /// Nil before it has reached the end.
    mutating func step(_ node: RocksNode, since start: RecordHeld.Start) throws -> RecordHeld? {
        let view = node.view()
        // Another replica has taken the place of the one that was read.
        if space != view.spaces[.audit] { self = RecordWalk() }
        space = view.spaces[.audit]
        let rows = view.reader(.audit)
        let end = try rows.applied?.index ?? .zero
        if index < end {
            var settings = MessageLogSettings()
            settings.recoveryRecords = 1
            let log = try MessageLog.recover(
                .audit,
                from: node.logView(),
                mark: nil,
                settings: settings
            ).log
            guard end <= log.lastIndex else { return nil }
            for entry in try log.entries(index.next..<end.next, maxBytes: Self.stepBytes) {
                try take(entry.facts) { try rows[rows.keys.auditLine($0)]?.bytes }
            }
            trees.removeFirst(max(0, trees.count - Self.treesKept))
        }
        guard index == end else { return nil }
        var isEndRight = try rows.auditTree() == tree && rows.auditCheckpoint()?.note == checkpoint
        try rows.scan(rows.keys.auditLines, from: rows.keys.auditLine(tree.size)) { _, _ in
            isEndRight = false
            return false
        }
        if !isEndRight, firstDifferingLine == nil { firstDifferingLine = tree.size + 1 }
        return RecordHeld(
            index: index,
            root: tree.root,
            firstMismatch: firstDifferingLine ?? 0,
            start: start
        )
    }

    private mutating func take(_ facts: [Fact], row: (UInt64) throws -> [UInt8]?) throws {
        var grown = tree
        for case .auditLineAdded(let line) in facts {
            if firstDifferingLine == nil, try row(grown.size) != line.leaf {
                firstDifferingLine = grown.size + 1
            }
            grown.append(MerkleTree.hash(ofLeaf: line.leaf[...]))
        }
        for case .checkpointSigned(let signed) in facts { checkpoint = signed.note }
        (tree, index) = (grown, index.next)
        trees.append(grown)
    }

    /// Nil where that is not read yet, or forgotten.
    func root(at other: LogIndex) -> Digest? {
        guard other <= index, index.raw - other.raw < trees.count else { return nil }
        return trees[trees.count - 1 - Int(index.raw - other.raw)].root
    }
}
