package import Primitives

/// Which renewal of a login's tokens something is of. The lower half counts them. The upper half is a mark that tells
/// apart what two got for the same refresh token.
///
/// An app and its notifications renew at once, each for itself, and neither may be thrown out for it. So beside the latest
/// refresh token that was used, the one before holds as well, for a day. Whoever renews is ahead of all others by that:
/// of two who each go on by themselves, as where a token was stolen, one is out when the other has renewed twice.
package enum Renewal {
    /// Milliseconds that the refresh token before the last still holds.
    package static let grace: UInt64 = 24 * 3_600 * 1_000

    /// - Parameter used: the latest whose tokens the client uses.
    package static func next(after renewal: UInt64, beside used: UInt64, mark: UInt32) -> UInt64 {
        UInt64(mark) << 32 | UInt64(max(count(renewal), count(used)) &+ 1)
    }

    package static func isLater(_ renewal: UInt64, than other: UInt64) -> Bool {
        count(renewal) > count(other)
    }

    /// Whether a refresh token still holds, where the client uses what another renewal gave it.
    /// - Parameter takenUpAt: when it began to.
    package static func holds(
        _ renewal: UInt64,
        beside used: UInt64,
        takenUpAt: WallTime,
        now: WallTime
    ) -> Bool {
        // Of two that were given out at once, nobody knows which one the phone has kept.
        if count(renewal) >= count(used) { return true }
        return count(renewal) &+ 1 >= count(used) && now < takenUpAt.adding(milliseconds: grace)
    }

    private static func count(_ renewal: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: renewal) }
}
