package import AuditLog
import Keyspace
package import Primitives
package import Projections

/// The tree over all lines of the record.
package struct AuditTreeRow: Row {
    package var tree: MerkleTree
    package init(_ tree: MerkleTree) { self.tree = tree }
    package func encode(into writer: inout ByteWriter) { tree.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        tree = try MerkleTree(from: &reader)
    }
}

extension StateKeys {
    /// By its place in the tree, from 0. People count lines from 1.
    package func auditLine(_ index: UInt64) -> RowKey<BareRow> {
        RowKey(key(.auditLine).u64(index))
    }
    package var auditLines: RowPrefix<BareRow> { RowPrefix(key(.auditLine)) }
    package var auditTree: RowKey<AuditTreeRow> { RowKey(key(.auditTree)) }
    package var auditCheckpoint: RowKey<BareRow> { RowKey(key(.auditCheckpoint)) }
}

extension StateReader {
    package func auditTree() throws -> MerkleTree { try self[keys.auditTree]?.tree ?? MerkleTree() }

    /// The leaves at these places, as far as they are there.
    package func auditLines(_ range: Range<UInt64>) throws -> [[UInt8]] {
        var found: [[UInt8]] = []
        let (lower, upper) = (keys.auditLine(range.lowerBound), keys.auditLine(range.upperBound))
        try rows(keys.auditLines, from: lower, to: upper) { _, row in
            found.append(row.bytes)
            return true
        }
        return found
    }

    /// The newest one; nil before the first.
    package func auditCheckpoint() throws -> Checkpoint? {
        try self[keys.auditCheckpoint].flatMap {
            Checkpoint(note: String(decoding: $0.bytes, as: UTF8.self))
        }
    }
}

/// The record has one more line. Other partitions tell it to the audit partition.
package struct AuditLineAdded: PartitionMessage {
    package static var kind: UInt8 { 120 }
    package static var retention: Retention { .kept }
    package var leaf: [UInt8]

    package init(leaf: [UInt8]) { self.leaf = leaf }
    package init(_ line: AuditLine) { leaf = line.encoded }

    package func encode(into writer: inout ByteWriter) { writer.blob(leaf) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        leaf = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception { .recorded }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        var tree = try rows[rows.keys.auditTree]?.tree ?? MerkleTree()
        rows.putUnread(rows.keys.auditLine(tree.size), BareRow(leaf))
        tree.append(MerkleTree.hash(ofLeaf: leaf[...]))
        rows.put(rows.keys.auditTree, AuditTreeRow(tree))
    }
}
