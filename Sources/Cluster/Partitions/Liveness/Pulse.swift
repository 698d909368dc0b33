package import Homeserver
package import Primitives

/// What a node tells another of all its replicas, a few times a second. It keeps an idle partition honest
/// while its leader is silent, and closes times without a round of messages for each partition.
///
/// Each statement holds for good: a pulse may be lost, come late, twice or in another order.
package struct Pulse: Hashable, Sendable {
    package var from: NodeID
    /// Names it at its sender, in the order in which they were sent. No two starts of a node share one.
    package var number: UInt64
    /// The last one of the receiver's that the sender had taken in by then, 0 for none: what it says here is
    /// younger than that.
    package var heard: UInt64
    /// The sender's time, to be held against everybody else's.
    package var wallTime: WallTime
    /// The node's clock floor, as it is on disk: no leader elected with a vote that one of `replicas`
    /// casts in a later term than it names records anything at or below it.
    package var floor: HybridTimestamp
    /// What its disk has room for.
    package var space: StorageSpace
    package var replicas: [ReplicaPulse]

    package init(
        from: NodeID,
        number: UInt64,
        heard: UInt64,
        wallTime: WallTime,
        floor: HybridTimestamp,
        space: StorageSpace = .enough,
        replicas: [ReplicaPulse]
    ) {
        self.from = from
        self.number = number
        self.heard = heard
        self.wallTime = wallTime
        self.floor = floor
        self.space = space
        self.replicas = replicas
    }
}

/// One replica, as its node says.
package struct ReplicaPulse: Hashable, Sendable {
    package enum Standing: Hashable, Sendable {
        /// `none` while it knows of nobody. It does not lead in its term, and never will.
        case follows(ReplicaID)
        /// It may yet lead in its term.
        case campaigns
        /// It leads, and cannot tell yet how much of what it found in its log is committed.
        case begins
        /// `commit` covers all that this leader or one before it has answered.
        case leads
        /// Out of service, whatever its term.
        case gone
    }

    package var partition: PartitionID
    package var replica: ReplicaID
    package var term: Term
    package var standing: Standing
    package var commit: LogIndex
    package var closed: ClosedTime

    package init(
        partition: PartitionID,
        replica: ReplicaID,
        term: Term,
        standing: Standing,
        commit: LogIndex,
        closed: ClosedTime
    ) {
        self.partition = partition
        self.replica = replica
        self.term = term
        self.standing = standing
        self.commit = commit
        self.closed = closed
    }
}

/// Nothing that a partition records behind `index` has a clock at or before `clock` (architecture 2.7).
/// Only records with facts count: a leader's first record and a change of members have the clock of the
/// one before them.
package struct ClosedTime: Hashable, Sendable {
    package var clock: HybridTimestamp
    package var index: LogIndex

    package init(_ clock: HybridTimestamp, through index: LogIndex) {
        self.clock = clock
        self.index = index
    }

    package static let none = ClosedTime(.zero, through: .zero)
}
