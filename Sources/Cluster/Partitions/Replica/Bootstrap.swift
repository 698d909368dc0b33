import Homeserver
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
    private let level: FeatureLevel?
    package private(set) var rows = WriteBatch()
    /// The durability watermarks that apply once `rows` are on disk.
    package private(set) var watermarks: [WatermarkEntry] = []

    /// - Parameter level: The feature level at which the cluster starts, or nil to record none.
    package init(_ cluster: ClusterID, clock: HybridTimestamp, level: FeatureLevel? = nil) {
        timeline = Timeline(cluster: cluster, number: 1)
        self.clock = clock
        self.level = level
    }

    /// Writes the first entry of an empty log. In the control partition, a second entry records
    /// the feature level.
    ///
    /// - Parameter replica: The replica that owns the log.
    /// - Parameter voters: The partition's initial voters.
    package mutating func begin(
        _ log: inout MessageLog,
        as replica: ReplicaID = Bootstrap.firstReplica,
        voters: [ReplicaID] = [Bootstrap.firstReplica]
    ) throws {
        precondition(
            log.isEmpty && log.lastIndex == .zero,
            "cannot bootstrap a log that is not empty"
        )
        let begun = TimelineBegun(
            ReplicaGroup(timeline, members: VoterConfiguration(voters: voters))
        )
        var contents: [(kind: RecordKind, body: [UInt8])] = [(.timelineStarted, begun.encoded)]
        if log.partition == .control, let level {
            contents.append((.facts, EntryBody.encode([.featureLevelSet(FeatureLevelSet(level))])))
        }
        let entries = zip(UInt64(1)..., contents).map {
            LogEntry(term: Term(1), index: LogIndex($0), kind: $1.kind, clock: clock, body: $1.body)
        }
        // No leader was elected in this term. The first leader is elected in the next one.
        log.noteCommitted(LogIndex(UInt64(entries.count)))
        log.setHardState(term: Term(1), vote: .none, replica: replica, into: &rows)
        try log.append(entries, into: &rows)
        watermarks.append(log.watermarkEntry)
    }
}
