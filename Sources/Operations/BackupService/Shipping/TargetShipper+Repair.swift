import BackupFormat
import ClusterService
import Configuration
import Encryption
import Homeserver
import MessageLog
import MultiRaft
import Platform
import Primitives
import Projections
import RocksKeyValue

/// The repair of missing and corrupt files in the target.
///
/// A file is uploaded again if this node still has its contents. Otherwise the manifest records the
/// object as lost, and a new key set or base backup supersedes it. A damaged object is never
/// deleted early, because the error may have been temporary.
extension TargetShipper {
    /// Throws unless the target has the expected ID. It first repairs the ID if that is safe.
    ///
    /// - Parameter milliseconds: The time for which an earlier check remains sufficient.
    func checkIdentity(
        of target: BackupTarget,
        ifOlderThan milliseconds: UInt64 = TargetShipper.identityMilliseconds
    ) throws {
        if let identifiedAt, MonotonicTime.now.milliseconds(since: identifiedAt) < milliseconds {
            return
        }
        do { try target.check(id: plan.id) } catch let error as ArchiveError {
            let (lineage, signer) = (try source.lineage(), keys.trusted)
            guard try target.repairIdentity(plan.id, lineage: lineage, signedBy: signer) else {
                let own = try source.node.view().reader(.control).backupPlans().map(\.plan.id)
                if try target.isTakenOver(from: own, signedBy: keys.anySigner) {
                    source.splitBrain?.recordWriter("a restored copy that has taken over \(name)")
                }
                throw error
            }
            noteDamage([BackupTarget.identity])
        }
        identifiedAt = MonotonicTime.now
    }

    /// Shows a restored server that this cluster is running, if one has asked.
    func answerInquiry(in target: BackupTarget) throws {
        guard inquiryCheckAt <= MonotonicTime.now else { return }
        // The shipper runs every two seconds, and must look at least once per retry interval.
        inquiryCheckAt = MonotonicTime.now.adding(milliseconds: retryMilliseconds * 3 / 4)
        guard try target.hasInquiry() else { return }
        needsManifest = true
        source.splitBrain?.recordWriter("a restored copy that has asked for \(name)")
        try target.removeInquiry()
    }

    /// Repairs what the background check has found, and lets the check continue.
    func repair(with objects: BackupObjectWriter) throws {
        guard isVerified, !isBranching, let media, var manifest = newest, !manifest.bases.isEmpty
        else {
            return
        }
        let target = objects.target
        let check =
            self.check
            ?? TargetCheck(
                target,
                id: plan.id,
                of: source,
                isRemote: !plan.access.isEmpty,
                periodSeconds: settings.backupCheckSeconds,
                resuming: manifest.check
            )
        self.check = check
        let found = check.takeFindings()
        // The check works from an earlier manifest, so each finding is confirmed here.
        if found.hasSmallFile { try repairSmallFiles(in: target, manifest) }
        noteDamage(media.uploadAgain(found.blobs).map(BackupTarget.name(of:)))
        noteDamage(found.repairedCopies)
        // An object may have expired while the check repaired it.
        if found.hasCopied { needsListing = true }
        if !found.objects.isEmpty {
            let suspects = manifest.restorableObjects.filter(found.objects.contains)
            try repair(suspects, with: objects, &manifest)
        }
        if manifest.check.completedAt != found.completedAt { needsManifest = true }
        (manifest.check.position, manifest.check.completedAt) = (found.position, found.completedAt)
        manifest.check.foundCount += uncountedDamage
        uncountedDamage = 0
        newest = manifest
        // This also completes the repairs that an earlier leader began.
        for object in manifest.damagedObjects {
            switch object.kind {
            case .keys: erasuresAtKeySet = nil
            case .log: needsManifest = true
            default: if base == nil { isBaseRequested = true }
            }
        }
        guard let stored, let inventory = media.inventory else { return }
        var listed = stored
        listed.check = manifest.check
        let expected = TargetCheck.Expected(
            manifest: listed,
            mediaEnds: inventory.seen,
            pendingBlobs: inventory.pending
        )
        check.run(expected) { [self] in try checkNotStopped() }
    }

    private func repairSmallFiles(in target: BackupTarget, _ manifest: BackupManifest) throws {
        try checkIdentity(of: target, ifOlderThan: 0)
        let signer = keys.trusted
        if try target.erasedKeys(of: manifest, signedBy: signer) == nil {
            try writeErasedKeys(to: target, keySet: manifest.keys.first)
            noteDamage([BackupTarget.erasedKeysName])
        }
        guard let stored else { return }
        let damaged = try target.damagedManifests(
            upTo: stored,
            signedBy: signer,
            earlier: keys.anySigner
        )
        guard !damaged.isEmpty else { return }
        try target.write(stored, signedBy: keys.signer)
        let rewritten = [BackupTarget.name(of: stored), BackupTarget.manifestCopy]
        for name in damaged where !rewritten.contains(name) { try target.storage.remove(name) }
        noteDamage(damaged)
    }

    private func repair(
        _ suspects: [BackupObject],
        with objects: BackupObjectWriter,
        _ manifest: inout BackupManifest
    ) throws {
        let credentials = keys.checkCredentials(for: manifest)
        var damaged: [BackupObject] = []
        for object in suspects where !manifest.check.isLost(object) {
            try checkNotStopped()
            if try !objects.target.isIntact(object, with: credentials(object)) {
                damaged.append(object)
            }
        }
        // All objects appear to be missing while the target is not mounted.
        try objects.target.check(id: plan.id)
        for object in damaged where try !uploadAgain(object, with: objects, manifest) {
            manifest.check.markLost(object)
        }
        noteDamage(damaged.map(\.name))
    }

    /// Writes a log object again from this node's log. Returns false if the log no longer has its
    /// entries, or if the adjacent objects do not show which entries it had.
    private func uploadAgain(
        _ object: BackupObject,
        with objects: BackupObjectWriter,
        _ manifest: BackupManifest
    ) throws -> Bool {
        let isSmall = object.kind == .log
        let chain = isSmall ? manifest.log : manifest.merged
        guard chain.object(object.number) == object else { return false }
        // A thief must not choose which entries get the current signature.
        let credentials = keys.credentials(keys.trusted)
        func summary(_ object: BackupObject) throws -> BackupObjectSummary {
            try objects.target.read(object, with: credentials).summary
        }
        do {
            // Without earlier timelines, no restore needs entries that the oldest base backup has.
            let oldest = manifest.branches.isEmpty ? manifest.bases.first?.chain.objects.last : nil
            let previous = chain.object(object.number - 1) ?? (isSmall ? nil : oldest)
            guard isSmall || previous != nil else { return false }
            let starts = try previous.map(summary)?.ends ?? manifest.mergedEnds
            let next = try chain.object(object.number + 1).map(summary)
            let ends = next?.starts ?? (isSmall ? manifest.ends : manifest.mergedEnds)
            guard let cut = try source.node.cutClosedLogs(), cut.reaches(ends),
                !cut.hasTruncated(after: starts)
            else { return false }
            let part = cut.ending(at: ends, clock: .zero)
            guard !part.hasLosses(after: starts) else { return false }
            _ = try objects.writeLog(object, part, after: starts, bytesMax: .max)
            return true
        } catch ArchiveError.corrupt { return false } catch is LogError { return false }
    }

    /// Writes the list of all destroyed keys.
    func writeErasedKeys(to target: BackupTarget, keySet: UInt64) throws {
        var (erased, next) = (RangeSet<UInt64>(), UInt64(1))
        let end = try source.node.keys.nextKeyID()
        while next < end {
            let rows = try source.node.view().reader(.keys)
                .wrappedKeys(next..<end, limit: SnapshotSource.keyBatchSize)
            for (id, wrapped) in rows where wrapped.isEmpty {
                erased.insert(contentsOf: id..<id + 1)
            }
            next = rows.last.map { $0.0 + 1 } ?? end
        }
        try target.writeErasedKeys(erased, keySet: keySet, signedBy: signingKeys.signer)
    }

    private func noteDamage(_ names: [String]) {
        guard !names.isEmpty else { return }
        uncountedDamage += UInt64(names.count)
        needsManifest = true
        reportDamage(names)
    }
}

/// The result of the background check of a target, as of its newest manifest.
struct CheckSummary: Sendable {
    let state: BackupCheckState
    /// The number of objects that a restore of the newest data needs and that await repair.
    let damagedCount: Int

    init(_ manifest: BackupManifest) {
        state = manifest.check
        damagedCount = manifest.damagedObjects.count
    }
}
