import BackupFormat
import KeyValue
import MessageLog
import MultiRaft
import Platform
import Primitives
import RocksKeyValue

/// The steps of a shipment that write and delete objects.
extension TargetShipper {
    /// The number of small objects at which they are merged into a large one.
    private static let smallMax: UInt64 = 1_800
    /// The number of entries above which they are written directly as a large object.
    private static let largeEntryCount: UInt64 = 20_000
    /// The time for which one shipment writes a base backup before it returns to the log, in
    /// milliseconds.
    private static let baseMilliseconds: UInt64 = 2_000
    /// The time for which one shipment deletes objects, in milliseconds.
    private static let deleteMilliseconds: UInt64 = 1_000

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
        if cut.hasTruncated(after: next.ends) { base = nil }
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
        next.merged =
            try mergeFromLog(shipment, next) ?? mergeFromTarget(shipment.objects, next)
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
    private func mergeFromTarget(
        _ objects: BackupObjectWriter,
        _ next: BackupManifest
    ) throws -> BackupChain {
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
                // The positions of the next object show the gap to a reader.
                try flush()
                isBaseRequested = true
            }
        }
        try flush()
        return merged
    }

    // MARK: Base backups

    /// Returns whether a base backup is due for a reason other than its size.
    func wantsBase(for manifest: BackupManifest, in window: BackupWindow, at now: WallTime) -> Bool
    {
        manifest.needsBase
            || baseRetryAt <= MonotonicTime.now
                && (isBaseRequested || manifest.isBaseOutdated(in: window, at: now))
    }

    /// Starts or continues a base backup if one is due, and adds it to the manifest once it is
    /// complete. The log must be complete up to the cut.
    func shipBase(_ shipment: Shipment, _ next: inout BackupManifest) throws {
        do {
            if base == nil { try startBaseIfDue(shipment, &next) }
            let end = MonotonicTime.now.adding(milliseconds: Self.baseMilliseconds)
            while base?.isWritten == false, MonotonicTime.now < end {
                try base?.writeNextObject(with: shipment.objects)
            }
        } catch let error where !next.needsBase && (error is LogError || error is StoreError) {
            // Local corruption must not stop the backup of new entries while it is being repaired.
            if base.take() != nil {
                (isBaseRequested, baseFailure) = (true, "cannot write a base backup: \(error)")
            }
            baseRetryAt = MonotonicTime.now.adding(milliseconds: patienceMilliseconds)
        }
        guard let complete = base, complete.isUsable(withLogUpTo: shipment.cut) else { return }
        next.add(complete.base)
        (base, baseFailure, needsListing, awaitsTrustedBase) = (nil, nil, true, false)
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
            next.needsBase || isBaseRequested || !cut.hasLosses(after: shipment.snapshots)
                || next.bases.last?.takenAt.adding(milliseconds: window.baseInterval) ?? .zero
                    <= earlier
        else { return }
        try merge(shipment, &next)
        if next.keys.count > 1 { try shipKeys(from: 1, shipment, &next) }
        base = try BaseBackupWriter(of: cut, for: next, at: shipment.now)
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

    // MARK: Deletion

    /// Queues the objects that an earlier manifest listed and that a stored manifest no longer
    /// lists.
    func queueDeletions(of earlier: [BackupChain], notIn manifest: BackupManifest) {
        let chains = manifest.chains
        let unchanged = Set(chains)
        for chain in earlier where !unchanged.contains(chain) {
            pendingDeletions += chain.objects.map(BackupTarget.ObjectFile.init)
                .filter { !$0.isListed(in: chains) }
        }
    }

    /// Deletes unlisted objects for a limited time, so that new data is not delayed.
    ///
    /// - Parameter manifest: The newest manifest in the target.
    func deleteObjects(in target: BackupTarget, notIn manifest: BackupManifest) throws {
        // Until there is a base backup, the remains of another one may be all that is left.
        guard !manifest.bases.isEmpty else { return }
        if needsListing {
            pendingDeletions = try target.unlisted(by: manifest)
            needsListing = false
        }
        guard !pendingDeletions.isEmpty else { return }
        // The name of an abandoned object may have been used again since it was queued.
        let chains = manifest.chains + [base?.base.chain].compactMap { $0 }
        let end = MonotonicTime.now.adding(milliseconds: Self.deleteMilliseconds)
        while let file = pendingDeletions.last, MonotonicTime.now < end {
            try checkNotStopped()
            if !file.isListed(in: chains) { try target.remove(file) }
            pendingDeletions.removeLast()
        }
    }
}
