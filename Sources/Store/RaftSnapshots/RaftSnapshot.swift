package import Encryption
package import MessageLog
package import Primitives
package import Projections

/// The description of a Raft snapshot: a copy of all rows of a partition at one log entry.
///
/// The rows are stored in chunks. The description lists the digest of every chunk, so each chunk
/// can be verified on its own, wherever it comes from.
///
/// - SeeAlso: Ongaro, "Consensus: Bridging Theory and Practice", chapter 5, and
///   `Specs/Formats/RaftSnapshot.md`.
package struct RaftSnapshot: Versioned {
    /// The maximum number of chunks, which limits a partition to about 512 GiB of rows.
    package static let chunksMax = 1 << 21

    package var partition: PartitionID
    /// The layout of the rows.
    package var layout: RowLayout
    /// The last log entry that the rows reflect. The log continues after it.
    package var tail: LogTail
    /// The SHA-256 of each chunk, in key order.
    package var chunks: [Digest] = []
    /// The total size of the chunks, before compression.
    package var byteCount: UInt64 = 0

    package init(partition: PartitionID, layout: RowLayout, tail: LogTail) {
        self.partition = partition
        self.layout = layout
        self.tail = tail
    }

    package var index: LogIndex { tail.index }

    package var requiredLevel: FeatureLevel { layout.level }

    /// Throws unless a node whose rows have the layout `own` can load this snapshot.
    package func checkLayout(against own: RowLayout) throws(UnsupportedFormat) {
        guard !own.canConvert(from: layout) else { return }
        throw UnsupportedFormat(
            "The Raft snapshot of partition \(partition) has row layout \(layout), but this "
                + "release reads layouts up to \(own)"
        )
    }

    /// The digest on which the replicas agree.
    ///
    /// It omits the chain hash of the log, because a restore that replaces lost entries produces
    /// the same rows from a different chain.
    package var digest: Digest {
        var rows = self
        rows.tail.chain = .zero
        return Digest(of: rows.withVersion())
    }

    /// Returns whether `bytes` are the chunk with this number, counted from 0.
    package func isChunk(_ number: Int, _ bytes: [UInt8]) -> Bool {
        chunks.indices.contains(number) && Digest(of: bytes) == chunks[number]
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.u32(layout.raw)
        writer.blob(tail.row)
        writer.varint(byteCount)
        writer.varint(chunks.count)
        for chunk in chunks { writer.raw(chunk.bytes) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        layout = RowLayout(try reader.u32())
        tail = try LogTail(row: Array(try reader.blob()))
        byteCount = try reader.varint()
        chunks = try reader.list(limit: Self.chunksMax) { reader throws(DecodeError) in
            Digest(try reader.raw(Digest.count))
        }
    }
}

extension PartitionID {
    /// Whether the partition takes Raft snapshots. The key partition truncates its log without them.
    package var hasRaftSnapshots: Bool { self != .keys }

}
