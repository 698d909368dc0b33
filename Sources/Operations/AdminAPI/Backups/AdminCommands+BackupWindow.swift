import AdminProtocol
import BackupFormat
import BackupService
import ClusterService
import Configuration
import Dispatch
import Homeserver
import MultiRaft
import Platform
import Primitives

/// The commands that show and change the backup window.
extension AdminCommands {
    /// The shortest allowance for taking a Raft snapshot and compacting the databases, in seconds.
    private static var removalSlackMin: Int { 20 }

    /// Returns the backup window, including any change that another node has acknowledged.
    private func latestBackupWindow() throws -> BackupWindow {
        try waiting { [node] in try await node.readBarrier([.control]) }
        return try backupWindow()
    }

    func backupWindow() throws -> BackupWindow {
        try source.backupWindow(daySeconds: configuration.testing.backupDaySeconds)
    }

    /// Returns the shorter window that is waiting to take effect, if any.
    func scheduledBackupWindow() throws -> ScheduledBackupWindow? {
        let row = try node.view().reader(.control).scheduledBackupWindow()
        guard let row, row.shortenedAt > source.clusterTime ?? .now else { return nil }
        let time = Int64(clamping: row.shortenedAt.milliseconds)
        return ScheduledBackupWindow(days: Int64(row.days), effectiveAt: time)
    }

    /// The delay of a shorter window in milliseconds.
    private var shorteningDelay: UInt64 {
        BackupWindow.delayDays * UInt64(configuration.testing.backupDaySeconds) * 1_000
    }

    /// Returns the longest times for which expired and redacted content stays on disk.
    func contentRemoval(with window: BackupWindow) -> ContentRemoval {
        let settings = configuration.testing
        let snapshot =
            settings.expiryIntervalSeconds + settings.snapshotIntervalSeconds
            + max(settings.backupDaySeconds / 24, Self.removalSlackMin)
        var removal = ContentRemoval(
            fromNodesWithinSeconds: Int64(snapshot + settings.truncationWaitSeconds),
            fromTargetsWithinSeconds: Int64(snapshot) + Int64((window.removalTime + 999) / 1_000)
        )
        if view.snapshotsPaused {
            removal.delayedUntil = "the upgrade is finalized or rolled back"
        } else if source.isRestoringFiles() {
            removal.delayedUntil = "all uploaded files are restored"
        }
        if (try? backupPlans().isEmpty) != true {
            removal.oldVersions =
                "if the storage keeps any, an erasure is final only when they expire"
        }
        return removal
    }

    /// Returns what a new backup window would delete, without changing anything.
    func previewBackupWindow(
        _ request: BackupKeepRequest
    ) throws -> BackupKeepResponse {
        let (old, now) = (try latestBackupWindow(), source.clusterTime ?? .now)
        let window = BackupWindow(days: try request.validDays(), day: old.day, shortenedAt: now)
        let (plans, beginning) = (try backupPlans(), try source.beginning())
        let deadline = DispatchTime.now() + .seconds(Self.checkTimeoutSeconds)
        let checks = plans.map {
            startCheck(of: $0.target, $0.plan, deadline: deadline, withSizes: true)
        }
        var shortens = window.days < old.days
        var deletes: [BackupKeepResponse.Deletion] = []
        for (plan, check) in zip(plans, checks) {
            let found = check()
            var deletion = BackupKeepResponse.Deletion(target: plan.target)
            deletion.error = found.errorMessage ?? (found.isRead ? nil : Self.notResponding)
            if var before = found.newest {
                shortens = shortens || before.branches.contains { old.days(of: $0) > window.days }
                before.expire(outside: old, at: now)
                var after = before
                after.expire(outside: window, at: now)
                let removed = Set(before.objects).subtracting(after.objects)
                deletion.objects = Int64(removed.count)
                let bytes: Int64 = removed.reduce(0) {
                    $0 + Int64(found.sizes[ByteString($1.name)] ?? 0)
                }
                deletion.sizeBytes = found.isRead ? bytes : nil
                deletion.historyStartsAt = before.historyStart(notBefore: beginning)
                deletion.newHistoryStartsAt = after.historyStart(notBefore: beginning)
            }
            deletes.append(deletion)
        }
        var response = keepResponse(window)
        response.deletes = shortens ? deletes : nil
        if shortens {
            let time = Int64(now.adding(milliseconds: shorteningDelay).milliseconds)
            response.scheduledWindow = .init(days: request.days, effectiveAt: time)
        }
        return response
    }

    func setBackupWindow(_ request: BackupKeepRequest) throws -> BackupKeepResponse {
        let days = try request.validDays()
        if request.shorten {
            let change = ShortenBackupWindow(days: days, delayMilliseconds: shorteningDelay)
            _ = try submit(.shortenBackupWindow(change), to: .control)
        } else {
            let change = SetBackupWindow(days: days, mayShorten: false)
            _ = try submit(.setBackupWindow(change), to: .control)
        }
        shipper.wake()
        var response = keepResponse(try latestBackupWindow())
        response.scheduledWindow = try scheduledBackupWindow()
        return response
    }

    private func keepResponse(_ window: BackupWindow) -> BackupKeepResponse {
        .init(windowDays: Int64(window.days), contentRemoval: contentRemoval(with: window))
    }
}

extension BackupKeepRequest {
    fileprivate func validDays() throws -> UInt64 {
        guard let days = UInt64(exactly: days), BackupWindowRow.allowedDays.contains(days) else {
            throw AdminFailure.badArgument("The backup window must be 1 to 36,500 days long.")
        }
        return days
    }
}

extension BackupManifest {
    /// Returns the earliest time that can be restored, in milliseconds since the Unix epoch.
    ///
    /// - Parameter beginning: The time of the cluster's first log entry, if it is known.
    func historyStart(notBefore beginning: HybridTimestamp?) -> Int64? {
        earliestClock.map { Int64(start($0.wallTime, notBefore: beginning?.wallTime).milliseconds) }
    }
}
