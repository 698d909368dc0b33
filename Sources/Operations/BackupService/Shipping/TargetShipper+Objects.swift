import BackupFormat
import Encryption
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Platform
import Primitives
import RocksKeyValue
import Synchronization

/// The steps of a shipment that write objects.
extension TargetShipper {
    /// The number of small objects at which they are merged into a large one.
    private static let smallMax: UInt64 = 1_800
    /// The number of entries above which they are written directly as a large object.
    private static let largeEntryCount: UInt64 = 20_000
    /// The time for which a shipment waits for a base backup without which nothing new can be
    /// restored, in milliseconds.
    private static let baseWaitMilliseconds = 1_500

    /// The data with which one manifest is prepared.
    struct Shipment {
        let cut: LogCut<RocksView>
        let objects: BackupObjectWriter
        let window: BackupWindow
        let now: WallTime
        /// The index of each partition's current Raft snapshot.
        let snapshots: [PartitionID: LogIndex]
    }

    // MARK: Keys

    /// Ships the keys from the ID `first` onwards. From the ID 1, they are a complete set, which
    /// replaces the previous one and omits destroyed keys.
    func shipKeys(from first: UInt64, _ shipment: Shipment, _ next: inout BackupManifest) throws {
        if first == 1 {
            if next.keys.count > 0 { next.replacedKeys.append(.init(next.keys, at: shipment.now)) }
            (next.keys, next.writerSummary.keys) = (next.keys.successor, 0)
            try writeErasedKeys(to: shipment.objects.target, keySet: next.keys.first)
        }
        guard first < next.state.nextKeyID else { return }
        let object = next.keys.next(by: writer)
        let count = try shipment.objects.writeKeys(object, ids: first..<next.state.nextKeyID)
        next.writerSummary.keys += count
        next.keys.add(object)
    }

    // MARK: Log

    /// Sets the position from which the log continues, if the target has no log yet or if this node
    /// has truncated entries that the target lacks.
    func positionLog(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        let cut = shipment.cut
        if cut.hasTruncated(after: next.ends) { suspendBase() }
        if next.bases.isEmpty, next.branches.isEmpty {
            guard base == nil else { return }
            // The first base backup contains everything up to this cut.
            (next.merged, next.log) = (next.merged.successor, next.log.successor)
            (next.ends, next.mergedEnds) = (cut.ends, cut.ends)
            return
        }
        guard cut.hasTruncated(after: next.ends) else { return }
        try merge(shipment, &next)
        var interruption = next.interruption ?? .init(after: next.latestClock, partitions: [])
        for partition in cut.partitions {
            let start = cut.base(of: partition).index
            guard start > next.ends[partition] ?? .zero else { continue }
            interruption.partitions.insert(partition)
            next.ends[partition] = start
        }
        (next.mergedEnds, next.interruption) = (next.ends, interruption)
    }

    /// Ships log entries and returns whether the target now has everything up to the cut.
    func shipLog(_ shipment: Shipment, _ next: inout BackupManifest) throws -> Bool {
        let (cut, starts) = (shipment.cut, next.ends)
        let count = cut.ends.reduce(0 as UInt64) { count, end in
            count + end.value.raw - min(end.value, starts[end.key] ?? .zero).raw
        }
        guard count > 0 else { return true }
        let isLarge = next.log.count == 0 && count >= Self.largeEntryCount
        let object = (isLarge ? next.merged : next.log).next(by: writer)
        let (written, byteCount) = try shipment.objects.writeLog(object, cut, after: starts)
        next.ends = written.ends
        next.logBytes += byteCount
        if isLarge {
            next.merged.add(object)
            next.mergedEnds = written.ends
        } else {
            next.log.add(object)
        }
        return written.isComplete
    }

    /// Merges the small objects if there are many, if one is lost, or if log truncation is waiting
    /// for that.
    func mergeIfDue(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        let isAwaited = shipment.snapshots.contains { partition, index in
            index > next.mergedEnds[partition] ?? .zero && index <= next.ends[partition] ?? .zero
        }
        let hasLost = next.damagedObjects.contains { $0.kind == .log }
        if isAwaited || hasLost || next.log.count >= Self.smallMax { try merge(shipment, &next) }
    }

    /// Rewrites the contents of the small objects as large objects.
    func merge(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        guard next.log.count > 0 else { return }
        if let merged = try mergeFromLog(shipment, next) {
            next.merged = merged
        } else {
            try mergeFromTarget(shipment.objects, &next)
        }
        next.retireSmallObjects(in: shipment.window, at: shipment.now)
    }

    /// Writes large objects from this node's log. Returns nil if the log lacks any of the entries.
    private func mergeFromLog(_ shipment: Shipment, _ next: BackupManifest) throws -> BackupChain? {
        let cut = shipment.cut.ending(at: next.ends, clock: next.state.clock)
        guard shipment.cut.reaches(next.ends), !cut.hasTruncated(after: next.mergedEnds),
            !cut.hasLosses(after: next.mergedEnds)
        else { return nil }
        var (merged, ends) = (next.merged, next.mergedEnds)
        do {
            while cut.hasEntries(after: ends) {
                let object = merged.next(by: writer)
                ends = try shipment.objects.writeLog(object, cut, after: ends).written.ends
                merged.add(object)
            }
        } catch is LogError {
            // The same names are written again, and must not be confused with these objects.
            writer = BackupChain.Writer(term: writer.term)
            return nil
        }
        return merged
    }

    /// Writes large objects from the small objects in the target, which is slower.
    private func mergeFromTarget(_ objects: BackupObjectWriter, _ next: inout BackupManifest) throws
    {
        var (merged, parts, byteCount) = (next.merged, [BackupObjectContents](), 0)
        func flush() throws {
            guard !parts.isEmpty else { return }
            let object = merged.next(by: writer)
            try objects.write(object, joining: parts)
            merged.add(object)
            (parts, byteCount) = ([], 0)
        }
        // The contents get the current signature, so a stolen signer must not supply them.
        let credentials = keys.credentials(keys.trusted)
        for object in next.log.objects {
            try checkNotStopped()
            do {
                let contents = try objects.target.read(object, with: credentials)
                parts.append(contents)
                byteCount += contents.byteCount
                if byteCount >= BackupObjectWriter.objectBytes { try flush() }
            } catch ArchiveError.corrupt {
                // A large object that is never written takes over the loss, so that it is reported.
                try flush()
                let lost = merged.next(by: writer)
                merged.add(lost)
                next.check.markLost(lost)
                isBaseRequested = true
            }
        }
        try flush()
        next.merged = merged
    }

    // MARK: Base backups

    /// Returns whether a base backup is due for a reason other than its size.
    func wantsBase(for manifest: BackupManifest, in window: BackupWindow, at now: WallTime) -> Bool
    {
        baseRetryAt <= MonotonicTime.now
            && (manifest.needsBase || isBaseRequested || suspendedBase != nil
                || manifest.isBaseOutdated(in: window, at: now))
    }

    var hasUnfinishedBase: Bool { base != nil || suspendedBase != nil }

    /// Starts or continues a base backup if one is due, and adds it to the manifest once it is
    /// complete. The log must be complete up to the cut.
    func shipBase(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        do {
            if base == nil { try startBaseIfDue(shipment, &next) }
        } catch let error where !next.needsBase && (error is LogError || error is StoreError) {
            // Local corruption must not stop the backup of new entries while it is being repaired.
            baseRetryAt = MonotonicTime.now.adding(milliseconds: patienceMilliseconds)
        }
        let isAwaited = next.needsBase || interim != nil
        if isAwaited { base?.wait(milliseconds: Self.baseWaitMilliseconds) }
        switch base?.result {
        case nil: break
        case .failure(let error):
            suspendBase()
            let isLocal = error is LogError || error is StoreError
            // A repair can take long, and must not delay log truncation.
            if isLocal { (suspendedBase, isBaseRequested) = (nil, true) }
            baseFailure = (
                "cannot write a base backup: \(error)", suspendedBase?.uploaded.chain.last ?? .max
            )
            let pause = isLocal && !isAwaited ? patienceMilliseconds : retryMilliseconds
            baseRetryAt = MonotonicTime.now.adding(milliseconds: pause)
        case .success(let complete):
            // A Raft snapshot can be newer than the cut from which it was read.
            guard shipment.cut.reaches(complete.ends),
                shipment.cut.latestClock >= complete.base.earliest
            else { return }
            next.add(complete.base)
            // The Raft snapshots that were taken meanwhile have not been measured.
            baseSize.isUndecided = shipment.snapshots != snapshotsAtBase
            (base, baseFailure, needsListing, interim) = (nil, nil, true, nil)
        }
    }

    /// Ends the running attempt to write a base backup, and keeps its progress for the next one.
    func suspendBase() {
        guard let attempt = base.take() else { return }
        attempt.cancel()
        suspendedBase = attempt.progress
    }

    /// Reads the progress of the unfinished base backup in the target, if there is one.
    func loadSuspendedBase(from target: BackupTarget) throws {
        if suspendedBase == nil, let bytes = try target.storage.read(BaseBackupProgress.name) {
            suspendedBase = BaseBackupProgress(
                bytes,
                signedBy: keys.trusted,
                scope: try baseScope()
            )
        }
        guard let found = suspendedBase else { return }
        if try found.base.chain.first <= ownManifest()?.bases.last?.chain.last ?? 0 {
            suspendedBase = nil
        } else if try !found.isStored(in: target) {
            (suspendedBase, isBaseRequested) = (nil, true)
        }
    }

    private func baseScope() throws -> Digest {
        var writer = ByteWriter(reserving: 128)
        writer.raw(plan.id + plan.recipient)
        writer.u64(try source.node.historyID())
        return Digest(of: writer.bytes)
    }

    private func startBaseIfDue(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        let (cut, window) = (shipment.cut, shipment.window)
        guard
            try wantsBase(for: next, in: window, at: shipment.now) || isBaseSmaller(shipment, next),
            cut.reaches(next.ends)
        else { return }
        // The existing backup still has any entries that this node has lost, so it is replaced as
        // late as possible.
        let earlier = shipment.now.subtracting(milliseconds: window.day / 2)
        guard
            next.needsBase || isBaseRequested || suspendedBase != nil
                || !cut.hasLosses(after: shipment.snapshots)
                || next.bases.last?.takenAt.adding(milliseconds: window.baseInterval) ?? .zero
                    <= earlier
        else { return }
        try merge(shipment, &next)
        if next.keys.count > 1 { try shipKeys(from: 1, shipment, &next) }
        base = try BaseBackupWriter(
            of: cut,
            continuing: suspendedBase,
            for: next,
            with: shipment.objects,
            scope: baseScope(),
            on: baseQueue
        )
        suspendedBase = nil
        durableEnds.withLock { $0 = [:] }
        (isBaseRequested, snapshotsAtBase, baseSize) = (false, shipment.snapshots, BaseBackupSize())
    }

    /// Returns whether a new base backup would make a restore clearly faster.
    private func isBaseSmaller(_ shipment: Shipment, _ next: BackupManifest) throws -> Bool {
        guard shipment.snapshots != snapshotsAtBase, baseRetryAt <= MonotonicTime.now else {
            return false
        }
        return try baseSize.isBelow(
            next.worthwhileBaseBytes,
            for: shipment.cut,
            snapshots: shipment.snapshots
        )
    }
}
