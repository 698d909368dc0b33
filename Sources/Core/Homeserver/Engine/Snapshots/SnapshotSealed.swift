package import Encryption
package import Primitives

/// A fact that records the digest of a Raft snapshot on which a majority of the voters agree. It
/// places the snapshot under the hash chain of the log.
package struct SnapshotSealed: FactPayload {
    package static var kind: UInt8 { 225 }
    package var restoreRule: RestoreRule { .undo }

    /// The index of the `SnapshotDue` entry.
    package var index: LogIndex
    package var digest: Digest
    /// The size of the snapshot before compression.
    package var byteCount: UInt64

    package init(index: LogIndex, digest: Digest, byteCount: UInt64) {
        self.index = index
        self.digest = digest
        self.byteCount = byteCount
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(index.raw)
        writer.raw(digest.bytes)
        writer.varint(byteCount)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = LogIndex(try reader.varint())
        digest = Digest(try reader.raw(Digest.count))
        byteCount = try reader.varint()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The indexes differ if the loss of the `SnapshotDue` entry was accepted.
        guard var row = try rows[rows.keys.snapshot], row.index == index else { return }
        row.isSealed = true
        row.byteCount = byteCount
        rows.put(rows.keys.snapshot, row)
    }
}
