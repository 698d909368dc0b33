package import Primitives
import Synchronization

/// A validator that accepts cached sessions only while this node would learn of their revocation.
///
/// It accepts immediately if the local replica of the account's partition is fresh, which is always
/// true on a single node. Otherwise it makes one check with the leader for all waiting requests.
/// See `TokenFreshness`.
package final class CachedTokenValidator: Sendable {
    /// A callback that receives whether cached sessions can be trusted, after this node has caught
    /// up with the entries that were committed before the check.
    package typealias Waiter = @Sendable (_ holds: Bool) -> Void

    /// A function that runs a job after a delay in milliseconds and returns a closure that cancels
    /// the job.
    package typealias Schedule =
        @Sendable (_ milliseconds: UInt64, _ job: @escaping @Sendable () -> Void) ->
        @Sendable () -> Void

    private let limits: TokenFreshnessLimits
    private let lag: @Sendable (PartitionID) -> UInt64
    private let isBehind: @Sendable (PartitionID) -> Bool
    private let catchUp: @Sendable (PartitionID, _ done: @escaping @Sendable (Bool) -> Void) -> Void
    private let now: @Sendable () -> MonotonicTime
    private let schedule: Schedule
    private let isMultiRegion: @Sendable () -> Bool
    private let canQueueLocks: @Sendable () -> Bool
    private let freshness = Mutex<[PartitionID: TokenFreshness<Waiter>]>([:])

    /// Creates a validator.
    ///
    /// - Parameter lag: Returns the milliseconds since this node was last known to have all entries
    ///   of a partition.
    /// - Parameter isBehind: Returns whether this node is known to lack committed entries of a
    ///   partition.
    /// - Parameter catchUp: Calls back with true when this node has all entries that were committed
    ///   before the call, or with false on failure.
    package init(
        _ limits: TokenFreshnessLimits,
        lag: @escaping @Sendable (PartitionID) -> UInt64,
        isBehind: @escaping @Sendable (PartitionID) -> Bool,
        catchUp: @escaping @Sendable (PartitionID, @escaping @Sendable (Bool) -> Void) -> Void,
        now: @escaping @Sendable () -> MonotonicTime,
        schedule: @escaping Schedule,
        isMultiRegion: @escaping @Sendable () -> Bool = { false },
        canQueueLocks: @escaping @Sendable () -> Bool = { false }
    ) {
        self.limits = limits
        self.lag = lag
        self.isBehind = isBehind
        self.catchUp = catchUp
        self.now = now
        self.schedule = schedule
        self.isMultiRegion = isMultiRegion
        self.canQueueLocks = canQueueLocks
    }

    /// The limits for the current topology, which can change while the node runs.
    private var currentLimits: TokenFreshnessLimits {
        var current = limits
        if isMultiRegion() {
            current.lostMilliseconds = limits.multiRegionLimit(canQueueLocks: canQueueLocks())
        }
        return current
    }

    private func update<Result: Sendable>(
        _ partition: PartitionID,
        _ body: (inout TokenFreshness<Waiter>) -> Result
    ) -> Result {
        let limits = currentLimits
        return freshness.withLock { states in
            states[partition, default: TokenFreshness(limits)].limits = limits
            return body(&states[partition, default: TokenFreshness(limits)])
        }
    }

    /// Whether this node has been cut off from the home region for too long to serve any request.
    package var hasAutonomyEnded: Bool { !isFresh(.control) && isMultiRegion() && isLost(.control) }

    /// Returns whether a cached session can be accepted without any further check.
    package func isFresh(_ partition: PartitionID) -> Bool {
        lag(partition) < limits.freshMilliseconds
    }

    /// Returns whether a session that was accepted earlier needs `confirm` again, because the
    /// replica is stale and is known to lack committed entries.
    package func mayLackRevocation(_ partition: PartitionID) -> Bool {
        !isFresh(partition) && isBehind(partition)
    }

    /// Returns whether the replica is too stale to distinguish valid sessions from sessions that
    /// were revoked on another node.
    package func isLost(_ partition: PartitionID) -> Bool {
        let lag = lag(partition)
        guard lag > 0, lag > currentLimits.lostMilliseconds else { return false }
        return update(partition) { [now = now()] in $0.isLost(lag: lag, now: now) }
    }

    /// Calls `waiter` immediately if the replica is fresh. Otherwise calls it when the leader
    /// responds or after `freshMilliseconds`, whichever is first. A replica that is behind by then
    /// gets the time of one more `catchUp`.
    package func confirm(_ partition: PartitionID, _ waiter: @escaping Waiter) {
        let began = now()
        let lag = lag(partition)
        switch update(partition, { $0.check(waiter, lag: lag, now: began) }) {
        case .trusted: waiter(true)
        case .wait: break
        case .startCheck:
            let stop = schedule(limits.freshMilliseconds) { [self] in
                end(partition, began, isConfirmed: false)
            }
            catchUp(partition) { [self] isConfirmed in
                stop()
                end(partition, began, isConfirmed: isConfirmed)
            }
        }
    }

    private func end(_ partition: PartitionID, _ began: MonotonicTime, isConfirmed: Bool) {
        let isBehind = isBehind(partition)
        let lag = lag(partition)
        let (waiters, isTrusted) = update(partition) { [now = now()] in
            $0.end(began, isConfirmed: isConfirmed, isBehind: isBehind, lag: lag, now: now)
        }
        guard !isTrusted, !waiters.isEmpty, !isLost(partition) else {
            for waiter in waiters { waiter(isTrusted) }
            return
        }
        // A follower applies an entry only after its own log sync, which can take several seconds.
        catchUp(partition) { hasCaughtUp in for waiter in waiters { waiter(hasCaughtUp) } }
    }
}
