import KeyValue
package import MessageLog
package import Primitives
package import Raft

/// One of the histories of a cluster. A restore from a backup and a recovery without a majority begin
/// the next: what they leave behind is not part of it, and positions in it mean something else.
package struct Incarnation: Hashable, Sendable {
    package var cluster: ClusterID
    /// 1 for the founding.
    package var number: UInt64

    package init(cluster: ClusterID, number: UInt64) {
        self.cluster = cluster
        self.number = number
    }
}

/// Who holds copies of a partition, and in which history.
package struct ReplicaGroup: Versioned {
    package var incarnation: Incarnation
    package var members: VoterConfiguration

    package init(_ incarnation: Incarnation, members: VoterConfiguration) {
        self.incarnation = incarnation
        self.members = members
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(incarnation.cluster.high)
        writer.u64(incarnation.cluster.low)
        writer.varint(incarnation.number)
        members.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let cluster = ClusterID(high: try reader.u64(), low: try reader.u64())
        incarnation = Incarnation(cluster: cluster, number: try reader.varint())
        members = try VoterConfiguration(from: &reader)
    }

    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

/// Body of a record of kind `incarnationBegun`: with it a partition's log begins, or goes on after a
/// restore. Whoever folds the log has its members, and where its numbers go on, from there.
package struct IncarnationBegun: Versioned {
    package var group: ReplicaGroup
    /// Messages to other partitions are numbered above this: what lies before it in other histories
    /// may have given out any up to here. 0 for the founding.
    package var outboxAbove: UInt64
    /// The same for the IDs of keys.
    package var keysAbove: UInt64

    package init(_ group: ReplicaGroup, outboxAbove: UInt64 = 0, keysAbove: UInt64 = 0) {
        self.group = group
        self.outboxAbove = outboxAbove
        self.keysAbove = keysAbove
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(group.encoded)
        writer.varint(outboxAbove)
        writer.varint(keysAbove)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        group = try ReplicaGroup(decoding: Array(try reader.blob()))
        outboxAbove = try reader.varint()
        keysAbove = try reader.varint()
    }

    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

extension ReplicaGroup {
    /// The group that a log begins with; nil for a newcomer's, which is empty.
    package init?(beginning log: MessageLog) throws {
        guard !log.isEmpty else { return nil }
        let record = try log.record(at: log.firstIndex).entry
        guard let group = try FoldInput(record).firstGroup else {
            throw LogError.damaged(
                log.partition,
                record.index,
                "the entry is not a valid first entry of a log"
            )
        }
        self = group
    }
}
