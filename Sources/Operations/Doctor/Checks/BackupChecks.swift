import AdminProtocol
import Primitives

extension DoctorCheck {
    private static let recoveryKeyTestDaysMax: UInt64 = 365

    /// The checks of the backups and the media store.
    static let backups: [DoctorCheck] = [
        DoctorCheck(
            "backup-configured",
            .critical,
            "A backup is configured",
            fix: """
                Run `warbler backup start TARGET`, or `warbler backup resume` after a restore. See \
                `warbler guide BackUp`.
                """
        ) { try $0.backups.get().isEmpty ? "The server has no backup target." : nil },
        DoctorCheck(
            "backup-running",
            .critical,
            "No backup is stalled",
            fix: "Run `warbler backup status` to see the error, and repair the target."
        ) { snapshot in
            try snapshot.targets().filter(\.isStalled).map(\.target)
                .listed(as: "New data does not reach these targets")
        },
        DoctorCheck(
            "backup-location",
            .warning,
            "A backup is stored apart from the data",
            fix: "Add a target on another machine with `warbler backup start TARGET`."
        ) { snapshot in
            let targets = try snapshot.targets().map(\.target)
            guard targets.allSatisfy({ $0.hasPrefix("/") }) else { return nil }
            let (mounts, device) = (try snapshot.mounts.get(), try snapshot.dataMount().device)
            guard targets.allSatisfy({ mounts.mount(of: $0)?.device == device }) else { return nil }
            return targets.listed(as: "Every target is on the same file system as the data")
        },
        DoctorCheck(
            "backup-protection",
            .warning,
            "A backup is protected from a compromised node",
            fix: """
                Follow `warbler guide BackUp#protect-backups-from-ransomware`. If snapshots on the \
                storage server protect a target, add `--ignore backup-protection`.
                """
        ) { snapshot in
            let targets = try snapshot.targets()
            guard targets.allSatisfy({ $0.missingProtection != nil }) else { return nil }
            return targets.map { "\($0.target) (\($0.missingProtection ?? ""))" }
                .listed(as: "Cannot confirm that any target is protected")
        },
        DoctorCheck(
            "backup-drill",
            .critical,
            "The last restore drills passed",
            fix: """
                Run `warbler backup status` to see the error, then `warbler backup drill TARGET`. \
                If the failed drill used the recovery file, add `--recovery-file FILE`, because \
                ordinary drills do not test that file.
                """
        ) { snapshot in
            let targets = try snapshot.targets()
            let failed = targets.filter(\.hasDrillProblem).map(\.target)
            guard failed.isEmpty else {
                return failed.listed(as: "A drill has failed or is overdue for these targets")
            }
            let waiting = targets.filter { !$0.hasBeenDrilled }.map(\.target)
            if let reason = waiting.listed(as: "The first drill has not finished for") {
                throw NotRun.skipped(reason)
            }
            return nil
        },
        DoctorCheck(
            "backup-recovery-key",
            .warning,
            "The recovery key was tested within the last year",
            fix: "Run `warbler backup drill --recovery-file FILE` with the stored copy of the file."
        ) { snapshot in
            let limit = snapshot.now.subtracting(
                milliseconds: recoveryKeyTestDaysMax * millisecondsPerDay
            )
            return try snapshot.targets().filter { ($0.recoveryKeyTestedAt ?? .zero) < limit }
                .map(\.target).listed(as: "No recent restore with the recovery key is recorded for")
        },
        DoctorCheck(
            "media-store",
            .critical,
            "The media store is usable and intact",
            fix: "Run `warbler media store status`, and see `warbler guide Disk#use-a-media-store`."
        ) { snapshot in
            let store = try snapshot.mediaStore.get()
            if store.state == .absent { throw NotRun.notApplicable("No media store is in use.") }
            return store.nodes.filter { $0.error != nil }.map(\.name)
                .listed(as: "These nodes cannot use the media store")
                ?? (store.healthy ? nil : "Missing or corrupt files: \(store.damagedFiles).")
        },
    ]
}

extension DoctorSnapshot {
    /// Returns the backup targets, for a check that needs at least one.
    fileprivate func targets() throws -> [Backup] {
        let targets = try backups.get()
        guard !targets.isEmpty else { throw NotRun.notApplicable("No backup is configured.") }
        return targets
    }
}
