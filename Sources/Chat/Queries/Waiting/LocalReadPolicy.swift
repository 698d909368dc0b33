package import Homeserver
package import MatrixModel
package import Primitives

/// The rule that decides whether a read in a multi-region cluster may skip the read barrier. It has
/// no clock, lock or I/O.
///
/// A replica can serve a read by itself if it was proven to be up to date at most a second before
/// the request arrived, and contains the writes that this node has acknowledged to the same user.
/// It must also serve the read if the partition is unreachable.
///
/// The record of writes is bounded. Once a write has been dropped from it, the write counts for
/// every user and partition, which can cause an unnecessary barrier but never a stale read.
package struct LocalReadPolicy: Sendable {
    /// The age of the oldest write of another user or node that a local read may miss.
    package static let stalenessMillisecondsMax: UInt64 = 1_000

    /// The log entry of a write.
    package struct Position: Sendable {
        let partition: PartitionID
        let index: LogIndex

        package init(_ partition: PartitionID, _ index: LogIndex) {
            self.partition = partition
            self.index = index
        }
    }

    /// A write that affects only its own partition.
    fileprivate struct ConfinedWrite: Sendable {
        let index: LogIndex
        let acknowledgedAt: MonotonicTime

        /// Returns a write that a replica can contain only if it contains both writes.
        func merged(with other: ConfinedWrite) -> ConfinedWrite {
            ConfinedWrite(
                index: max(index, other.index),
                acknowledgedAt: max(acknowledgedAt, other.acknowledgedAt)
            )
        }
    }

    /// The writes that one read must contain.
    package struct Requirement: Sendable {
        /// The read must contain every write that any node acknowledged before this time.
        fileprivate var upToDateAt: MonotonicTime
        fileprivate var confined: [PartitionID: ConfinedWrite] = [:]
        let arrival: MonotonicTime

        /// Creates the requirement of a linearizable read that arrived at the given time.
        init(linearizableAt arrival: MonotonicTime) {
            self.arrival = arrival
            upToDateAt = arrival
        }

        /// Returns whether the read must run a barrier on a partition.
        ///
        /// - Parameter provenAt: The last time at which the local replica was known to contain
        ///   every acknowledged write, or nil if there is none.
        /// - Parameter applied: The index up to which the read sees the partition.
        package func needsBarrier(
            on partition: PartitionID,
            provenAt: MonotonicTime?,
            applied: @autoclosure () -> LogIndex,
            isUnreachable: Bool
        ) -> Bool {
            guard !isUnreachable else { return false }
            guard let provenAt, provenAt >= upToDateAt else { return true }
            guard let write = confined[partition] else { return false }
            return provenAt < min(write.acknowledgedAt, arrival) && applied() < write.index
        }
    }

    private struct UserWrites: Sendable {
        /// The time of the last write that may have changed any partition.
        var unconfinedAt = MonotonicTime.zero
        var confined: [PartitionID: ConfinedWrite] = [:]
    }

    private struct Generation: Sendable {
        var users: [UserID: UserWrites] = [:]
        var count = 0
        var lastWriteAt = MonotonicTime.zero
    }

    private let writesPerGeneration: Int
    private var young = Generation()
    private var old = Generation()
    /// The time of the last write that is no longer recorded.
    private var droppedUntil = MonotonicTime.zero

    /// Creates a policy that records at most `writesMax` writes.
    package init(writesMax: Int = 32_768) { writesPerGeneration = max(1, writesMax / 2) }

    /// Records a write before its response is sent.
    ///
    /// - Parameter position: The write's log entry, or nil if the write may have changed other
    ///   partitions through an outbox.
    package mutating func recordWrite(
        by user: UserID,
        confinedTo position: Position?,
        at now: MonotonicTime
    ) {
        if young.count == writesPerGeneration {
            dropWrite(at: old.lastWriteAt)
            old = young
            young = Generation()
        }
        young.count += 1
        young.lastWriteAt = max(young.lastWriteAt, now)
        var writes = young.users.removeValue(forKey: user) ?? UserWrites()
        if let position {
            let write = ConfinedWrite(index: position.index, acknowledgedAt: now)
            let earlier = writes.confined[position.partition]
            writes.confined[position.partition] = earlier?.merged(with: write) ?? write
        } else {
            writes.unconfinedAt = max(writes.unconfinedAt, now)
        }
        young.users[user] = writes
    }

    /// Makes a write count for every user and partition, which takes no memory.
    mutating func dropWrite(at time: MonotonicTime) { droppedUntil = max(droppedUntil, time) }

    /// Returns the requirement of a local read.
    ///
    /// - Parameter user: The reader, or nil for a request without a session.
    /// - Parameter arrival: The arrival time of the request. Later writes are not required.
    package func requirement(of user: UserID?, arrivingAt arrival: MonotonicTime) -> Requirement {
        let staleness = min(arrival.nanoseconds, Self.stalenessMillisecondsMax * 1_000_000)
        var requirement = Requirement(linearizableAt: arrival)
        requirement.upToDateAt = MonotonicTime(nanoseconds: arrival.nanoseconds - staleness)
        #if PLANTED_BUGS
        if PlantedBug.ownWriteIgnored.isActive { return requirement }
        #endif
        guard let user else { return requirement }
        var lastWriteAt = droppedUntil
        for case let writes? in [old.users[user], young.users[user]] {
            lastWriteAt = max(lastWriteAt, writes.unconfinedAt)
            requirement.confined.merge(writes.confined) { $0.merged(with: $1) }
        }
        requirement.upToDateAt = max(requirement.upToDateAt, min(lastWriteAt, arrival))
        return requirement
    }
}

extension Command.Action {
    /// Whether the action is known to change nothing in other partitions that its user reads. Only
    /// frequent actions are listed, because it is always safe to treat an action as changing
    /// every partition.
    package var isConfinedToPartition: Bool {
        switch self {
        case .sendEvent(let send): send.draft.type != "m.room.member"
        case .queueToDevice, .uploadKeys, .setCrossSigningKeys, .addSignatures, .setKeyBackup: true
        case .setAccountData, .storeFilter, .sendToDevice, .claimKeys, .backUpKeys: true
        case .awaitMedia, .storeMedia, .listFileUse, .commandBatch: true
        default: false
        }
    }
}
