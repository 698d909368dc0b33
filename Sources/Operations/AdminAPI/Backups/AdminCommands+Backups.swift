import AdminProtocol
import BackupFormat
import BackupService
import ClusterService
import Configuration
import Dispatch
import Encryption
import Glibc
import Homeserver
import KeyFiles
import MultiRaft
import Platform
import Primitives

/// The commands for continuous backups.
extension AdminCommands {
    /// The lag at which a target counts as unhealthy.
    static var lagSecondsMax: UInt64 { 30 }
    /// The time limit for checking the targets. A directory that is mounted from another machine
    /// may never respond.
    static var checkTimeoutSeconds: Int { 5 }
    static var resumeAdvice: String {
        "A restore or a recovery has stopped the backups. Run `warbler backup resume --recovery-file "
            + "FILE`. If the server keys were replaced, first run `warbler backup reissue`, or use an "
            + "empty target."
    }

    func backupPlans() throws -> [(target: String, plan: BackupPlan)] {
        try node.view().reader(.control).backupPlans()
    }

    /// Returns the backup keys once this node has applied every rotation.
    func currentBackupKeys() throws -> BackupKeys {
        try waiting { [node] in try await node.readBarrier([.keys]) }
        return try source.backupKeys
    }

    /// Throws unless a target's name is valid and all nodes can use its rclone settings.
    func checkTarget(
        _ name: String,
        access: String,
        of purpose: String,
        _ code: ErrorCode
    ) throws {
        guard name.hasPrefix("/") || !access.isEmpty, name.utf8.count <= PATH_MAX,
            name.unicodeScalars.allSatisfy({ $0.value >= 0x20 }),
            !name.contains(where: \.isNewline)
        else {
            throw AdminFailure.badArgument(
                "The \(purpose) must be an absolute path or an rclone remote (NAME:PATH), and "
                    + "must not contain control characters or exceed \(PATH_MAX) bytes."
            )
        }
        guard !access.isEmpty else { return }
        do {
            let settings = try RemoteSettings(section: access)
            do { try settings.checkSuitsNewTarget() } catch {
                // After a restore, only the target itself shows that it is not new.
                let store = try node.view().reader(.control).mediaStore()
                guard
                    try store?.target == name
                        || backupPlans().contains(where: { $0.target == name })
                        || (try? source.open(name, access: access, fence: nil).storage
                            .read(BackupTarget.identity)) != nil
                else { throw error }
            }
        } catch {
            throw AdminFailure(code, "Cannot use the \(purpose): \(error)")
        }
    }

    func startBackup(_ request: BackupStartRequest) throws -> BackupStartResponse {
        let given = request.target
        // A caller without a recovery key omits the recipient, to find out whether it must create a
        // key.
        let recipient = try request.recipient.map(recipient(from:))
        let access = request.access ?? ""
        try checkTarget(given, access: access, of: "backup target", .backupTarget)
        let keys = try currentBackupKeys()
        var (target, id) = try prepare(given, access)
        if let known = try backupPlans().first(where: { $0.plan.id == id }) {
            guard let recipient, known.plan.recipient == recipient.bytes else {
                throw Self.recoveryKeyMismatch(known.target, known.plan.recipient)
            }
            if try keys.open(access: known.plan.access) != access {
                // The credentials of the remote storage have changed.
                let path = RecoveryFile.remote(of: known.target)?.path
                guard path == RecoveryFile.remote(of: target)?.path else {
                    throw AdminFailure.badArgument(
                        "\(target) is already a backup target with the name \(known.target). Use "
                            + "that name, or first run `warbler backup stop \(known.target)`."
                    )
                }
                var plan = known.plan
                plan.access = keys.seal(access: access)
                let change = SetBackupPlan(target: known.target, plan: plan)
                _ = try submit(.setBackupPlan(change), to: .control)
            }
            return try startResponse(for: known.target)
        }
        do {
            let storage = try source.open(target, access: access, fence: nil)
            if let found = try keys.newestManifest(in: storage, isStrict: true)?.manifest {
                guard let recipient, found.recipient == recipient.fingerprint else {
                    throw Self.recoveryKeyMismatch(target, found.recipient)
                }
                let lineage = try source.lineage()
                guard BackupManifest.common(lineage, found.lineage) != nil else {
                    throw AdminFailure(
                        .backupTarget,
                        "The backup target \(target) is now used by a server that "
                            + "was restored from it. Choose an empty directory."
                    )
                }
                if lineage != found.lineage {
                    try checkWriterHasStopped(of: target, storage, after: found, keys)
                    if request.onlyCheck == true { return .init(target: target, status: nil) }
                    id = Entropy.bytes(id.count)
                    try storage.take(over: id)
                    try storage.removeInquiry()
                } else if let cut = try node.cutClosedLogs() {
                    _ = try source.checkProof(of: found, in: cut)
                }
            }
        } catch let failure as AdminFailure { throw failure } catch {
            throw AdminFailure(
                .backupTarget,
                "Cannot use the backup target \(target): \(error)"
            )
        }
        guard let recipient, request.onlyCheck != true else {
            return BackupStartResponse(target: target, status: nil)
        }
        let plan = BackupPlan(
            recipient: recipient.bytes,
            id: id,
            access: keys.seal(access: access),
            startedAt: WallTime.now
        )
        _ = try submit(.setBackupPlan(SetBackupPlan(target: target, plan: plan)), to: .control)
        shipper.wake()
        return try startResponse(for: target)
    }

    /// Throws unless the server from which this one was restored has stopped using a target.
    private func checkWriterHasStopped(
        of name: String,
        _ target: BackupTarget,
        after newest: BackupManifest,
        _ keys: BackupKeys
    ) throws {
        let restoredAt = try node.view().reader(.control).restorations().last?.at ?? .distantFuture
        let seconds = configuration.testing.backupRetrySeconds
        if try target.isWriterRunning(after: newest, keys: keys, checkSeconds: seconds) {
            view.splitBrain.recordWriter("the server that writes to \(name)")
            throw AdminFailure(
                .clusterSplit,
                "The original server is running, and keeps the backup target \(name). If this "
                    + "server is a rehearsal, uninstall it when you are done. Otherwise, stop all "
                    + "nodes of the original, and restore again."
            )
        }
        // A time in the future shows only that the clocks of the two machines differ.
        guard newest.writtenAt > restoredAt, newest.writtenAt <= .now else { return }
        throw AdminFailure(
            .clusterSplit,
            "The original server wrote to \(name) at \(utc(newest.writtenAt)), after this server "
                + "was restored, so the target has data that this server lacks. Restore again, or "
                + "back this server up to an empty target with a new recovery file."
        )
    }

    private func startResponse(for target: String) throws -> BackupStartResponse {
        let status = try backupStatus()
        let isFirst = status.targets.contains { $0.restorableUntil == nil && $0.error == nil }
        let nextStep = "The first backup is in progress. Run `warbler backup status` to follow it."
        return .init(target: target, status: status, nextStep: isFirst ? nextStep : nil)
    }

    private static func recoveryKeyMismatch(_ target: String, _ key: [UInt8]) -> AdminFailure {
        guard let known = try? RecoveryRecipient(key) else {
            return AdminFailure(
                .backupTarget,
                "The stored settings of the backup target \(target) are corrupt. Remove "
                    + "the target with `warbler backup stop`, then add it again with `warbler "
                    + "backup start`."
            )
        }
        return recoveryKeyMismatch(target, known.fingerprint)
    }

    private static func recoveryKeyMismatch(_ target: String, _ key: KeyFingerprint) -> AdminFailure
    {
        AdminFailure(
            .backupTarget,
            "The backup target \(target) already contains a backup for the "
                + "recovery key with the fingerprint \(key). Specify the matching file "
                + "with --recovery-file, or choose an empty directory."
        )
    }

    /// Prepares a target and returns its ID and canonical name, so that different spellings of one
    /// directory refer to the same target.
    private func prepare(
        _ given: String,
        _ access: String
    ) throws -> (target: String, id: [UInt8]) {
        do {
            let name = access.isEmpty ? try resolvingOwnLinks(given) : given
            let target = try source.open(name, access: access, fence: nil)
            try MediaBucket.checkAbsent(in: target.storage)
            return (name, try target.prepare(id: Entropy.bytes(16)))
        } catch {
            throw AdminFailure(
                ArchiveError.versionCode(of: error) ?? ErrorCode.backupTarget,
                "Cannot use the backup target \(given): \(error)"
            )
        }
    }

    func stopBackup(_ request: BackupStopRequest) throws -> BackupStopResponse {
        let target = request.target
        guard try backupPlans().contains(where: { $0.target == target }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message:
                    "\(target) is not a backup target. Run `warbler backup status` to "
                    + "list the targets."
            )
        }
        _ = try submit(.setBackupPlan(SetBackupPlan(target: target, plan: nil)), to: .control)
        return BackupStopResponse(target: target, dataRetained: true)
    }

    /// Returns the backup status. It is read from the targets themselves, so any node can report
    /// it.
    func backupStatus() throws -> BackupStatusResponse {
        let plans = try backupPlans()
        let drills = try plans.map { try self.drills(of: $0.target, $0.plan) }
        // All targets share one deadline, so that several unresponsive targets delay the command
        // once.
        let deadline = DispatchTime.now() + .seconds(Self.checkTimeoutSeconds)
        let checks = plans.map { startCheck(of: $0.target, $0.plan, deadline: deadline) }
        let (beginning, window) = (try source.beginning(), try backupWindow())
        let results = checks.map { $0() }
        let rows = plans.indices.map { index in
            let found = results[index]
            var target = row(plans[index].target, plans[index].plan, found, drills[index])
            target.historyStartsAt = found.newest?.historyStart(notBefore: beginning)
            return target
        }
        let restored = try node.view().reader(.control).restorations().last
        let pause: String? =
            rows.allSatisfy { $0.newBaseBytes == nil }
            ? nil : "Stolen keys were replaced. The backup continues after a new base backup."
        var status = BackupStatusResponse(
            healthy: !rows.isEmpty && rows.allSatisfy(\.healthy),
            restoredUntil: restored.map { Int64($0.restorePoint.milliseconds) },
            nextStep: restored != nil && plans.isEmpty ? Self.resumeAdvice : pause,
            windowDays: Int64(window.days),
            historyStartsAt: rows.compactMap(\.historyStartsAt).min(),
            contentRemoval: contentRemoval(with: window),
            targets: rows,
            checks: plans.isEmpty ? nil : zip(plans, results).map { checkRow($0.target, $1) },
            drills: plans.isEmpty ? nil : zip(plans, drills).map { drillRow($0.target, $1) }
        )
        status.scheduledWindow = try scheduledBackupWindow()
        let gaps = zip(plans, results).flatMap { gapRows($0.target, $1, notBefore: beginning) }
        status.unrestorablePeriods = gaps.isEmpty ? nil : gaps
        status.restoringFiles = source.fileRestorer?.status
        return status
    }

    /// Returns the backup status. If a target is unhealthy, it first waits for the next report of
    /// the node that writes the backup.
    func nextBackupStatus() throws -> BackupStatusResponse {
        let status = try backupStatus()
        if status.targets.allSatisfy(\.healthy) { return status }
        shipper.awaitReport(seconds: Self.checkTimeoutSeconds)
        return try backupStatus()
    }

    private func gapRows(
        _ target: String,
        _ found: TargetCheck,
        notBefore beginning: HybridTimestamp?
    ) -> [BackupStatusResponse.Gap] {
        (found.newest?.gaps(notBefore: beginning?.wallTime) ?? []).map { gap in
            BackupStatusResponse.Gap(
                target: target,
                startsAt: Int64(clamping: gap.period.lowerBound.milliseconds),
                endsAt: Int64(clamping: gap.period.upperBound.milliseconds),
                cause: gap.isDamage ? .damage : .interruption
            )
        }
    }

    private func checkRow(_ target: String, _ found: TargetCheck) -> BackupStatusResponse.Check {
        let state = found.newest?.check ?? BackupCheckState()
        return .init(
            target: target,
            lastCheckAt: state.completedAt > .zero
                ? Int64(clamping: state.completedAt.milliseconds) : nil,
            damagedFilesFound: found.isUnknown ? nil : Int64(clamping: state.foundCount),
            lostObjects: found.isUnknown ? nil : Int64(state.lostCount)
        )
    }

    struct TargetCheck: Sendable {
        /// The newest manifest, or the last confirmed one unless `isRead` is true.
        var newest: BackupManifest?
        var isRead = false
        var failingSince: WallTime?
        /// The pending files, if they are more recent than those in `newest`.
        var files: BackupManifest.Files?
        var bytes: Int?
        /// The size of the unfinished base backup, if `newest` has a stolen signer.
        var newBaseBytes: Int?
        /// The size of each large object, by name, if the sizes were requested.
        var sizes: [ByteString: Int] = [:]
        var errorMessage: String?

        var isUnknown: Bool { !isRead && newest == nil }
    }

    /// Returns what this node knows about a target without reading it.
    func lastConfirmed(_ plan: BackupPlan) -> TargetCheck {
        guard let keys = try? source.backupKeys else { return TargetCheck() }
        let state = shipper.confirmed.state(of: plan.id, keys: keys)
        return TargetCheck(
            newest: state.manifest,
            failingSince: state.failingSince,
            files: state.files
        )
    }

    /// Reads a target's state in the background. The returned function waits until `deadline`.
    func startCheck(
        of target: String,
        _ plan: BackupPlan,
        deadline: DispatchTime,
        withSizes: Bool = false
    ) -> () -> TargetCheck {
        let done = DispatchSemaphore(value: 0)
        let source = self.source
        let found = Shared<TargetCheck?>(nil)
        DispatchQueue(label: "backup-check").async { [shipper] in
            // Only one check of a target runs at a time, so a hung target blocks only one thread.
            while !shipper.beginProbe(at: target) {
                guard .now() < deadline else { return }
                usleep(20_000)
            }
            defer { shipper.endProbe(at: target) }
            var seen = TargetCheck()
            do {
                let keys = try source.backupKeys
                // The attempt counts as a failure until it succeeds, because it may never return.
                shipper.confirmed.setFailing(since: .now, of: plan.id, keys: keys)
                let storage = try source.open(target, by: plan, fence: nil)
                try storage.check(id: plan.id)
                if let read = try keys.newestManifest(in: storage) {
                    seen.newest = read.manifest
                    if read.isTrusted {
                        shipper.confirmed.record(read.manifest, of: plan.id, keys: keys)
                    } else {
                        seen.newBaseBytes = try storage.unfinishedBaseBytes(after: read.manifest)
                    }
                }
                seen.isRead = true
                shipper.confirmed.setFailing(since: nil, of: plan.id, keys: keys)
                if let newest = seen.newest, let cut = try source.node.cutClosedLogs() {
                    _ = try source.checkProof(of: newest, in: cut)
                }
                for kind in withSizes ? [BackupTarget.Kind.base, .merged] : [] {
                    for (name, bytes) in try storage.storage.files(in: kind.rawValue) {
                        seen.sizes[ByteString("\(kind)/\(name)")] = bytes
                    }
                }
                // Computing the size of remote storage would take too long.
                if plan.access.isEmpty { seen.bytes = try storage.size }
            } catch { seen.errorMessage = "\(error)" }
            found.withLock { $0 = seen }
            done.signal()
        }
        return {
            _ = done.wait(timeout: deadline)
            let seen = found.withLock { $0 }
            var known = self.lastConfirmed(plan)
            if var seen, seen.isRead {
                // A target that is full can be read, but its manifest lacks the newest files.
                if self.shipper.failure(of: target) != nil { seen.files = known.files }
                return seen
            }
            // A target that is merely slow has no error.
            let limit = known.failingSince?.adding(milliseconds: Self.lagSecondsMax * 1_000)
            let isSilent = limit.map { $0 < WallTime.now } ?? false
            known.errorMessage = seen?.errorMessage ?? (isSilent ? Self.notResponding : nil)
            return known
        }
    }

    static var notResponding: String { "the target is not responding" }

    /// Returns the number of log entries that a target lacks, and the age of the oldest one.
    private func lag(
        of found: TargetCheck,
        _ plan: BackupPlan
    ) -> (entries: UInt64, seconds: UInt64) {
        let ends = found.newest?.ends ?? [:]
        let waiting = source.shippedEnds.reduce(0 as UInt64) { sum, end in
            sum + end.value.raw - min(end.value.raw, ends[end.key]?.raw ?? 0)
        }
        guard waiting > 0 else { return (0, 0) }
        var age = shipper.ages.nanoseconds(behind: ends, now: .now) / 1_000_000
        let (now, begun) = (WallTime.now, plan.startedAt)
        if !found.isRead, let known = found.newest {
            age = shipper.ages.nanoseconds(behind: known, now: .now, wall: now) / 1_000_000
        }
        return (waiting, (begun < now ? min(age, now.milliseconds(since: begun)) : age) / 1_000)
    }

    func row(
        _ target: String,
        _ plan: BackupPlan,
        _ found: TargetCheck,
        _ drills: DrillStatus
    ) -> BackupStatusResponse.Target {
        let damage = found.newest?.damagedObjects.first.map {
            "\($0.name) is missing or corrupt; the server is writing a replacement"
        }
        let copyError: String? =
            shipper.failure(of: target) ?? found.errorMessage
            ?? found.newest.flatMap(source.stallDescription) ?? damage
        let lostFiles = Int64(source.replicator?.lost ?? 0)
        var status = BackupStatusResponse.Target(target: target, lostFiles: lostFiles)
        status.error = copyError ?? (drills.errorMessage.isEmpty ? nil : drills.errorMessage)
        var isCurrent = false
        if !found.isUnknown {
            let (entries, seconds) = lag(of: found, plan)
            let (files, now) = (found.files ?? found.newest?.files ?? .init(), WallTime.now)
            let fileSeconds =
                files.waiting == 0 ? 0 : now.milliseconds(since: min(now, files.since)) / 1_000
            status.lagSeconds = Int64(seconds)
            status.pendingEntries = Int64(entries)
            status.fileLagSeconds = Int64(fileSeconds)
            status.pendingFiles = Int64(clamping: files.waiting)
            if let newest = found.newest, newest.state.clock > .zero {
                status.restorableUntil = Int64(newest.state.clock.milliseconds)
                // After a restore, the target at first has only the backup of the earlier timeline.
                let isOwn = newest.lineage == (try? source.lineage()) && found.newBaseBytes == nil
                isCurrent =
                    isOwn && !newest.needsBase && max(seconds, fileSeconds) < Self.lagSecondsMax
            }
        }
        if !found.isRead {
            status.unconfirmed = true
            if found.errorMessage != nil || shipper.failure(of: target) != nil {
                status.unreachableSince = found.failingSince.map {
                    Int64(clamping: $0.milliseconds)
                }
            }
        }
        status.healthy = status.error == nil && isCurrent
        status.sizeBytes = found.bytes.map { Int64($0) }
        status.newBaseBytes = found.newBaseBytes.map { Int64($0) }
        if copyError == nil, drills.hasFailed {
            status.failedDrill = BackupStatusResponse.FailedDrill(
                withRecoveryKey: drills.hasFailedWithKey,
                isOnlyProblem: isCurrent
            )
        }
        return status
    }
}
