package import Primitives

/// The maximum age and the idle timeout of Matrix sessions.
package struct SessionLifetime: Sendable, Hashable {
    /// The time after a login at which the session expires, or 0 for no limit.
    package var ageMilliseconds: UInt64 = 0
    /// The time without a request after which a session expires, or 0 for no limit.
    package var idleMilliseconds: UInt64 = 0

    /// Returns the time at which a session expires, however often it is used.
    package func end(loggedInAt: WallTime) -> WallTime {
        ageMilliseconds == 0 ? .distantFuture : loggedInAt.adding(milliseconds: ageMilliseconds)
    }

    /// Returns the time at which a session expires unless it is used again.
    package func end(loggedInAt: WallTime, usedAt: WallTime) -> WallTime {
        let ageEnd = end(loggedInAt: loggedInAt)
        guard idleMilliseconds > 0 else { return ageEnd }
        return min(ageEnd, usedAt.adding(milliseconds: idleMilliseconds))
    }
}
