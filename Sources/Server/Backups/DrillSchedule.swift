package import Primitives

/// When a backup is restored for practice: at once when it is new, and then every week, at night where that is possible.
package enum DrillSchedule {
    private static let day: UInt64 = 24 * 3_600_000
    /// What was just begun is not whole yet.
    private static let first: UInt64 = 10_000
    private static let nightHours = 1...4
    /// An alarm, where none went well for so long.
    package static let lateAfter = 15 * day

    /// - Parameters:
    ///   - last: When the last one began; nil for none.
    ///   - isDone: Whether it went well and had room for everything.
    ///   - hour: Of the day, where the machine is.
    package static func isDue(
        startedAt: WallTime,
        last: WallTime?,
        isDone: Bool,
        now: WallTime,
        hour: Int
    ) -> Bool {
        guard let last else { return now >= startedAt.adding(milliseconds: first) }
        // The clock was wrong then.
        guard last <= now.adding(milliseconds: day) else { return true }
        let age = now.milliseconds(since: last)
        let wanted = isDone ? 7 * day : day
        // A night begins at about the same time again.
        return age >= wanted + day || age >= wanted - day / 4 && nightHours.contains(hour)
    }
}
