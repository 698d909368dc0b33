package import Primitives

/// Operations on the generation number of a login's refreshable tokens.
///
/// The lower 32 bits count the refreshes. The upper 32 bits are a nonce that distinguishes two
/// refreshes made with the same refresh token.
///
/// An app and its notification process may refresh concurrently and independently, and neither must
/// be logged out as a result. The refresh token before the latest used one therefore stays valid
/// for a grace period. Each refresh moves the caller ahead of all other holders. If two holders
/// continue independently, for example after a token is stolen, one is locked out once the other
/// has refreshed twice. `RefreshHistory` detects holders that take turns.
package enum RefreshGeneration {
    /// The default time for which the previous refresh token stays valid, in milliseconds.
    package static let grace = millisecondsPerDay

    /// Returns the generation for newly issued tokens.
    ///
    /// - Parameter used: The latest generation that the client has used.
    package static func next(
        after generation: UInt64,
        latestUsed used: UInt64,
        nonce: UInt32
    ) -> UInt64 {
        UInt64(nonce) << 32 | UInt64(max(count(generation), count(used)) &+ 1)
    }

    package static func isLater(_ generation: UInt64, than other: UInt64) -> Bool {
        count(generation) > count(other)
    }

    /// Returns whether a refresh token of `generation` is still valid, given the latest generation
    /// that the client has used.
    ///
    /// - Parameter confirmedAt: The time at which the client first used that generation.
    package static func isValid(
        _ generation: UInt64,
        latestUsed used: UInt64,
        confirmedAt: WallTime,
        now: WallTime,
        grace: UInt64 = RefreshGeneration.grace
    ) -> Bool {
        // If two tokens were issued concurrently, the server cannot know which one the client
        // stored.
        if count(generation) >= count(used) { return true }
        return count(generation) &+ 1 >= count(used) && grace > 0
            && now < confirmedAt.adding(milliseconds: grace)
    }

    /// Returns the number of refreshes from `earlier` to `later`, or 0 if `later` is not later.
    static func distance(from earlier: UInt64, to later: UInt64) -> UInt32 {
        max(count(later), count(earlier)) - count(earlier)
    }

    private static func count(_ generation: UInt64) -> UInt32 {
        UInt32(truncatingIfNeeded: generation)
    }
}
