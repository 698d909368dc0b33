// swift-format-ignore-file

// The results of the `backup` and `snapshot` commands. Fields are encoded in the order of their
// declaration. Times are in milliseconds since the Unix epoch.

/// The result of `backup.status` and `backup.watch`.
package struct BackupStatusResponse: Codable, Sendable {
    package let healthy: Bool
    package let restoredUntil: Int64?
    package var restoringFiles: RestoringFiles?
    package let nextStep: String?
    package let windowDays: Int64
    package var scheduledWindow: ScheduledBackupWindow?
    package let historyStartsAt: Int64?
    package let contentRemoval: ContentRemoval
    package let targets: [Target]
    package var unrestorablePeriods: [Gap]?
    package let checks: [Check]?
    package let drills: [Drill]?
    package init(
        healthy: Bool, restoredUntil: Int64? = nil, nextStep: String? = nil, windowDays: Int64,
        historyStartsAt: Int64? = nil, contentRemoval: ContentRemoval, targets: [Target],
        checks: [Check]? = nil, drills: [Drill]? = nil
    ) {
        self.checks = checks
        (self.windowDays, self.contentRemoval) = (windowDays, contentRemoval)
        (self.healthy, self.restoredUntil, self.nextStep) = (healthy, restoredUntil, nextStep)
        (self.historyStartsAt, self.targets, self.drills) = (historyStartsAt, targets, drills)
    }

    /// The state of a backup target. The size of remote storage is nil.
    ///
    /// If this node cannot read the target, the values refer to the last confirmed state. Without
    /// such a state, they are nil.
    package struct Target: Codable, Sendable {
        package let target: String
        package var historyStartsAt: Int64?
        @Nullable package var restorableUntil: Int64?
        @Nullable package var lagSeconds: Int64?
        @Nullable package var pendingEntries: Int64?
        @Nullable package var fileLagSeconds: Int64?
        @Nullable package var pendingFiles: Int64?
        package let lostFiles: Int64
        @Nullable package var sizeBytes: Int64?
        package var healthy = false
        /// True if this node could not read the target in time, and absent otherwise.
        package var unconfirmed: Bool?
        package var unreachableSince: Int64?
        @Nullable package var error: String?
        /// Present if `error` is the failure of a restore drill.
        package var failedDrill: FailedDrill?
        /// The uploaded part of the base backup that must follow the replacement of stolen keys.
        /// Present until that base backup is complete.
        package var newBaseBytes: Int64?
        package init(target: String, lostFiles: Int64) {
            (self.target, self.lostFiles) = (target, lostFiles)
        }
    }

    /// A period that a target cannot restore.
    package struct Gap: Codable, Sendable {
        package let target: String
        package let startsAt, endsAt: Int64
        package let cause: GapCause
        package init(target: String, startsAt: Int64, endsAt: Int64, cause: GapCause) {
            (self.target, self.startsAt, self.endsAt, self.cause) = (target, startsAt, endsAt, cause)
        }
    }

    /// The reason why a period cannot be restored.
    package enum GapCause: String, AdminChoice { case interruption, damage }

    /// The failed restore drill that makes a target unhealthy.
    package struct FailedDrill: Codable, Sendable {
        package let withRecoveryKey: Bool
        /// Whether the target is up to date and would be healthy without this failure.
        package let isOnlyProblem: Bool
        package init(withRecoveryKey: Bool, isOnlyProblem: Bool) {
            (self.withRecoveryKey, self.isOnlyProblem) = (withRecoveryKey, isOnlyProblem)
        }
    }

    /// The result of the background check of a backup target.
    package struct Check: Codable, Sendable {
        package let target: String
        @Nullable package var lastCheckAt: Int64?
        @Nullable package var damagedFilesFound: Int64?
        @Nullable package var lostObjects: Int64?
        package init(
            target: String, lastCheckAt: Int64?, damagedFilesFound: Int64?, lostObjects: Int64?
        ) {
            (self.target, self.lastCheckAt) = (target, lastCheckAt)
            (self.damagedFilesFound, self.lostObjects) = (damagedFilesFound, lostObjects)
        }
    }

    /// The most recent restore drills of a backup target.
    package struct Drill: Codable, Sendable {
        package let target: String
        @Nullable package var lastDrillAt: Int64?
        package let result: DrillOutcome
        @Nullable package var durationSeconds: Int64?
        @Nullable package var recoveryKeyTestedAt: Int64?
        /// The time until a restored server is ready, according to the last successful drill.
        @Nullable package var estimatedRestoreSeconds: Int64?
        package init(
            target: String, lastDrillAt: Int64?, result: DrillOutcome, durationSeconds: Int64?,
            recoveryKeyTestedAt: Int64?, estimatedRestoreSeconds: Int64?
        ) {
            (self.target, self.lastDrillAt, self.result) = (target, lastDrillAt, result)
            self.durationSeconds = durationSeconds
            self.recoveryKeyTestedAt = recoveryKeyTestedAt
            self.estimatedRestoreSeconds = estimatedRestoreSeconds
        }
    }
}

/// The outcome of a restore drill. It is `pending` if the target has had no drill yet.
package enum DrillOutcome: String, AdminChoice { case pending, passed, partial, failed }

/// The result of `backup.start`. Without a status, the caller must repeat the request with a
/// recovery key.
package struct BackupStartResponse: Codable, Sendable {
    package let healthy: Bool?
    package let target: String
    package let recoveryKeyRequired: Bool?
    package let nextStep: String?
    package let restoredUntil, windowDays, historyStartsAt: Int64?
    package let targets: [BackupStatusResponse.Target]?
    package let drills: [BackupStatusResponse.Drill]?
    package init(target: String, status: BackupStatusResponse?, nextStep: String? = nil) {
        (self.target, self.nextStep) = (target, nextStep ?? status?.nextStep)
        windowDays = status?.windowDays
        recoveryKeyRequired = status == nil ? true : nil
        (healthy, targets, drills) = (status?.healthy, status?.targets, status?.drills)
        (restoredUntil, historyStartsAt) = (status?.restoredUntil, status?.historyStartsAt)
    }
}

/// The result of `backup.stop`.
package struct BackupStopResponse: Codable, Sendable {
    package let target: String
    package let dataRetained: Bool
    package init(target: String, dataRetained: Bool) {
        (self.target, self.dataRetained) = (target, dataRetained)
    }
}

/// The result of `backup.drill` and `backup.note-drill`.
package struct DrillResponse: Codable, Sendable {
    package let target: String
    package let restoredUntil, entries, messagesDecrypted, durationSeconds: Int64
    @Nullable package var firstSkippedPartition: Int64?
    package init(
        target: String, restoredUntil: Int64, entries: Int64, messagesDecrypted: Int64,
        durationSeconds: Int64, firstSkippedPartition: Int64?
    ) {
        (self.target, self.restoredUntil, self.entries) = (target, restoredUntil, entries)
        (self.messagesDecrypted, self.durationSeconds) = (messagesDecrypted, durationSeconds)
        self.firstSkippedPartition = firstSkippedPartition
    }
}

/// The result of `backup.history`: the recent restore drills of all targets, newest first.
package struct DrillHistoryResponse: Codable, Sendable {
    package let drills: [Drill]
    package init(drills: [Drill]) { self.drills = drills }

    /// One drill.
    package struct Drill: Codable, Sendable {
        package let beganAt: Int64
        package let target: String
        package let result: DrillOutcome
        package let withRecoveryKey: Bool
        package let durationSeconds, messagesDecrypted: Int64
        @Nullable package var error: String?
        package init(
            beganAt: Int64, target: String, result: DrillOutcome, withRecoveryKey: Bool,
            durationSeconds: Int64, messagesDecrypted: Int64, error: String?
        ) {
            (self.beganAt, self.target, self.result) = (beganAt, target, result)
            (self.withRecoveryKey, self.durationSeconds) = (withRecoveryKey, durationSeconds)
            self.messagesDecrypted = messagesDecrypted
            self.error = error
        }
    }
}

/// The result of `snapshot.export`.
package struct SnapshotResponse: Codable, Sendable {
    package let file: String
    package let timestamp, entries, sizeBytes: Int64
    package let recoveryKeyFingerprint: String
    @Nullable package var missingFiles: Int64?
    package init(
        file: String, timestamp: Int64, entries: Int64, sizeBytes: Int64,
        recoveryKeyFingerprint: String, missingFiles: Int64?
    ) {
        (self.file, self.timestamp, self.entries) = (file, timestamp, entries)
        (self.sizeBytes, self.recoveryKeyFingerprint) = (sizeBytes, recoveryKeyFingerprint)
        self.missingFiles = missingFiles
    }
}
