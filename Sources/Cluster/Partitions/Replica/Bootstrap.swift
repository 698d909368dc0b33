package import KeyValue
package import MessageLog
package import Primitives
import Raft

/// The initial state of a new cluster: entry 1 and the hard state of every partition's log, in one
/// batch. A crash leaves either all of them or none, and from then on replicas start from stored
/// state.
package struct Bootstrap: Sendable {
    /// The only replica of each partition before any node joins.
    package static let firstReplica = ReplicaID(1)

    package let timeline: Timeline
    package let clock: HybridTimestamp
    package private(set) var rows = WriteBatch()
    /// The durability watermarks that apply once `rows` are on disk.
    package private(set) var watermarks: [WatermarkEntry] = []

    package init(_ cluster: ClusterID, clock: HybridTimestamp) {
        timeline = Timeline(cluster: cluster, number: 1)
        self.clock = clock
    }

    /// Writes the first entry of an empty log.
    ///
    /// - Parameter replica: The replica that owns the log.
    /// - Parameter voters: The partition's initial voters.
    package mutating func begin(
        _ log: inout MessageLog,
        as replica: ReplicaID = Bootstrap.firstReplica,
        voters: [ReplicaID] = [Bootstrap.firstReplica]
    ) throws {
        precondition(log.isEmpty && log.lastIndex == .zero, "a log begins once")
        let begun = TimelineBegun(
            ReplicaGroup(timeline, members: VoterConfiguration(voters: voters))
        )
        let first = LogIndex(1)
        // No leader was elected in this term. The first leader is elected in the next one.
        log.noteCommitted(first)
        log.setHardState(term: Term(1), vote: .none, replica: replica, into: &rows)
        try log.append(
            [
                LogEntry(
                    term: Term(1),
                    index: first,
                    kind: .timelineStarted,
                    clock: clock,
                    body: begun.encoded
                )
            ],
            into: &rows
        )
        watermarks.append(log.watermarkEntry)
    }
}
