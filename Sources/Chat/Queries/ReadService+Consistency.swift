package import Homeserver
package import MatrixModel
import MultiRaft
package import Primitives
import Synchronization

/// The writes that a read must contain in a multi-region cluster. In any other cluster, every read
/// is linearizable.
package enum ReadConsistency: Sendable, Equatable {
    /// Every acknowledged write. The read fails if a partition is unreachable.
    case linearizable
    /// Every acknowledged write in the reachable partitions, and the local rows of the others.
    case confirmedIfReachable
    /// The writes that `LocalReadPolicy` requires for this user, or for a request without a
    /// session.
    case local(UserID?)
}

/// Runs the read barriers that a consistency level needs.
extension ReadService {
    /// Whether reads may skip the read barrier, which is the case in a multi-region cluster.
    package var readsLocally: Bool { freshness.isMultiRegion() }

    /// Returns whether this node of a multi-region cluster is cut off from a partition.
    package func isUnreachable(_ partition: PartitionID) -> Bool {
        freshness.unreachable().contains(partition)
    }

    /// Waits until this node has either reached or given up each partition that stores locks or
    /// audit entries. A node notices a network cut for each partition at a different time.
    package func probeQuorums() async {
        guard readsLocally else { return }
        let partitions = Set(freshness.lockQueues() + [.audit])
        // A partition that holds an election is not unreachable, even if its barrier fails.
        _ = try? await latest(in: partitions, .confirmedIfReachable)
    }

    /// Waits until the local roles and groups are recent enough for a local read.
    package func refreshControl() async throws { _ = try await latest(in: [.control], .local(nil)) }

    /// Returns false if this node has lost contact with the region that stores an account.
    package func isReachable(_ user: UserID) -> Bool {
        !isUnreachable(partition(of: user))
    }

    /// Records a completed write, so that the user's later local reads contain it. Call it before
    /// the response is sent.
    ///
    /// - Parameter position: The write's log entry, or nil if the write may have changed other
    ///   partitions.
    package func recordWrite(by user: UserID, confinedTo position: LocalReadPolicy.Position?) {
        let now = freshness.now()
        guard now > .zero else { return }
        // A placement policy may enable local reads before the user's next read.
        guard readsLocally else { return localReads.withLock { $0.dropWrite(at: now) } }
        localReads.withLock { $0.recordWrite(by: user, confinedTo: position, at: now) }
    }

    /// Records a command that has completed at `index` of `partition`.
    package func recordWrite(
        _ action: Command.Action,
        by user: UserID,
        in partition: PartitionID,
        at index: LogIndex
    ) {
        recordWrite(
            by: user,
            confinedTo: action.isConfinedToPartition ? .init(partition, index) : nil
        )
    }

    /// Returns the staleness check for a request of `user` that arrived at `arrival`.
    func stalenessCheck(for user: UserID?, arrivingAt arrival: MonotonicTime) -> StalenessCheck {
        guard arrival > .zero else { return StalenessCheck() }
        let requirement =
            readsLocally
            ? localReads.withLock { $0.requirement(of: user, arrivingAt: arrival) }
            : LocalReadPolicy.Requirement(linearizableAt: arrival)
        return StalenessCheck(requirement, freshness)
    }

    /// Calls `done` with nil once the local rows of the partitions have the given consistency, or
    /// with the error that prevented this. It may call `done` before it returns.
    func catchUp(
        _ partitions: Set<PartitionID>,
        _ consistency: ReadConsistency,
        _ done: @escaping @Sendable (NodeError?) -> Void
    ) {
        guard readsLocally else { return barrier(partitions.sorted(), done) }
        let due: Set<PartitionID>
        switch consistency {
        case .linearizable:
            guard freshness.unreachable().isDisjoint(with: partitions) else {
                return done(.unconfirmed)
            }
            return barrier(partitions.sorted(), done)
        case .confirmedIfReachable: due = partitions.subtracting(freshness.unreachable())
        case .local(let user):
            let check = stalenessCheck(for: user, arrivingAt: freshness.now())
            due = check.possiblyStale(partitions, applied: view().applied)
        }
        barrier(due.sorted()) { [self] error in
            guard error != nil else { return done(nil) }
            // A partition may have become unreachable during the barrier.
            let reachable = due.subtracting(freshness.unreachable())
            guard reachable != due else { return done(error) }
            catchUp(reachable, .confirmedIfReachable, done)
        }
    }
}
