package import AuditLog
package import Primitives
package import Projections

/// The stored Merkle tree over all entries of the audit log.
package struct AuditTreeRow: Row {
    package var tree: MerkleTree
    package init(_ tree: MerkleTree) { self.tree = tree }
    package func encode(into writer: inout ByteWriter) { tree.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        tree = try MerkleTree(from: &reader)
    }
}

extension StateKeys {
    /// The key of the audit entry with this zero-based leaf index. Entry numbers that are shown to
    /// users start at 1.
    package func auditEntry(_ index: UInt64) -> RowKey<BareRow> {
        RowKey(key(.auditEntry).u64(index))
    }
    package var auditEntries: RowPrefix<BareRow> { RowPrefix(key(.auditEntry)) }
    package var auditTree: RowKey<AuditTreeRow> { RowKey(key(.auditTree)) }
    package var auditCheckpoint: RowKey<BareRow> { RowKey(key(.auditCheckpoint)) }
}

extension StateReader {
    package func auditTree() throws -> MerkleTree { try self[keys.auditTree]?.tree ?? MerkleTree() }

    /// Returns the encoded entries (Merkle tree leaves) that exist in `range`. For an expired
    /// entry, the result contains its leaf hash.
    package func auditEntries(_ range: Range<UInt64>) throws -> [[UInt8]] {
        var found: [[UInt8]] = []
        let (lower, upper) = (keys.auditEntry(range.lowerBound), keys.auditEntry(range.upperBound))
        try rows(keys.auditEntries, from: lower, to: upper) { _, row in
            found.append(row.bytes)
            return true
        }
        return found
    }

    /// Returns the latest checkpoint, or nil if none has been signed.
    package func auditCheckpoint() throws -> Checkpoint? {
        try self[keys.auditCheckpoint].flatMap {
            Checkpoint(note: String(decoding: $0.bytes, as: UTF8.self))
        }
    }
}

/// A fact that appends one entry to the audit log. Other partitions send it to the audit partition
/// as an outbox message.
package struct AuditEntryAdded: PartitionMessage {
    package static var kind: UInt8 { 120 }
    package var restoreRule: RestoreRule { .keepAuditLog }
    package var recoveryRule: RecoveryRule { .receiverSurvives }
    package var leaf: [UInt8]

    package init(leaf: [UInt8]) { self.leaf = leaf }
    package init(_ entry: AuditEntry) { leaf = entry.encoded }

    package func encode(into writer: inout ByteWriter) { writer.blob(leaf) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        leaf = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition { .replaced(try decider.admit(self, context)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        var tree = try rows[rows.keys.auditTree]?.tree ?? MerkleTree()
        rows.put(rows.keys.auditEntry(tree.size), BareRow(leaf))
        tree.append(MerkleTree.hash(ofLeaf: leaf[...]))
        rows.put(rows.keys.auditTree, AuditTreeRow(tree))
    }
}
