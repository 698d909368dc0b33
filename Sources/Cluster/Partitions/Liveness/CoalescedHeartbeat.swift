package import Homeserver
package import Primitives

/// A message in which a node reports the state of all its replicas to a peer, a few times a second.
/// It reveals lagging replicas of a quiesced partition, and closes timestamps without a round of
/// messages for each partition.
///
/// Each statement about a replica remains true permanently, so a heartbeat may be lost, delayed,
/// duplicated or reordered.
package struct CoalescedHeartbeat: Hashable, Sendable {
    package var from: NodeID
    /// The sender's sequence number, which increases in send order. No two boots of a node use the
    /// same number.
    package var number: UInt64
    /// The number of the receiver's last heartbeat that the sender had processed, or 0 if none. The
    /// contents of this message are newer than that heartbeat.
    package var lastReceived: UInt64
    /// The sender's wall-clock time, for detecting clock skew.
    package var wallTime: WallTime
    /// The sender's durable clock floor. If one of `replicas` votes in a term later than the one
    /// that it reports, a leader elected with that vote writes no entry at or below this timestamp.
    package var floor: HybridTimestamp
    /// The sender's free disk space.
    package var space: StorageSpace
    /// Whether the sender is about to stop, so that no leadership should be transferred to it.
    package var isStopping: Bool
    /// Whether the sender has all uploaded files that it can fetch, which a new voter must have.
    package var hasFiles: Bool
    /// The peers with which the sender has been in two-way contact for several seconds.
    package var reached: [NodeID]
    /// The peers that the sender does not reach although another node does.
    package var unreached: [NodeID]
    package var replicas: [ReplicaHeartbeat]

    package init(
        from: NodeID,
        number: UInt64,
        lastReceived: UInt64,
        wallTime: WallTime,
        floor: HybridTimestamp,
        space: StorageSpace = .enough,
        isStopping: Bool = false,
        hasFiles: Bool = false,
        reached: [NodeID] = [],
        unreached: [NodeID] = [],
        replicas: [ReplicaHeartbeat]
    ) {
        self.from = from
        self.number = number
        self.lastReceived = lastReceived
        self.wallTime = wallTime
        self.floor = floor
        self.space = space
        self.isStopping = isStopping
        self.hasFiles = hasFiles
        self.reached = reached
        self.unreached = unreached
        self.replicas = replicas
    }
}

/// The state of one replica within a coalesced heartbeat.
package struct ReplicaHeartbeat: Hashable, Sendable {
    /// The replica's Raft role, as far as peers need to know it.
    package enum State: Hashable, Sendable {
        /// The replica follows the given leader, or `none` if it knows no leader. It does not lead
        /// in its term and never will.
        case follower(ReplicaID)
        /// The replica may still become leader in its term.
        case candidate
        /// The replica leads but does not yet know how much of its log is committed.
        case newLeader
        /// The replica leads, and `commit` covers every write that it or an earlier leader has
        /// acknowledged.
        case leader
        /// The replica is out of service, regardless of its term.
        case gone
    }

    package var partition: PartitionID
    package var replica: ReplicaID
    package var term: Term
    package var state: State
    package var commit: LogIndex
    package var closed: ClosedTimestamp

    package init(
        partition: PartitionID,
        replica: ReplicaID,
        term: Term,
        state: State,
        commit: LogIndex,
        closed: ClosedTimestamp
    ) {
        self.partition = partition
        self.replica = replica
        self.term = term
        self.state = state
        self.commit = commit
        self.closed = closed
    }
}

/// A guarantee that no entry of a partition after `index` has a timestamp at or before `clock`.
///
/// It applies only to entries with facts. A leader's first entry and a membership change take the
/// timestamp of the preceding entry.
package struct ClosedTimestamp: Hashable, Sendable {
    package var clock: HybridTimestamp
    package var index: LogIndex

    package init(_ clock: HybridTimestamp, through index: LogIndex) {
        self.clock = clock
        self.index = index
    }

    package static let none = ClosedTimestamp(.zero, through: .zero)
}
