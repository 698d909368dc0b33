import Homeserver
import Primitives

/// The scheduler's view of the other nodes that hold replicas of its partitions.
struct PeerTracker: Sendable {
    /// The peers in sorted order, excluding this node.
    var nodes: [NodeID] = []
    /// Whether `nodes` has been determined. It is unknown at startup.
    var hasResolvedNodes = false
    /// This node's ID, or `nil` until it has a replica.
    var own: NodeID?
    /// The latest support state. It is `nil` until liveness first reports, and no heartbeats are
    /// sent until then.
    var support: NodeSupport?
    var clocks = PeerClocks()
    var links = LinkTable()
    /// The tick at which the next heartbeats are due.
    var nextTick: UInt64 = 0
    /// The final heartbeats of local replicas that went out of service, for peers that still follow
    /// them.
    var gone: [ReplicaHeartbeat] = []
    /// The replica heartbeats last received from each node.
    var lastHeartbeats: [NodeID: [ReplicaHeartbeat]] = [:]
    /// The nodes whose process is known to have exited since their last heartbeat. The next process
    /// may start without those replicas.
    var ended: Set<NodeID> = []
    /// The disk space that each node last reported.
    var spaces: [NodeID: StorageSpace] = [:]
    /// The tick at which each partition's leadership last moved to a node with more space.
    var movedForSpace: [PartitionID: UInt64] = [:]
    /// The closed timestamp last published for each partition.
    var publishedClosed: [PartitionID: HybridTimestamp] = [:]
    /// Whether the clock floor must be written even if there is no other write.
    var wantsFloor = false
    /// The range of heartbeat numbers that this node has sent since boot.
    var sent: ClosedRange<UInt64>?
    /// The send ticks of the most recent heartbeats.
    private var sentTicks: [(number: UInt64, tick: UInt64)] = []
    private static let sentTicksMax = 16
    /// The number of the last heartbeat received from each node.
    var lastReceived: [NodeID: UInt64] = [:]
    /// The leaders of partitions of which this node has no replica.
    private var leaders: [PartitionID: RemoteLeader] = [:]
    /// For each partition without contact to its leader or a quorum, the number of consecutive
    /// checks that have found none.
    var checksWithoutContact: [PartitionID: Int] = [:]
    /// The partitions from which this node is cut off. It is empty without regions.
    var unreachablePartitions: Set<PartitionID> = []
    /// The partitions whose replica is known to lack committed entries.
    var partitionsBehind: Set<PartitionID> = []
    var impairmentStatus = ImpairmentStatus()
    var nodesWithFailedProbes: Set<NodeID> = []
    /// Whether this node must not lead: it is impaired, its disk is stalled or its clock is skewed.
    var isUnfit = false
    /// Whether the local clock disagrees with the majority.
    var isClockSkewed = false
    /// How far the local clock was ahead of the median of all clocks at the last heartbeat.
    var clockSkewMilliseconds: Int64 = 0
    /// Whether this node is handing over its leaderships because it is about to stop.
    var isStopping = false
    /// The peers that have announced that they are about to stop.
    var stopping: Set<NodeID> = []
    /// The start of each node's latest known process, which can end that node's stop lease.
    var starts: [NodeID: WallTime] = [:]
    /// Whether this node has all uploaded files that it can fetch.
    var hasFiles = false
    /// The peers whose last heartbeat reported that they have those files.
    var nodesWithFiles: Set<NodeID> = []
    /// The target of each partition's most recent transfer during the handover.
    var lastSuccessors: [PartitionID: ReplicaID] = [:]

    mutating func noteSent(_ heartbeat: UInt64, _ tick: UInt64) {
        sent = (sent?.lowerBound ?? heartbeat)...heartbeat
        if sentTicks.count == Self.sentTicksMax { sentTicks.removeFirst() }
        sentTicks.append((heartbeat, tick))
    }

    /// Returns the tick at which this node sent a heartbeat, or `nil` if the heartbeat is old or
    /// from another boot.
    func tick(ofSent heartbeat: UInt64) -> UInt64? {
        sentTicks.first { $0.number == heartbeat }?.tick
    }

    /// Tracks the leader of a partition that has no local replica, using a remote replica's
    /// heartbeat.
    mutating func note(_ other: ReplicaHeartbeat, requester: NodeID) {
        let known = leaders[other.partition]
        switch other.state {
        case .leader, .newLeader:
            guard known.map({ other.term >= $0.term }) ?? true else { return }
            leaders[other.partition] = RemoteLeader(
                replica: other.replica,
                term: other.term,
                requester: requester
            )
        default: if known?.replica == other.replica { leaders[other.partition] = nil }
        }
    }

    func leader(of partition: PartitionID) -> RemoteLeader? { leaders[partition] }

    /// Returns whether `node` is live, is not impaired and has more disk space than `space`.
    func hasMoreSpace(_ node: NodeID, than space: StorageSpace) -> Bool {
        isStaying(node) && !isImpaired(node)
            && spaces[node].map { $0.rawValue < space.rawValue } == true
    }

    func isSlow(_ node: NodeID) -> Bool { impairmentStatus.impairments[node] != nil }

    /// Returns whether a node must not lead, because it is slow or lacks a resource.
    func isImpaired(_ node: NodeID) -> Bool { isSlow(node) || nodesWithFailedProbes.contains(node) }

    /// Returns whether `node` is live and is not about to stop.
    func isStaying(_ node: NodeID) -> Bool { isLive(node) && !stopping.contains(node) }

    func isLive(_ node: NodeID) -> Bool {
        support?.given.contains { $0.to == node } ?? false
    }
}
