package import Primitives
import Synchronization

/// Lets sessions that this node remembers hold for as long as it may know of their end: at once while its
/// copy of the account's partition is fresh, which on one node it always is; else the leader is asked, once
/// for all who wait (architecture 2.2, `AccountContact`).
package final class RememberedTokens: Sendable {
    /// Told whether what is remembered holds, once this node has what was recorded before it was asked.
    package typealias Waiter = @Sendable (_ holds: Bool) -> Void

    /// Runs a job after so many milliseconds, unless the returned closure is called before.
    package typealias Schedule =
        @Sendable (_ milliseconds: UInt64, _ job: @escaping @Sendable () -> Void) ->
        @Sendable () -> Void

    private let limits: ContactLimits
    private let lag: @Sendable (PartitionID) -> UInt64
    private let ask: @Sendable (PartitionID, _ done: @escaping @Sendable (Bool) -> Void) -> Void
    private let now: @Sendable () -> MonotonicTime
    private let schedule: Schedule
    private let contacts = Mutex<[PartitionID: AccountContact<Waiter>]>([:])

    /// - Parameters:
    ///   - lag: How many milliseconds ago this node surely had all of a partition.
    ///   - ask: Calls back once it has what was committed before the call, or with false.
    package init(
        _ limits: ContactLimits,
        lag: @escaping @Sendable (PartitionID) -> UInt64,
        ask: @escaping @Sendable (PartitionID, @escaping @Sendable (Bool) -> Void) -> Void,
        now: @escaping @Sendable () -> MonotonicTime,
        schedule: @escaping Schedule
    ) {
        self.limits = limits
        self.lag = lag
        self.ask = ask
        self.now = now
        self.schedule = schedule
    }

    private func update<Result: Sendable>(
        _ partition: PartitionID,
        _ body: (inout AccountContact<Waiter>) -> Result
    ) -> Result {
        contacts.withLock { body(&$0[partition, default: AccountContact(limits)]) }
    }

    /// Whether a session may be taken on this node's word, without a look at anything else.
    package func isFresh(_ partition: PartitionID) -> Bool {
        lag(partition) < limits.freshMilliseconds
    }

    /// Whether nobody of this partition can be told from somebody who was logged out elsewhere.
    package func isLost(_ partition: PartitionID) -> Bool {
        let lag = lag(partition)
        guard lag > limits.lostMilliseconds else { return false }
        return update(partition) { [now = now()] in $0.isLost(lag: lag, now: now) }
    }

    /// Calls back at once, or when the leader was heard, or after a second without it.
    package func confirm(_ partition: PartitionID, _ waiter: @escaping Waiter) {
        let began = now()
        let lag = lag(partition)
        switch update(partition, { $0.check(waiter, lag: lag, now: began) }) {
        case .holds: waiter(true)
        case .wait: break
        case .ask:
            let stop = schedule(limits.freshMilliseconds) { [self] in
                end(partition, began, isAnswered: false)
            }
            ask(partition) { [self] isAnswered in
                stop()
                end(partition, began, isAnswered: isAnswered)
            }
        }
    }

    private func end(_ partition: PartitionID, _ began: MonotonicTime, isAnswered: Bool) {
        let lag = lag(partition)
        let (waiters, holds) = update(partition) { [now = now()] in
            $0.end(began, isAnswered: isAnswered, lag: lag, now: now)
        }
        for waiter in waiters { waiter(holds) }
    }
}
