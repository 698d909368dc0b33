package import Primitives

/// The schedule for restore drills: shortly after a backup is started and then weekly, at night if
/// possible.
package enum DrillSchedule {
    private static let day = millisecondsPerDay
    /// The delay before the first drill, in milliseconds, because a new backup is not yet complete.
    private static let first: UInt64 = 10_000
    private static let nightHours = 1...4
    /// The time without a successful drill after which an alert is raised, in milliseconds.
    package static let lateAfter = 15 * day

    /// Returns whether a drill should start now.
    ///
    /// - Parameter last: The start time of the last drill, or nil if there was none.
    /// - Parameter isDone: Whether the last drill succeeded and had enough space for all data.
    /// - Parameter hour: The local hour of the day.
    package static func isDue(
        startedAt: WallTime,
        last: WallTime?,
        isDone: Bool,
        now: WallTime,
        hour: Int
    ) -> Bool {
        guard let last else { return now >= startedAt.adding(milliseconds: first) }
        // The last drill is dated in the future, so the clock was wrong.
        guard last <= now.adding(milliseconds: day) else { return true }
        let age = now.milliseconds(since: last)
        let wanted = isDone ? 7 * day : day
        // Allow the drill to start slightly early, so that it runs at about the same time of night.
        return age >= wanted + day || age >= wanted - day / 4 && nightHours.contains(hour)
    }
}
