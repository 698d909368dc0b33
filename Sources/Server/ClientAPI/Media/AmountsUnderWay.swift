package import MatrixModel
import Synchronization

/// What each person has under way at this node: bytes that take space before they are recorded, or transfers.
package final class AmountsUnderWay: Sendable {
    private let amounts = Mutex<[UserID: UInt64]>([:])

    package init() {}

    /// Counts so much more for a user; false, and nothing is counted, where that is more than they have left.
    package func take(_ more: UInt64, for user: UserID, of left: UInt64) -> Bool {
        amounts.withLock { amounts in
            let taken = amounts[user] ?? 0
            guard taken <= left, more <= left - taken else { return false }
            if more > 0 { amounts[user] = taken + more }
            return true
        }
    }

    package func giveBack(_ count: UInt64, of user: UserID) {
        guard count > 0 else { return }
        amounts.withLock { amounts in
            let left = (amounts[user] ?? 0) - count
            amounts[user] = left > 0 ? left : nil
        }
    }
}
