import Homeserver
import KeyValue
import MessageLog
import Primitives

/// The scheduler's state for membership changes and log repair. It is held in memory and rebuilt
/// after a restart.
struct Membership: Sendable {
    /// A replica that this node should have but does not. The node asks the leader to add it, and
    /// creates it when the leader contacts it.
    struct Awaited: Sendable {
        var replica: ReplicaID
        var isAdmitted = false
    }

    /// Rows for the next log batch: the initial rows of a new replica, or repaired entries. The
    /// write that records the loss of a replica has only a watermark.
    struct PendingWrite: Sendable {
        var partition: PartitionID
        var rows: WriteBatch
        /// The new durability watermark, or `nil` if it is unchanged.
        var watermark: WatermarkEntry?
    }

    /// The progress of fetching corrupt entries from peers.
    struct Repair: Sendable {
        var requestCount = 0
        var failedResponses = 0
    }

    /// A node that belongs to the cluster.
    struct ClusterMember: Hashable, Sendable {
        var id: NodeID
        var isDraining = false
    }

    /// The Unix time of the current iteration, in seconds.
    var seconds: UInt32 = 0
    /// The tick of the last known two-way contact with each node.
    var lastContact: [NodeID: UInt64] = [:]
    var leaders = LeaderHistory()
    /// The cluster's nodes according to the control partition, or `nil` if they must be read again.
    var clusterMembers: [ClusterMember]?
    /// The removed nodes according to the control partition. If a node is in neither list, the
    /// local control partition is too stale to know it.
    var removed: Set<NodeID> = []
    /// The tick until which this node takes the vote of the only other node.
    var onlyVoterUntilTick: UInt64 = 0
    /// The topology at the time when `clusterMembers` was last read.
    var topology = Topology.none
    /// The replicas that other nodes have asked to add to partitions led here.
    var joining: [PartitionID: [NodeID: ReplicaID]] = [:]
    /// The replicas that each node last asked to add, regardless of the leader. The node's earlier
    /// replicas of those partitions are lost.
    var requestedReplicas: [NodeID: [AddReplicaRequest.Replica]] = [:]
    /// The commit index at the last check. A replica that has reached it is considered caught up.
    var settled: [PartitionID: LogIndex] = [:]
    /// The learners of the key partition that hold all wrap keys of this node, or `nil` if nothing
    /// replicates the key ring.
    var wrapKeyHolders: Set<ReplicaID>?
    /// The log indexes up to which each node has copied the uploaded files. It is empty if nothing
    /// replicates files.
    var fileProgress: [NodeID: [PartitionID: LogIndex]] = [:]
    var awaited: [PartitionID: Awaited] = [:]
    /// The peers to contact in addition to those listed in the state store.
    var peers: [NodeID] = []
    var pendingWrites: [PendingWrite] = []
    var repairs: [PartitionID: Repair] = [:]
    /// The repairs that are being written to disk, in batch order.
    var unsyncedRepairs: [(batch: UInt64, partition: PartitionID)] = []

    func isUp(_ node: NodeID, _ tick: UInt64) -> Bool {
        lastContact[node].map { tick - $0 < ClusterStatus.silentTicksMax } ?? false
    }

    /// Returns the reachability of a node for the leader of `partition`. Downtime is counted from
    /// the start of the leadership at the earliest, because this node may have been cut off before.
    func presence(
        of node: NodeID,
        for partition: PartitionID,
        _ tick: UInt64,
        _ settings: SchedulerSettings
    ) -> PlacedNode.Presence {
        let last = lastContact[node]
        if let last, tick - last < settings.missingTicks { return .present }
        guard let since = leaders.leaderships[partition]?.sinceTick else { return .missing }
        return tick - max(last ?? 0, since) >= settings.downTicks ? .down : .missing
    }
}
