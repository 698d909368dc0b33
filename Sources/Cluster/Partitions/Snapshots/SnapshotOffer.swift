package import Encryption
package import MessageLog
package import Primitives

/// The context of a Raft `snapshot` message outside the key partition. It identifies the leader's
/// Raft snapshot, whose rows the follower must download before it processes the message.
package struct SnapshotOffer: Versioned {
    /// The last log entry that the snapshot covers.
    package var tail: LogTail
    package var digest: Digest
    /// The leader's commit index.
    package var committed: LogIndex

    package init(tail: LogTail, digest: Digest, committed: LogIndex) {
        self.tail = tail
        self.digest = digest
        self.committed = committed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tail.row)
        writer.raw(digest.bytes)
        writer.varint(committed.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tail = try LogTail(row: Array(try reader.blob()))
        digest = Digest(try reader.raw(Digest.count))
        committed = LogIndex(try reader.varint())
    }
}

/// A replica's request to its own node to download a Raft snapshot. The replica repeats the request
/// with every offer, and the node abandons a download that is no longer requested.
package struct SnapshotDemand: Sendable {
    package let partition: PartitionID
    package let replica: ReplicaID
    package let offer: SnapshotOffer
    /// The nodes that may have the snapshot, starting with the leader's.
    package let sources: [NodeID]
}
