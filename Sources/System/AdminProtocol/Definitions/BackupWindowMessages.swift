/// The arguments of `backup.keep` and `backup.preview`.
package struct BackupKeepRequest: Codable, Sendable {
    package let days: Int64
    /// Whether the change may delete backups. A remote caller then needs two-person approval.
    package var shorten: Bool

    package init(days: Int64, shorten: Bool = false) {
        self.days = days
        self.shorten = shorten
    }
}

/// The result of `backup.keep` and `backup.preview`. Times are in milliseconds since the Unix
/// epoch.
package struct BackupKeepResponse: Codable, Sendable {
    package let windowDays: Int64
    package var scheduledWindow: ScheduledBackupWindow?
    package let contentRemoval: ContentRemoval
    /// What each target loses, or nil if the change does not shorten the window.
    package var deletes: [Deletion]?

    package init(windowDays: Int64, contentRemoval: ContentRemoval) {
        self.windowDays = windowDays
        self.contentRemoval = contentRemoval
    }

    /// The objects that a shorter window would delete from one target now.
    package struct Deletion: Codable, Sendable {
        package let target: String
        package var objects: Int64?
        package var sizeBytes: Int64?
        /// The earliest time that can be restored, before and after the change.
        package var historyStartsAt: Int64?
        package var newHistoryStartsAt: Int64?
        /// The reason why the target could not be read.
        package var error: String?

        package init(target: String) { self.target = target }
    }
}

/// A shorter backup window that has not taken effect yet, and can still be cancelled.
package struct ScheduledBackupWindow: Codable, Sendable {
    package let days: Int64
    package let effectiveAt: Int64

    package init(days: Int64, effectiveAt: Int64) {
        self.days = days
        self.effectiveAt = effectiveAt
    }
}

/// The longest times for which a message stays on disk after it has expired or been redacted.
package struct ContentRemoval: Codable, Sendable {
    package let fromNodesWithinSeconds: Int64
    package let fromTargetsWithinSeconds: Int64
    /// The event before which the times do not begin, if the removal is paused.
    package var delayedUntil: String?
    /// A note on the copies that the times do not cover. It is nil without a backup target.
    package var oldVersions: String?

    package init(fromNodesWithinSeconds: Int64, fromTargetsWithinSeconds: Int64) {
        self.fromNodesWithinSeconds = fromNodesWithinSeconds
        self.fromTargetsWithinSeconds = fromTargetsWithinSeconds
    }
}
