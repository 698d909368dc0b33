import BackupFormat
import ClusterService
import Configuration
import Dispatch
import Encryption
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Partitions
import Platform
import Primitives
import Projections
import RocksKeyValue
import Synchronization

/// A shipper for one backup target, valid for one term in which this node leads the control
/// partition, and for one server key generation.
///
/// Its queue writes only keys, log objects and manifests. Uploaded files, base backups, deletions
/// and the check run in the background.
///
/// `@unchecked Sendable`: apart from the atomic flags and the mutexes, mutable state is accessed
/// only on the queue.
final class TargetShipper: @unchecked Sendable {
    /// The interval at which a manifest is written even if nothing has changed.
    private static let idleMilliseconds: UInt64 = 300_000
    /// Waits usually end on their own, so only those longer than this are reported.
    private static let waitReportMilliseconds: UInt64 = 10_000
    /// The interval between manifests during a large shipment, in milliseconds.
    private static let manifestPause: UInt64 = 10_000
    /// The minimum interval, in milliseconds, between rewrites of all keys after key destructions.
    private static let keySetPause: UInt64 = 60_000
    /// The downtime of a single node that counts towards expiry at once, in milliseconds. A longer
    /// one cannot be distinguished from a wrong clock.
    private static let downtimeMax: UInt64 = 3_600_000
    /// The time after a check of the target's ID in which a shipment may write, in milliseconds.
    /// It is shorter than the interval between shipments.
    static let identityMilliseconds: UInt64 = 1_500

    /// The error that pauses shipping until the cluster makes progress. The data shipped so far
    /// remains valid.
    private struct NotReady: Error {
        let reason: String
        init(_ reason: String) { self.reason = reason }
    }

    let source: SnapshotSource
    let name: String
    /// The target, which is opened on the queue.
    private var opened: BackupTarget?
    let plan: BackupPlan
    let keys: BackupKeys
    /// The right to change the target. Revoking it stops this shipper.
    let fence: LeadershipFence
    /// The identity under which objects are written. Its term is the Raft term, prefixed with the
    /// era that distinguishes the timelines that have shipped to this target.
    var writer: BackupChain.Writer
    let settings: Configuration.Testing
    private let erasures: @Sendable () -> Int
    private let report: @Sendable (String?) -> Void
    private let queue: DispatchQueue
    private let isBusy = Atomic(false)
    /// Whether the last shipment failed, in which case background workers start nothing new.
    private let hasFailed = Atomic(false)
    /// The background workers that are running.
    let background: DispatchGroup
    /// The time of the last successful check of the target's ID.
    var identifiedAt: MonotonicTime?
    var inquiryCheckAt = MonotonicTime.zero
    /// The positions after which this target still needs the local log. Empty if they are unknown.
    let durableEnds = Mutex<[PartitionID: LogIndex]>([:])

    /// The contents of the last manifest that this shipper wrote or took over from a stolen signer,
    /// for other threads. Nil before that.
    let progress = Mutex<(ends: [PartitionID: LogIndex], restorableUntil: WallTime)?>(nil)
    /// The uploaded files that the target lacks, for other threads. Nil while they are unknown.
    let pendingFiles = Mutex<BackupManifest.Files?>(nil)
    let createdAt = MonotonicTime.now
    /// The last manifest that this shipper wrote, for other threads.
    let confirmed = Mutex<BackupManifest?>(nil)

    /// The state of the backup, or nil if it must be read from the target.
    var newest: BackupManifest?
    private var retryAt = MonotonicTime.zero
    /// The time at which the current wait began.
    private var waitsSince: MonotonicTime?
    /// Whether this node has verified that it has everything in the backup.
    private(set) var isVerified = false
    /// The erasure count at the time when all keys were last written, or nil if they must be
    /// written.
    var erasuresAtKeySet: Int?
    /// Whether a manifest must be written, for example because objects are not yet listed.
    var needsManifest = false
    /// The time at which the last manifest was written.
    private var manifestWrittenAt = MonotonicTime.zero
    private var manifests = ManifestWriter()
    /// The time at which `expiryTime` was last advanced in a stored manifest.
    private var expiredAt: MonotonicTime?
    private let cleaner: TargetCleaner
    /// Whether the target must be searched for objects that no manifest lists.
    var needsListing = true
    /// The time at which all keys were last rewritten because of an erasure.
    private var erasedAt: MonotonicTime?
    /// Whether a new timeline is being shipped. The previous timeline's backup stays valid until
    /// that is complete.
    private(set) var isBranching = false
    /// The signers while the backup continues from a stolen signer's manifest. The first trusted
    /// manifest waits for a new base backup, so later restores need nothing that a thief can forge.
    var interim: BackupKeys.Interim?
    /// The keys that sign new objects.
    var signingKeys: BackupKeys { interim?.keys ?? keys }
    private(set) var media: MediaShipper? {
        get { sharedMedia.withLock { $0 } }
        set { sharedMedia.withLock { $0 = newValue } }
    }
    private let sharedMedia = Mutex<MediaShipper?>(nil)

    /// The last manifest that this shipper wrote.
    private(set) var stored: BackupManifest?
    var check: TargetCheck?
    /// The number of damaged files that no manifest counts yet.
    var uncountedDamage: UInt64 = 0
    let reportDamage: @Sendable (_ names: [String]) -> Void
    /// The result of the background check, or nil before the first manifest.
    let checkSummary = Mutex<CheckSummary?>(nil)

    /// The base backup that is being written.
    var base: BaseBackupWriter?
    let baseQueue: DispatchQueue
    /// The unfinished base backup that a failure or a change of leader has interrupted.
    var suspendedBase: BaseBackupProgress?
    /// Whether a new base backup must be written, for example to supersede a corrupt object.
    var isBaseRequested = false
    /// The error that ended the last attempt. It is reported until the base backup is complete or
    /// has an object after `lastObject`.
    var baseFailure: (message: String, lastObject: UInt64)?
    var baseRetryAt = MonotonicTime.zero
    var baseSize = BaseBackupSize()
    /// The indexes of the Raft snapshots when the last base backup began and at the last manifest.
    var snapshotsAtBase: [PartitionID: LogIndex] = [:]
    private var snapshotsAtManifest: [PartitionID: LogIndex] = [:]

    init(
        _ source: SnapshotSource,
        to target: String,
        by plan: BackupPlan,
        keys: BackupKeys,
        fence: LeadershipFence,
        settings: Configuration.Testing,
        baseQueue: DispatchQueue,
        erasures: @escaping @Sendable () -> Int,
        report: @escaping @Sendable (String?) -> Void,
        reportDamage: @escaping @Sendable (_ names: [String]) -> Void
    ) {
        self.source = source
        self.baseQueue = baseQueue
        background = DispatchGroup()
        cleaner = TargetCleaner(
            BackgroundWorkers(in: background, retrySeconds: settings.backupRetrySeconds)
        )
        self.plan = plan
        self.keys = keys
        self.fence = fence
        writer = BackupChain.Writer(term: BackupManifest.firstTerm(of: 1) | fence.term)
        self.settings = settings
        self.erasures = erasures
        self.report = report
        self.reportDamage = reportDamage
        name = target
        queue = DispatchQueue(label: "wbl-backup-target", qos: .utility)
    }

    func isFor(_ plan: BackupPlan, _ term: UInt64) -> Bool {
        self.plan == plan && fence.term == term && !fence.isRevoked && hasCurrentKeys
    }

    private var hasCurrentKeys: Bool {
        source.node.serverKeyGenerations.trusted.last?.number == keys.generation
    }

    var isRunning: Bool { isBusy.load(ordering: .acquiring) }

    var retryMilliseconds: UInt64 { UInt64(settings.backupRetrySeconds) * 1_000 }

    /// The time for which a base backup waits for a local repair, normally ten minutes.
    var patienceMilliseconds: UInt64 {
        max(UInt64(settings.backupDaySeconds) * 1_000 / 144, 2 * retryMilliseconds)
    }

    /// Ships new data, unless a shipment is already running.
    func ship(_ seen: [PartitionStatus], in work: DispatchGroup) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        queue.async(group: work) { [self] in
            defer { isBusy.store(false, ordering: .releasing) }
            guard retryAt <= MonotonicTime.now else { return }
            do {
                try ship(seen)
                waitsSince = nil
                if !fence.isRevoked { report(backgroundFailure) }
            } catch is LeadershipFence.Revoked {
                return
            } catch let wait as NotReady {
                let since = waitsSince ?? MonotonicTime.now
                waitsSince = since
                let isLong =
                    since.adding(milliseconds: Self.waitReportMilliseconds) <= MonotonicTime.now
                if isLong, !fence.isRevoked { report(wait.reason) }
            } catch {
                // Read the target again, because the last write may have succeeded.
                (newest, erasuresAtKeySet, isBranching, needsManifest) = (nil, nil, false, false)
                (isVerified, needsListing, snapshotsAtBase, stored) = (false, true, [:], nil)
                hasFailed.store(true, ordering: .relaxed)
                identifiedAt = nil
                suspendBase()
                waitsSince = nil
                retryAt = MonotonicTime.now.adding(milliseconds: retryMilliseconds)
                if !fence.isRevoked { report("\(error)") }
            }
            // The lag of files also grows while the target is unavailable.
            if let files = try? media?.waiting() { pendingFiles.withLock { $0 = files } }
        }
    }

    private var backgroundFailure: String? {
        if let baseFailure, base?.progress.uploaded.chain.last ?? 0 <= baseFailure.lastObject {
            return baseFailure.message
        }
        return media?.failure ?? cleaner.workers.failure ?? stored?.interruption?.message
    }

    func checkNotStopped() throws {
        if fence.isRevoked || !hasCurrentKeys { throw LeadershipFence.Revoked() }
    }

    private func ship(_ seen: [PartitionStatus]) throws {
        let recipient = try RecoveryRecipient(plan.recipient)
        let destination = try opened ?? source.open(name, by: plan, fence: fence)
        opened = destination
        try checkIdentity(of: destination, ifOlderThan: retryMilliseconds)
        try answerInquiry(in: destination)
        if newest == nil {
            try destination.storage.prepare(BackupTarget.Kind.allCases.map(\.rawValue))
            // Later partial files may belong to background workers.
            if media == nil {
                try destination.storage.removeLeftovers(
                    in: BackupTarget.Kind.allCases.map(\.rawValue)
                )
            }
            newest = try resume(destination, for: recipient)
            // A target without a manifest may have lost its files too.
            if newest == nil, background.wait(timeout: .now()) == .success { media = nil }
            try loadSuspendedBase(from: destination)
        }
        let objects = BackupObjectWriter(
            source: source,
            keys: signingKeys,
            target: destination,
            recipient: recipient
        ) {
            [self] in try checkNotStopped()
        }
        try repair(with: objects)
        while true {
            try checkNotStopped()
            guard let now = source.clusterTime else { throw closedTimestampPending() }
            let window = try source.backupWindow(daySeconds: settings.backupDaySeconds)
            let snapshots = source.snapshotIndexes
            // Read the count before the keys, so that the next pass detects a concurrent erasure.
            let erasures = self.erasures()
            let pause = min(Self.keySetPause, window.day)
            let mayWriteAll = erasedAt.map { $0.adding(milliseconds: pause) < .now } ?? true
            let wantsKeySet = erasuresAtKeySet.map { $0 != erasures && mayWriteAll } ?? true
            if let newest, !wantsKeySet, snapshots == snapshotsAtManifest,
                try isCurrent(newest, seen, in: window, at: now)
            {
                clean(destination, keeping: newest)
                return try shipMedia(to: destination, in: window, at: now)
            }
            try checkIdentity(of: destination)
            let cut = try currentCut()
            if let late = source.awaitCopiesInOtherRegions(of: cut.ends, after: newest?.ends ?? [:])
            {
                throw NotReady("no other region has the latest entries of partition \(late) yet")
            }
            // Entries that follow a rotation must not be encrypted with the earlier keys.
            try checkNotStopped()
            // Verify this before replacing anything in the target.
            if let newest, try !isVerified || newest.state.history != source.node.historyID() {
                guard try source.checkProof(of: newest, in: cut) else {
                    throw closedTimestampPending()
                }
            }
            let last = newest?.state.clock
            hasFailed.store(false, ordering: .relaxed)
            try shipMedia(to: destination, in: window, at: now)
            var next: BackupManifest
            do { next = try manifest(of: cut, for: recipient, at: now) } catch let missing
                as CutFailure
            { throw NotReady(missing.description) }
            let shipment = Shipment(
                cut: cut,
                objects: objects,
                window: window,
                now: now,
                snapshots: snapshots
            )
            try shipKeys(from: wantsKeySet ? 1 : newest?.state.nextKeyID ?? 1, shipment, &next)
            let isComplete = try shipPartitions(shipment, &next)
            if wantsKeySet {
                if erasuresAtKeySet != nil { erasedAt = MonotonicTime.now }
                erasuresAtKeySet = erasures
            }
            let isRestorable = isComplete && !next.needsBase
            let isOverdue = manifestWrittenAt.adding(milliseconds: Self.manifestPause) < .now
            if isRestorable || !isBranching && isOverdue {
                try store(&next, shipment)
            } else {
                needsManifest = true
            }
            (newest, isVerified) = (next, true)
            guard isComplete else { continue }
            if let stall = source.stallDescription(of: next) { throw NotReady(stall) }
            let isBehind = seen.contains { status in
                status.partition != .keys && status.applied > next.ends[status.partition] ?? .zero
            }
            // A busy server always has more entries, but the cut's timestamp must advance.
            let awaitsLog =
                next.needsBase && baseFailure == nil && (base == nil || base?.result != nil)
            guard awaitsLog || isBehind && cut.clock == last else { return }
            throw closedTimestampPending()
        }
    }

    /// Returns the newest manifest if it belongs to this cluster's timeline.
    func ownManifest() throws -> BackupManifest? {
        try newest?.lineage == source.lineage() ? newest : nil
    }

    /// Returns whether a restore may still need the target's files, so that nothing may be deleted.
    private func isRestoreSource(_ manifest: BackupManifest) -> Bool {
        // While the restored node is down, the other nodes know only that files are missing.
        !manifest.branches.isEmpty
            && (source.isRestoringFiles() || source.replicator?.isMissingFiles == true)
    }

    private func access(to target: BackupTarget) -> TargetAccess {
        TargetAccess(target: target, id: plan.id) { [self] in
            !fence.isRevoked && !hasFailed.load(ordering: .relaxed)
        }
    }

    private func shipMedia(
        to target: BackupTarget,
        in window: BackupWindow,
        at now: WallTime
    ) throws {
        if media == nil {
            media = MediaShipper(source, after: try ownManifest()) {
                BackgroundWorkers(in: background, retrySeconds: settings.backupRetrySeconds)
            }
        }
        if let stored, stored.branches.isEmpty, !stored.needsBase { media?.releaseUnreferenced() }
        let mayDelete = stored.map { !isRestoreSource($0) } ?? false
        try media?.ship(
            access(to: target),
            at: now,
            deletingUpTo: mayDelete ? purgeCutoff(window, now) : nil
        )
    }

    /// Starts to delete the files that a stored manifest does not need.
    private func clean(_ target: BackupTarget, keeping manifest: BackupManifest) {
        let kept = TargetCleaner.Kept(
            manifest: manifest,
            hasUnfinishedBase: hasUnfinishedBase,
            isRestoreSource: isRestoreSource(manifest)
        )
        cleaner.run(access(to: target), keeping: kept, search: needsListing)
        needsListing = false
    }

    /// Returns the cut up to which to ship.
    private func currentCut() throws -> LogCut<RocksView> {
        guard let cut = try source.node.cutClosedLogs() else { throw closedTimestampPending() }
        let needsBase = newest.map { $0.needsBase || cut.hasTruncated(after: $0.ends) } ?? true
        // A base backup cannot be used until the log has reached its Raft snapshots. Waiting for a
        // later pass could lose those entries to truncation again.
        guard needsBase, cut.stalled.isEmpty, cut.earliestClock() > cut.clock else {
            return cut
        }
        return (try? source.node.cutLogs()) ?? cut
    }

    /// Ships log entries and starts any base backup that is due. Returns whether the target has
    /// the log up to the cut.
    private func shipPartitions(_ shipment: Shipment, _ next: inout BackupManifest) throws -> Bool {
        let cut = shipment.cut
        try positionLog(shipment, &next)
        // A new leader also merges its predecessor's small objects.
        if !isVerified, cut.reaches(next.ends) { try merge(shipment, &next) }
        let searched = next.checkpoint.isEmpty ? nil : next.ends[.audit]
        let isComplete = try shipLog(shipment, &next)
        next.noteCheckpoint(in: cut, behind: searched ?? .zero)
        // After a partial shipment, the backup is complete only up to the previous time.
        func advance(_ next: inout BackupManifest) {
            guard isComplete, !next.needsBase else { return }
            next.state.clock = max(next.state.clock, cut.clock)
            next.recordStall(BackupStall(cut.stalled, othersUntil: cut.latestClock))
        }
        advance(&next)
        try mergeIfDue(shipment, &next)
        if isComplete { try shipBase(shipment, &next) }
        advance(&next)
        return isComplete
    }

    /// Removes expired objects from a manifest, writes it, and then deletes those objects.
    private func store(_ next: inout BackupManifest, _ shipment: Shipment) throws {
        let (target, before, started) = (shipment.objects.target, next.chains, MonotonicTime.now)
        if interim == nil { expire(&next, outside: shipment.window, at: shipment.now) }
        if let media { next.files = try media.waiting() }
        next.check.forgetObjects(outside: next.chains)
        next.writerSummary.clocks = try source.clocks(
            of: next.ends,
            earlier: next.writerSummary.clocks,
            in: shipment.cut
        )
        try checkIdentity(of: target)
        try checkNotStopped()
        if let interim {
            (needsManifest, manifestWrittenAt) = (true, MonotonicTime.now)
            return try manifests.write(next, to: target, as: interim)
        }
        try manifests.write(next, to: target, signedBy: keys.signer)
        (isBranching, needsManifest, manifestWrittenAt) = (false, false, MonotonicTime.now)
        (expiredAt, snapshotsAtManifest) = (started, shipment.snapshots)
        stored = next
        confirmed.withLock { [next] in $0 = next }
        let summary = CheckSummary(next)
        checkSummary.withLock { $0 = summary }
        // The next attempt at an unfinished base backup needs the entries after its objects.
        let ends = hasUnfinishedBase ? [:] : next.mergedEnds
        durableEnds.withLock { $0 = ends }
        let reached = (next.ends, next.state.clock.wallTime)
        progress.withLock { $0 = reached }
        if next.chains != before { needsListing = true }
        clean(target, keeping: next)
    }

    private func expire(
        _ next: inout BackupManifest,
        outside window: BackupWindow,
        at now: WallTime
    ) {
        guard !isRestoreSource(next) else { return }
        next.expire(outside: window, at: next.advanceExpiryTime(to: now, stepMax: expiryStepMax))
    }

    /// The time by which expiry may advance. The nodes of a cluster correct each other's clocks,
    /// but a single node has only its monotonic clock for comparison.
    private var expiryStepMax: UInt64 {
        guard source.node.isSingleNode else { return .max }
        return expiredAt.map { 2 * MonotonicTime.now.milliseconds(since: $0) } ?? Self.downtimeMax
    }

    /// Returns the time up to which purged files have stayed in the target for long enough.
    private func purgeCutoff(_ window: BackupWindow, _ now: WallTime) -> WallTime {
        var manifest = newest
        let time = manifest?.advanceExpiryTime(to: now, stepMax: expiryStepMax) ?? .zero
        return time.subtracting(milliseconds: BackupWindow.keyDays * window.day)
    }

    /// Returns whether a stored manifest can remain, because there is nothing to add or to expire.
    private func isCurrent(
        _ manifest: BackupManifest,
        _ seen: [PartitionStatus],
        in window: BackupWindow,
        at now: WallTime
    ) throws -> Bool {
        let isIdle = seen.allSatisfy { status in
            status.partition == .keys || status.applied <= manifest.ends[status.partition] ?? .zero
        }
        let hasBaseWork =
            base.map { $0.result != nil } ?? wantsBase(for: manifest, in: window, at: now)
        guard isIdle, isManifestFresh(at: now), !needsManifest, !hasBaseWork, !baseSize.isUndecided,
            try media?.waiting() == manifest.files
        else { return false }
        var expired = manifest
        expire(&expired, outside: window, at: now)
        return expired.chains == manifest.chains && expired.windowDays == manifest.windowDays
    }

    /// Returns whether the newest manifest can remain while there are no new entries.
    private func isManifestFresh(at now: WallTime) -> Bool {
        guard let newest, newest.stall == nil,
            newest.writtenAt.adding(milliseconds: Self.idleMilliseconds) > now
        else { return false }
        guard !source.node.isSingleNode, let status = source.node.cluster() else { return true }
        // New manifests show a node that is cut off that the rest of the cluster is running.
        return status.nodes.allSatisfy { status.isUp($0.id) }
    }

    /// Returns the reason why this node cannot confirm that it is up to date. One lagging partition
    /// delays all of them.
    private func closedTimestampPending() -> NotReady {
        let node = source.node
        let closed = node.map.groups.map { ($0, node.closedTimestamp($0)) }
        let last = closed.min { $0.1 < $1.1 }
        let partition = "partition \(last?.0 ?? .control)"
        guard let closedAt = last?.1, closedAt > .zero else {
            return NotReady("this node has not yet confirmed that \(partition) is up to date")
        }
        return NotReady(
            "this node has confirmed \(partition) only up to \(utc(closedAt))"
        )
    }

    /// Returns the manifest that an earlier leader shipped, or nil for a new target.
    private func resume(
        _ destination: BackupTarget,
        for recipient: RecoveryRecipient
    ) throws -> BackupManifest? {
        writer = BackupChain.Writer(term: writer.term)
        let read = try keys.newestManifest(in: destination)
        let found = read?.manifest
        interim = nil
        if let found, read?.isTrusted == false {
            (interim, isBaseRequested) = (try keys.interim(after: found, in: destination), true)
        }
        guard var newest = found else { return nil }
        let lineage = try source.lineage()
        guard newest.state.cluster == source.node.timeline.cluster,
            BackupManifest.common(lineage, newest.lineage) != nil
        else {
            throw ArchiveError.unrecognized(
                "the target is now used by another cluster, such as one that was "
                    + "restored from it; choose an empty directory"
            )
        }
        let era = newest.era + (lineage == newest.lineage ? 0 : 1)
        writer.term = BackupManifest.firstTerm(of: era) | fence.term
        guard newest.recipient == recipient.fingerprint else {
            throw ArchiveError.wrongKey(wanted: newest.recipient.description)
        }
        if interim != nil {
            guard let now = source.clusterTime else { throw closedTimestampPending() }
            newest.limitTimes(to: now)
            // Alerts must not mistake the wait for a first backup, which may take hours.
            let ends = newest.ends.merging(source.shippedEnds) { min($0, $1) }
            let reached = (ends, newest.state.clock.wallTime)
            progress.withLock { $0 = reached }
        }
        return newest
    }

    /// Returns the successor of the newest manifest, before anything has been added to it.
    private func manifest(
        of cut: LogCut<RocksView>,
        for recipient: RecoveryRecipient,
        at now: WallTime
    ) throws -> BackupManifest {
        let lineage = try source.lineage()
        var state = try source.manifest(at: .zero)
        guard var next = newest else {
            return BackupManifest(
                state,
                lineage: lineage,
                term: writer.term,
                number: 1,
                recipient: recipient.fingerprint,
                writtenAt: now
            )
        }
        if next.lineage != lineage {
            let restored = try source.node.view().reader(.control).restorations().last
            next.branch(
                at: BackupManifest.common(lineage, next.lineage) ?? .init(),
                restoredAt: restored?.at ?? now,
                lineage: lineage
            )
            // The base backup contains the audit log, and no revocation is read from it.
            next.ends[.audit] = cut.ends[.audit]
            next.mergedEnds = next.ends
            isBranching = true
        } else if state.nextKeyID < next.state.nextKeyID {
            throw CutFailure(description: "this node has not received all keys yet")
        }
        state.clock = next.state.clock
        // After a restore to an earlier time, the target still holds objects of the higher level.
        state.level = max(state.level, next.state.level)
        (next.state, next.term, next.writtenAt) = (state, writer.term, now)
        next.number += 1
        return next
    }
}
