package import AuditLog
package import Primitives
package import Projections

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

extension AuditEntryAdded {
    package var restoreRule: RestoreRule { .keepAuditLog }
    package var recoveryRule: RecoveryRule { .receiverSurvives }

    package init(_ entry: AuditEntry) { leaf = entry.encoded }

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
