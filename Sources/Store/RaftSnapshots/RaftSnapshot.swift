package import Encryption
package import MessageLog
package import Primitives
package import Projections

extension RaftSnapshot {
    /// The maximum number of chunks, which limits a partition to about 512 GiB of rows.
    package static let chunksMax = 1 << 21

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
}

extension PartitionID {
    /// Whether the partition takes Raft snapshots. The key partition truncates its log without them.
    package var hasRaftSnapshots: Bool { self != .keys }
}

extension ByteWriter {
    /// Writes the end of a log as a blob that contains its row.
    package mutating func logTail(_ tail: LogTail) { blob(tail.row) }
}

extension ByteReader {
    package mutating func logTail() throws(DecodeError) -> LogTail {
        try LogTail(row: Array(try blob()))
    }
}
