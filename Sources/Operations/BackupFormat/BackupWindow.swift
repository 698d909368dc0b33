package import Primitives

/// The period within which every point in time can be restored, and the other periods that
/// determine when objects leave a backup target. All durations are in milliseconds.
package struct BackupWindow: Hashable, Sendable {
    /// The number of days for which a target keeps destroyed keys and deleted files.
    package static let keyDays: UInt64 = 7
    /// The number of days for which a target keeps small log objects after they have been merged,
    /// because a running restore may still read them.
    package static let smallObjectDays: UInt64 = 2
    /// The number of days for which a shorter window can be cancelled. It covers a weekend.
    package static let delayDays: UInt64 = 3

    package var days: UInt64
    /// The length of a day, which tests shorten.
    package var day: UInt64
    /// The time at which a shorter window last took effect, or zero.
    package var shortenedAt: WallTime

    package init(days: UInt64, day: UInt64, shortenedAt: WallTime = .zero) {
        self.days = days
        self.day = day
        self.shortenedAt = shortenedAt
    }

    /// The longest interval between two base backups.
    package var baseInterval: UInt64 { days * day / 4 }

    /// The longest time for which a target keeps content that no current Raft snapshot or later log
    /// entry contains. The additional day allows for writing a base backup and for deleting
    /// objects.
    package var removalTime: UInt64 { baseInterval + (max(days, Self.smallObjectDays) + 1) * day }

    /// Returns the window of the timeline before a restore. A restore can return to a shorter
    /// window, which must not delete that timeline without a confirmation.
    package func days(of branch: BackupManifest.Branch) -> UInt64 {
        shortenedAt > branch.at ? days : max(days, branch.earlier.windowDays)
    }

    /// Returns whether `time` is at least `days` days before `now`.
    func isOlder(_ time: WallTime, thanDays days: UInt64, at now: WallTime) -> Bool {
        time.adding(milliseconds: days * day) <= now
    }
}
