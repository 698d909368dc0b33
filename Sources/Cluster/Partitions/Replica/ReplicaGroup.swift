import KeyValue
package import MessageLog
package import Primitives
package import Raft

/// The identity of one history of a cluster. A restore from a backup or a quorum loss recovery
/// begins a new timeline. The abandoned entries are not part of the new timeline, and the same log
/// positions refer to different entries.
package struct Timeline: Hashable, Sendable {
    package var cluster: ClusterID
    /// The timeline's number, which is 1 at bootstrap.
    package var number: UInt64

    package init(cluster: ClusterID, number: UInt64) {
        self.cluster = cluster
        self.number = number
    }
}

/// The members of a partition's Raft group and the timeline to which the group belongs.
package struct ReplicaGroup: Versioned {
    package var timeline: Timeline
    package var members: VoterConfiguration

    package init(_ timeline: Timeline, members: VoterConfiguration) {
        self.timeline = timeline
        self.members = members
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(timeline.cluster.high)
        writer.u64(timeline.cluster.low)
        writer.varint(timeline.number)
        members.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let cluster = ClusterID(high: try reader.u64(), low: try reader.u64())
        timeline = Timeline(cluster: cluster, number: try reader.varint())
        members = try VoterConfiguration(from: &reader)
    }

    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

/// The body of the entry that begins a timeline, at the start of a partition's log or after a
/// restore. It defines the members and the values from which the partition's counters continue.
package struct TimelineBegun: Versioned {
    package var group: ReplicaGroup
    /// Outbox messages are numbered above this value, because earlier timelines may have issued any
    /// number up to it. It is 0 at bootstrap.
    package var outboxAbove: UInt64
    /// The equivalent of `outboxAbove` for key IDs.
    package var keysAbove: UInt64
    /// Set if the entry restarts only this partition, which stays in its timeline.
    package var restart: Restart?

    /// The values of a `PartitionRestart` that the entry does not otherwise contain.
    package struct Restart: Hashable, Sendable {
        package var number: UInt64
        package var cut: LogIndex

        package init(number: UInt64, cut: LogIndex) { (self.number, self.cut) = (number, cut) }
    }

    package init(_ group: ReplicaGroup, outboxAbove: UInt64 = 0, keysAbove: UInt64 = 0) {
        self.group = group
        self.outboxAbove = outboxAbove
        self.keysAbove = keysAbove
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(group.encoded)
        writer.varint(outboxAbove)
        writer.varint(keysAbove)
        guard let restart else { return }
        writer.varint(restart.number)
        writer.varint(restart.cut.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        group = try ReplicaGroup(decoding: Array(try reader.blob()))
        outboxAbove = try reader.varint()
        keysAbove = try reader.varint()
        guard !reader.isAtEnd else { return }
        restart = Restart(number: try reader.varint(), cut: LogIndex(try reader.varint()))
    }

    package var encoded: [UInt8] { withVersion() }
    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        try self.init(versioned: bytes[...])
    }
}

extension ReplicaGroup {
    /// Reads the group from the first entry of a log. Returns `nil` for the empty log of a joining
    /// replica.
    package init?(beginning log: MessageLog) throws {
        guard !log.isEmpty else { return nil }
        let record = try log.record(at: log.firstIndex).entry
        guard let group = try ApplyInput(record).firstGroup else {
            throw LogError.corrupt(
                log.partition,
                record.index,
                "the entry is not a valid first entry of a log"
            )
        }
        self = group
    }
}
