package import MatrixModel
import Synchronization

/// Per-user counters of resources in use on this node, such as uploaded bytes that are not yet
/// recorded, or transfers.
package final class InFlightCounters: Sendable {
    private let amounts = Mutex<[UserID: UInt64]>([:])

    package init() {}

    /// Reserves an amount for a user. Returns false and reserves nothing if the total would exceed
    /// `left`.
    package func reserve(_ more: UInt64, for user: UserID, of left: UInt64) -> Bool {
        amounts.withLock { amounts in
            let taken = amounts[user] ?? 0
            guard taken <= left, more <= left - taken else { return false }
            if more > 0 { amounts[user] = taken + more }
            return true
        }
    }

    package func release(_ count: UInt64, of user: UserID) {
        guard count > 0 else { return }
        amounts.withLock { amounts in
            let left = (amounts[user] ?? 0) - count
            amounts[user] = left > 0 ? left : nil
        }
    }
}
