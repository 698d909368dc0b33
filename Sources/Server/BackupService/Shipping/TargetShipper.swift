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

/// Ships to one target, as long as this node leads the control plane in one term.
///
/// `@unchecked Sendable`: what varies belongs to the queue, but for the two flags.
final class TargetShipper: @unchecked Sendable {
    /// Without news, a manifest says that there was none.
    private static let idleMilliseconds: UInt64 = 300_000
    /// What this node waits for comes by itself, as a rule. Only what takes longer is told.
    private static let patienceMilliseconds: UInt64 = 10_000
    /// While much is shipped, what counts is told so often.
    private static let manifestPause: UInt64 = 10_000
    private static let objectBytes = 32 << 20
    /// So many small objects are shipped again as a large one.
    private static let smallMax: UInt64 = 1_800
    /// More records than this make an object that is large by itself.
    private static let largeRecords: UInt64 = 20_000
    /// All keys are written anew when some were destroyed, and no more often than this.
    private static let basePause: UInt64 = 60_000
    /// A key that was destroyed is in a target for a week at most.
    private static let keysKept: UInt64 = 7 * 24 * 3_600_000
    /// Whoever restores meanwhile may still read small objects that were merged.
    private static let smallKept: UInt64 = 2 * 24 * 3_600_000

    private static let removedTogether = 50

    /// Somebody else ships from here on.
    private struct IsOver: Error {}

    /// What was shipped so far holds. More goes there once something has come about in the cluster.
    private struct Waits: Error {
        let reason: String
        init(_ reason: String) { self.reason = reason }
    }

    private let source: SnapshotSource
    private let name: String
    /// Opened by the queue.
    private var opened: BackupTarget?
    private let plan: BackupPlan
    /// Of the control plane's leader.
    private let raftTerm: UInt64
    /// The same, and before it which of those that shipped there this cluster is.
    private var term: UInt64
    /// The delay before a target that failed is retried.
    private let retryMilliseconds: UInt64
    private let erasures: @Sendable () -> Int
    private let note: @Sendable (String?) -> Void
    private let queue: DispatchQueue
    private let isBusy = Atomic(false)
    private let isOver = Atomic(false)

    private var newest: BackupManifest?
    private var retryAt = MonotonicTime.zero
    /// Since when it has waited for anything.
    private var waitsSince: MonotonicTime?
    /// How many times keys had been destroyed when all of them were written last.
    private var based: Int?
    /// No manifest names what was shipped last.
    private var isUntold = false
    /// When the last manifest was written.
    private var toldAt = MonotonicTime.zero
    /// Objects that are to go.
    private var doomed: [(BackupTarget.Kind, UInt64)] = []
    /// When that was done because some were.
    private var erasedAt: MonotonicTime?
    /// What an earlier incarnation shipped counts until this one's is there.
    private var isBranching = false
    private var media: MediaShipper

    init(
        _ source: SnapshotSource,
        to target: String,
        by plan: BackupPlan,
        term: UInt64,
        retrySeconds: Int,
        erasures: @escaping @Sendable () -> Int,
        note: @escaping @Sendable (String?) -> Void
    ) {
        self.source = source
        media = MediaShipper(source)
        self.plan = plan
        raftTerm = term
        self.term = BackupManifest.firstTerm(of: 1) | term
        retryMilliseconds = UInt64(retrySeconds) * 1_000
        self.erasures = erasures
        self.note = note
        name = target
        queue = DispatchQueue(label: "wbl-backup-target", qos: .utility)
    }

    func isFor(_ plan: BackupPlan, _ term: UInt64) -> Bool {
        self.plan == plan && raftTerm == term
    }

    var isAtWork: Bool { isBusy.load(ordering: .acquiring) }

    func end() { isOver.store(true, ordering: .relaxed) }

    /// Ships what is new, unless it is still at it.
    func ship(_ seen: [PartitionPicture], in work: DispatchGroup) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        queue.async(group: work) { [self] in
            defer { isBusy.store(false, ordering: .releasing) }
            guard retryAt <= MonotonicTime.now else { return }
            do {
                try ship(seen)
                waitsSince = nil
                note(nil)
            } catch is IsOver {
                return
            } catch let wait as Waits {
                let since = waitsSince ?? MonotonicTime.now
                waitsSince = since
                let isLong =
                    since.adding(milliseconds: Self.patienceMilliseconds) <= MonotonicTime.now
                if isLong, !isOver.load(ordering: .relaxed) { note(wait.reason) }
            } catch {
                // It is read anew: the last write may have got through.
                (newest, based, isBranching, isUntold) = (nil, nil, false, false)
                media = MediaShipper(source)
                waitsSince = nil
                retryAt = MonotonicTime.now.adding(milliseconds: retryMilliseconds)
                if !isOver.load(ordering: .relaxed) { note("\(error)") }
            }
        }
    }

    private func goOn() throws {
        if isOver.load(ordering: .relaxed) { throw IsOver() }
    }

    private func ship(_ seen: [PartitionPicture]) throws {
        let recipient = try RecoveryRecipient(plan.recipient)
        let folder = try opened ?? source.open(name, by: plan)
        opened = folder
        try folder.check(id: plan.id)
        if newest == nil {
            try folder.storage.removeLeftovers(in: BackupTarget.Kind.allCases.map(\.rawValue))
            newest = try takeUp(folder, for: recipient)
        }
        while true {
            try goOn()
            let now = WallTime.now
            // Before the keys are read: what is destroyed meanwhile is told by the next look.
            let erasures = self.erasures()
            let mayWriteAll =
                erasedAt.map { $0.adding(milliseconds: Self.basePause) < MonotonicTime.now } ?? true
            let wantsBase = based.map { $0 != erasures && mayWriteAll } ?? true
            let isIdle = seen.allSatisfy { picture in
                picture.partition == .keys
                    || picture.applied <= newest?.ends[picture.partition] ?? .zero
            }
            let isFresh =
                newest.map { $0.writtenAt.adding(milliseconds: Self.idleMilliseconds) > now }
                ?? false
            guard !isIdle || !isFresh || wantsBase || isUntold || media.isBehind else { return }
            guard let cut = try source.node.cutClosedLogs() else { throw waitsForTime() }
            // Before anything takes the place of what lies there.
            if based == nil, let newest {
                guard try source.checkProof(of: newest, in: cut) else { throw waitsForTime() }
            }
            let last = newest?.state.clock
            // Before a manifest says that the records are there which name them.
            try media.ship(to: folder) { try goOn() }
            var next: BackupManifest
            do { next = try manifest(of: cut, for: recipient, at: now) } catch let missing
                as CutFailure
            { throw Waits(missing.description) }
            next.files = media.waiting
            try shipKeys(all: wantsBase, to: folder, recipient, &next)
            // Who has just begun to lead tidies up after the one before.
            if next.log.count >= Self.smallMax || based == nil {
                try merge(cut, to: folder, recipient, &next)
            }
            let searched = next.checkpoint.isEmpty ? nil : next.ends[.audit]
            let isWhole = try shipLog(cut, to: folder, recipient, &next)
            next.noteCheckpoint(in: cut, behind: searched ?? .zero)
            // What is there only in part is there up to where it was whole before.
            let before = isBranching ? .zero : newest?.state.clock ?? .zero
            next.state.clock = isWhole ? max(next.state.clock, before) : before
            // While much is shipped, the next object is sealed as this one travels: a manifest would wait for it.
            guard
                isWhole
                    || !isBranching
                        && toldAt.adding(milliseconds: Self.manifestPause) < MonotonicTime.now
            else {
                (newest, isUntold) = (next, true)
                if wantsBase { noteBase(erasures) }
                continue
            }
            doomed += expire(&next)
            next.proof.clocks = try source.clocks(of: next.ends, in: cut)
            try folder.check(id: plan.id)
            try goOn()
            try folder.write(next, signedBy: source.signer)
            (newest, isBranching, isUntold, toldAt) = (next, false, false, MonotonicTime.now)
            if wantsBase { noteBase(erasures) }
            // Nothing names them any more. A few at a time: what is new does not wait for it.
            if let (kind, below) = doomed.first {
                let isDone = try folder.remove(kind, below: below, countMax: Self.removedTogether)
                if isDone { doomed.removeFirst() }
            }
            guard !isWhole else {
                let isBehind = seen.contains { picture in
                    picture.partition != .keys
                        && picture.applied > next.ends[picture.partition] ?? .zero
                }
                // While people talk there is always more. But time must go on.
                guard isBehind, cut.clock == last else { return }
                throw waitsForTime()
            }
        }
    }

    /// This node cannot say that it has everything up to now: one partition is enough to hold up all.
    private func waitsForTime() -> Waits {
        let node = source.node
        let closed = node.map.groups.map { ($0, node.closed($0)) }
        let last = closed.min { $0.1 < $1.1 }
        let partition = "partition \(last?.0 ?? .control)"
        guard let moment = last?.1, moment > .zero else {
            return Waits("this node has not yet confirmed that \(partition) is up to date")
        }
        return Waits(
            "this node has confirmed \(partition) only up to \(utc(moment))"
        )
    }

    /// All keys were written anew.
    private func noteBase(_ erasures: Int) {
        if based != nil { erasedAt = MonotonicTime.now }
        based = erasures
    }

    /// What an earlier leader shipped there. Nil for a new target.
    private func takeUp(
        _ folder: BackupTarget,
        for recipient: RecoveryRecipient
    ) throws -> BackupManifest? {
        let found = try folder.newestManifest(signedBy: source.signer.publicKey)
        guard let newest = found else { return nil }
        let lineage = try source.lineage()
        guard newest.state.cluster == source.node.incarnation.cluster,
            BackupManifest.common(lineage, newest.lineage) != nil
        else {
            throw ArchiveError.foreign(
                "the target is now used by another cluster, such as one that was "
                    + "restored from it; choose an empty directory"
            )
        }
        let era = newest.era + (lineage == newest.lineage ? 0 : 1)
        term = BackupManifest.firstTerm(of: era) | raftTerm
        guard newest.recipient == recipient.fingerprint else {
            throw ArchiveError.otherKey(wanted: newest.recipient.description)
        }
        // What an earlier leader was about to remove.
        let keys = newest.replacedKeys.first?.chain ?? newest.keys
        let log = newest.replacedLog.first?.chain ?? newest.log
        doomed = [(.keys, keys.first), (.log, log.first)]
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
        next.proof = newest.proof
        next.checkpoint = newest.checkpoint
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

    /// Keys that came since; or all of them, which take the place of those that lie there: what was destroyed since is
    /// not among them.
    private func shipKeys(
        all: Bool,
        to folder: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws {
        let first = all ? 1 : newest?.state.nextKeyID ?? 1
        if all, next.keys.count > 0 {
            next.replacedKeys.append(.init(next.keys, at: next.writtenAt))
            next.keys = .init(from: next.keys.last + 1)
        }
        if all { next.proof.keys = 0 }
        guard first < next.state.nextKeyID else { return }
        let name = BackupTarget.object(.keys, next.keys.last + 1, term: term)
        let (count, digest) = try folder.storage.put(name) { path in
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
        next.proof.keys += count
        next.keys.add(digest, term: term)
    }

    /// Writes what is in small objects into a large one, from this node's own log.
    private func merge(
        _ cut: LogCut<RocksView>,
        to folder: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws {
        // This node may still lack what the leader before it has shipped.
        guard next.log.count > 0, cut.reaches(next.ends) else { return }
        // What was shipped is there up to the moment that the last manifest names.
        let shipped = cut.ending(at: next.ends, clock: newest?.state.clock ?? .zero)
        // What this node has lost is in the small objects: they stay.
        guard !shipped.hasLosses(behind: next.mergedEnds) else { return }
        var (merged, ends) = (next.merged, next.mergedEnds)
        do {
            while shipped.hasNews(behind: ends) {
                ends = try write(shipped, behind: ends, .merged, folder, recipient, &merged).ends
            }
        } catch is LogError { return }
        (next.merged, next.mergedEnds) = (merged, ends)
        next.replacedLog.append(.init(next.log, at: next.writtenAt))
        next.log = .init(from: next.log.last + 1)
    }

    /// Returns whether everything up to the cut is there now.
    private func shipLog(
        _ cut: LogCut<RocksView>,
        to folder: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ next: inout BackupManifest
    ) throws -> Bool {
        guard cut.hasNews(behind: next.ends) else { return true }
        let shipped = next.ends.values.reduce(0) { $0 + $1.raw }
        guard next.log.count > 0 || cut.records < shipped + Self.largeRecords else {
            let written = try write(
                cut,
                behind: next.ends,
                .merged,
                folder,
                recipient,
                &next.merged
            )
            (next.ends, next.mergedEnds) = (written.ends, written.ends)
            return written.isWhole
        }
        let written = try write(cut, behind: next.ends, .log, folder, recipient, &next.log)
        next.ends = written.ends
        return written.isWhole
    }

    private func write(
        _ cut: LogCut<RocksView>,
        behind ends: [PartitionID: LogIndex],
        _ kind: BackupTarget.Kind,
        _ folder: BackupTarget,
        _ recipient: RecoveryRecipient,
        _ chain: inout BackupManifest.Chain
    ) throws -> SnapshotSource.Written {
        let name = BackupTarget.object(kind, chain.last + 1, term: term)
        let (written, digest) = try folder.storage.put(name) { path in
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
            ) { _ in try goOn() }
            let end = SnapshotItem.end(
                records: written.records,
                clock: written.isWhole ? cut.clock : .zero
            )
            return (written, try archive.finish(end.encoded))
        }
        chain.add(digest, term: term)
        return written
    }

    /// What was replaced long enough ago, and is to go once the manifest says so.
    private func expire(_ next: inout BackupManifest) -> [(BackupTarget.Kind, UInt64)] {
        func take(_ replaced: inout [BackupManifest.Replaced], _ kept: UInt64) -> UInt64? {
            let old = replaced.prefix { $0.at.adding(milliseconds: kept) <= next.writtenAt }
            replaced.removeFirst(old.count)
            return old.last.map { $0.chain.last + 1 }
        }
        var (keys, log) = (next.replacedKeys, next.replacedLog)
        let expired: [(BackupTarget.Kind, UInt64?)] = [
            (.keys, take(&keys, Self.keysKept)), (.log, take(&log, Self.smallKept)),
        ]
        (next.replacedKeys, next.replacedLog) = (keys, log)
        return expired.compactMap { kind, below in below.map { (kind, $0) } }
    }
}
