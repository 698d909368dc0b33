import Backups
import Dispatch
import Encryption
import Homeserver
import Keyspace
import MessageLog
import MultiRaft
import NodeRuntime
import Partitions
import Primitives
import RocksKeyValue
import Synchronization
import Platform

/// A shipper for one backup target, valid for one term in which this node leads the control
/// partition.
///
/// `@unchecked Sendable`: apart from the two atomic flags, mutable state is accessed only on the
/// queue.
final class TargetShipper: @unchecked Sendable {
    /// The interval at which a manifest is written even if nothing has changed.
    private static let idleMilliseconds: UInt64 = 300_000
    /// Waits usually end on their own, so only those longer than this are reported.
    private static let waitReportMilliseconds: UInt64 = 10_000
    /// The interval between manifests during a large shipment, in milliseconds.
    private static let manifestPause: UInt64 = 10_000
    private static let objectBytes = 32 << 20
    /// The number of small objects at which they are merged into a large one.
    private static let smallMax: UInt64 = 1_800
    /// The number of entries above which they are written directly as a large object.
    private static let largeEntryCount: UInt64 = 20_000
    /// The minimum interval, in milliseconds, between rewrites of all keys after key destructions.
    private static let basePause: UInt64 = 60_000
    /// The time for which replaced keys stay in the target: one week, in milliseconds.
    private static let keyRetention: UInt64 = 7 * 24 * 3_600_000
    /// The time for which merged small objects are kept, because a running restore may still read
    /// them.
    private static let smallObjectRetention: UInt64 = 2 * 24 * 3_600_000

    private static let deleteBatchSize = 50

    /// The error that ends shipping when another shipper takes over.
    private struct Stopped: Error {}

    /// The error that pauses shipping until the cluster makes progress. The data shipped so far
    /// remains valid.
    private struct NotReady: Error {
        let reason: String
        init(_ reason: String) { self.reason = reason }
    }

    private let source: SnapshotSource
    private let name: String
    /// The target, which is opened on the queue.
    private var opened: BackupTarget?
    private let plan: BackupPlan
    /// The term of the control partition's leader.
    private let raftTerm: UInt64
    /// The Raft term, prefixed with the era that distinguishes the timelines that have shipped to
    /// this target.
    private var term: UInt64
    /// The delay before a target that failed is retried.
    private let retryMilliseconds: UInt64
    private let erasures: @Sendable () -> Int
    private let report: @Sendable (String?) -> Void
    private let queue: DispatchQueue
    private let isBusy = Atomic(false)
    private let isStopped = Atomic(false)

    private var newest: BackupManifest?
    private var retryAt = MonotonicTime.zero
    /// The time at which the current wait began.
    private var waitsSince: MonotonicTime?
    /// The erasure count at the time when all keys were last written.
    private var erasuresAtBase: Int?
    /// Whether objects have been shipped that no manifest lists yet.
    private var needsManifest = false
    /// The time at which the last manifest was written.
    private var manifestWrittenAt = MonotonicTime.zero
    /// The objects to delete.
    private var pendingDeletions: [(BackupTarget.Kind, UInt64)] = []
    /// The time at which all keys were last rewritten because of an erasure.
    private var erasedAt: MonotonicTime?
    /// Whether a new timeline is being shipped. The previous timeline's backup stays valid until
    /// that is complete.
    private var isBranching = false
    private var media: MediaShipper

    init(
        _ source: SnapshotSource,
        to target: String,
        by plan: BackupPlan,
        term: UInt64,
        retrySeconds: Int,
        erasures: @escaping @Sendable () -> Int,
        report: @escaping @Sendable (String?) -> Void
    ) {
        self.source = source
        media = MediaShipper(source)
        self.plan = plan
        raftTerm = term
        self.term = BackupManifest.firstTerm(of: 1) | term
        retryMilliseconds = UInt64(retrySeconds) * 1_000
        self.erasures = erasures
        self.report = report
        name = target
        queue = DispatchQueue(label: "wbl-backup-target", qos: .utility)
    }

    func isFor(_ plan: BackupPlan, _ term: UInt64) -> Bool {
        self.plan == plan && raftTerm == term
    }

    var isRunning: Bool { isBusy.load(ordering: .acquiring) }

    func end() { isStopped.store(true, ordering: .relaxed) }

    /// Ships new data, unless a shipment is already running.
    func ship(_ seen: [PartitionStatus], in work: DispatchGroup) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        queue.async(group: work) { [self] in
            defer { isBusy.store(false, ordering: .releasing) }
            guard retryAt <= MonotonicTime.now else { return }
            do {
                try ship(seen)
                waitsSince = nil
                report(nil)
            } catch is Stopped {
                return
            } catch let wait as NotReady {
                let since = waitsSince ?? MonotonicTime.now
                waitsSince = since
                let isLong =
                    since.adding(milliseconds: Self.waitReportMilliseconds) <= MonotonicTime.now
                if isLong, !isStopped.load(ordering: .relaxed) { report(wait.reason) }
            } catch {
                // Read the target again, because the last write may have succeeded.
                (newest, erasuresAtBase, isBranching, needsManifest) = (nil, nil, false, false)
                media = MediaShipper(source)
                waitsSince = nil
                retryAt = MonotonicTime.now.adding(milliseconds: retryMilliseconds)
                if !isStopped.load(ordering: .relaxed) { report("\(error)") }
            }
        }
    }

    private func checkNotStopped() throws {
        if isStopped.load(ordering: .relaxed) { throw Stopped() }
    }

    private func ship(_ seen: [PartitionStatus]) throws {
        let recipient = try RecoveryRecipient(plan.recipient)
        let destination = try opened ?? source.open(name, by: plan)
        opened = destination
        try destination.check(id: plan.id)
        if newest == nil {
            try destination.storage.removeLeftovers(in: BackupTarget.Kind.allCases.map(\.rawValue))
            newest = try resume(destination, for: recipient)
        }
        while true {
            try checkNotStopped()
            let now = WallTime.now
            // Read the count before the keys, so that the next pass detects a concurrent erasure.
            let erasures = self.erasures()
            let mayWriteAll =
                erasedAt.map { $0.adding(milliseconds: Self.basePause) < MonotonicTime.now } ?? true
            let wantsBase = erasuresAtBase.map { $0 != erasures && mayWriteAll } ?? true
            let isIdle = seen.allSatisfy { status in
                status.partition == .keys
                    || status.applied <= newest?.ends[status.partition] ?? .zero
            }
            let isFresh = isIdle && isManifestFresh(at: now)
            guard !isFresh || wantsBase || needsManifest || media.isBehind else {
                return
            }
            guard let cut = try source.node.cutClosedLogs() else { throw closedTimestampPending() }
            // Verify this before replacing anything in the target.
            if erasuresAtBase == nil, let newest {
                guard try source.checkProof(of: newest, in: cut) else {
                    throw closedTimestampPending()
                }
            }
            let last = newest?.state.clock
            // Ship media before a manifest lists the entries that reference it.
            try media.ship(to: destination) { try checkNotStopped() }
            var next: BackupManifest
            do { next = try manifest(of: cut, for: recipient, at: now) } catch let missing
                as CutFailure
            { throw NotReady(missing.description) }
            next.files = media.waiting
            try shipKeys(all: wantsBase, to: destination, recipient, &next)
            // A new leader also merges its predecessor's small objects.
            if next.log.count >= Self.smallMax || erasuresAtBase == nil {
                try merge(cut, to: destination, recipient, &next)
            }
            let searched = next.checkpoint.isEmpty ? nil : next.ends[.audit]
            let isComplete = try shipLog(cut, to: destination, recipient, &next)
            next.noteCheckpoint(in: cut, behind: searched ?? .zero)
            // After a partial shipment, the backup is complete only up to the previous time.
            let before = isBranching ? .zero : newest?.state.clock ?? .zero
            next.state.clock = isComplete ? max(next.state.clock, before) : before
            if isComplete {
                next.recordStall(BackupStall(cut.stalled, othersUntil: cut.latestClock))
            }
            // During a large shipment, the next object is encrypted while this one uploads. Writing
            // a manifest would wait for the upload.
            guard
                isComplete
                    || !isBranching
                        && manifestWrittenAt.adding(milliseconds: Self.manifestPause)
                            < MonotonicTime.now
            else {
                (newest, needsManifest) = (next, true)
                if wantsBase { noteBase(erasures) }
                continue
            }
            pendingDeletions += expire(&next)
            next.writerSummary.clocks = try source.clocks(of: next.ends, in: cut)
            try destination.check(id: plan.id)
            try checkNotStopped()
            try destination.write(next, signedBy: source.signer)
            (newest, isBranching, needsManifest, manifestWrittenAt) = (
                next, false, false, MonotonicTime.now
            )
            if wantsBase { noteBase(erasures) }
            // No manifest references these objects now. Delete a few at a time, so that new data is
            // not delayed.
            if let (kind, below) = pendingDeletions.first {
                let isDone = try destination.remove(
                    kind,
                    below: below,
                    countMax: Self.deleteBatchSize
                )
                if isDone { pendingDeletions.removeFirst() }
            }
            guard !isComplete else {
                if let stall = source.stallDescription(of: next) { throw NotReady(stall) }
                let isBehind = seen.contains { status in
                    status.partition != .keys
                        && status.applied > next.ends[status.partition] ?? .zero
                }
                // A busy server always has more entries, but the cut's timestamp must advance.
                guard isBehind, cut.clock == last else { return }
                throw closedTimestampPending()
            }
        }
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

    /// Records that all keys were rewritten.
    private func noteBase(_ erasures: Int) {
        if erasuresAtBase != nil { erasedAt = MonotonicTime.now }
        erasuresAtBase = erasures
    }

    /// Returns the manifest that an earlier leader shipped, or nil for a new target.
    private func resume(
        _ destination: BackupTarget,
        for recipient: RecoveryRecipient
    ) throws -> BackupManifest? {
        let found = try destination.newestManifest(signedBy: source.signer.publicKey)
        guard let newest = found else { return nil }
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
        term = BackupManifest.firstTerm(of: era) | raftTerm
        guard newest.recipient == recipient.fingerprint else {
            throw ArchiveError.wrongKey(wanted: newest.recipient.description)
        }
        // Resume the deletions that an earlier leader may not have finished.
        let keys = newest.replacedKeys.first?.chain ?? newest.keys
        let log = newest.replacedLog.first?.chain ?? newest.log
        pendingDeletions = [(.keys, keys.first), (.log, log.first)]
        return newest
    }

    private func manifest(
        of cut: LogCut<RocksView>,
        for recipient: RecoveryRecipient,
        at now: WallTime
    ) throws -> BackupManifest {
        let lineage = try source.lineage()
        var next = BackupManifest(
            try source.manifest(at: cut.clock),
            lineage: lineage,
            term: term,
            number: (newest?.number ?? 0) + 1,
            recipient: recipient.fingerprint,
            writtenAt: now
        )
        guard let newest else { return next }
        let isOwn = newest.lineage == lineage
        guard !isOwn || next.state.nextKeyID >= newest.state.nextKeyID else {
            throw CutFailure(description: "this node has not received all keys yet")
        }
        next.merged = newest.merged
        next.log = newest.log
        next.keys = newest.keys
        next.mergedEnds = newest.mergedEnds
        next.ends = newest.ends
        next.replacedKeys = newest.replacedKeys
        next.replacedLog = newest.replacedLog
        next.branches = newest.branches
        next.writerSummary = newest.writerSummary
        next.checkpoint = newest.checkpoint
        next.stall = newest.stall
        if !isOwn {
            let restored = try source.node.view().reader(.control).restorations().last
            next.branch(
                at: BackupManifest.common(lineage, newest.lineage) ?? .init(),
                restoredAt: restored?.at ?? now
            )
            isBranching = true
        }
        return next
    }

    /// Ships the new keys or, if `all` is true, a complete set that replaces the previous one and
    /// omits destroyed keys.
    private func shipKeys(
        all: Bool,
        to destination: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws {
        let first = all ? 1 : newest?.state.nextKeyID ?? 1
        if all, next.keys.count > 0 {
            next.replacedKeys.append(.init(next.keys, at: next.writtenAt))
            next.keys = .init(from: next.keys.last + 1)
        }
        if all { next.writerSummary.keys = 0 }
        guard first < next.state.nextKeyID else { return }
        let name = BackupTarget.object(.keys, next.keys.last + 1, term: term)
        let (count, digest) = try destination.storage.put(name) { path in
            var archive = try ArchiveWriter(
                path,
                as: name,
                for: recipient,
                signedBy: source.signer
            )
            let count = try source.writeKeys(first..<next.state.nextKeyID, into: &archive)
            let end = SnapshotItem.end(records: 0, clock: .zero)
            return (count, try archive.finish(end.encoded))
        }
        next.writerSummary.keys += count
        next.keys.add(digest, term: term)
    }

    /// Rewrites the contents of the small objects as large objects, using this node's own log.
    private func merge(
        _ cut: LogCut<RocksView>,
        to destination: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws {
        // This node may not have all entries that the previous leader shipped.
        guard next.log.count > 0, cut.reaches(next.ends) else { return }
        // The shipped data is complete up to the time in the last manifest.
        let shipped = cut.ending(at: next.ends, clock: newest?.state.clock ?? .zero)
        // Keep the small objects if they contain entries that this node has lost.
        guard !shipped.hasLosses(after: next.mergedEnds) else { return }
        var (merged, ends) = (next.merged, next.mergedEnds)
        do {
            while shipped.hasEntries(after: ends) {
                ends = try write(shipped, behind: ends, .merged, destination, recipient, &merged)
                    .ends
            }
        } catch is LogError { return }
        (next.merged, next.mergedEnds) = (merged, ends)
        next.replacedLog.append(.init(next.log, at: next.writtenAt))
        next.log = .init(from: next.log.last + 1)
    }

    /// Ships log entries and returns whether the target now has everything up to the cut.
    private func shipLog(
        _ cut: LogCut<RocksView>,
        to destination: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws -> Bool {
        guard cut.hasEntries(after: next.ends) else { return true }
        let shipped = next.ends.values.reduce(0) { $0 + $1.raw }
        guard next.log.count > 0 || cut.entryCount < shipped + Self.largeEntryCount else {
            let written = try write(
                cut,
                behind: next.ends,
                .merged,
                destination,
                recipient,
                &next.merged
            )
            (next.ends, next.mergedEnds) = (written.ends, written.ends)
            return written.isComplete
        }
        let written = try write(cut, behind: next.ends, .log, destination, recipient, &next.log)
        next.ends = written.ends
        return written.isComplete
    }

    private func write(
        _ cut: LogCut<RocksView>,
        behind ends: [PartitionID: LogIndex],
        _ kind: BackupTarget.Kind,
        _ destination: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ chain: inout BackupManifest.Chain
    ) throws -> SnapshotSource.Written {
        let name = BackupTarget.object(kind, chain.last + 1, term: term)
        let (written, digest) = try destination.storage.put(name) { path in
            var archive = try ArchiveWriter(
                path,
                as: name,
                for: recipient,
                and: source.recordsKey,
                signedBy: source.signer
            )
            let written = try source.write(
                cut,
                behind: ends,
                into: &archive,
                bytesMax: Self.objectBytes
            ) { _ in try checkNotStopped() }
            let end = SnapshotItem.end(
                records: written.records,
                clock: written.isComplete ? cut.clock : .zero
            )
            return (written, try archive.finish(end.encoded))
        }
        chain.add(digest, term: term)
        return written
    }

    /// Removes expired replaced objects from the manifest and returns them, for deletion once the
    /// manifest is written.
    private func expire(_ next: inout BackupManifest) -> [(BackupTarget.Kind, UInt64)] {
        func take(_ replaced: inout [BackupManifest.Replaced], _ kept: UInt64) -> UInt64? {
            let old = replaced.prefix { $0.at.adding(milliseconds: kept) <= next.writtenAt }
            replaced.removeFirst(old.count)
            return old.last.map { $0.chain.last + 1 }
        }
        var (keys, log) = (next.replacedKeys, next.replacedLog)
        let expired: [(BackupTarget.Kind, UInt64?)] = [
            (.keys, take(&keys, Self.keyRetention)), (.log, take(&log, Self.smallObjectRetention)),
        ]
        (next.replacedKeys, next.replacedLog) = (keys, log)
        return expired.compactMap { kind, below in below.map { (kind, $0) } }
    }
}
