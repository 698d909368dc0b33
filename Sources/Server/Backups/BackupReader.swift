import AdminProtocol
package import Blobs
import Dispatch
import Encryption
import MessageLog
package import Primitives
import Synchronization
import Platform

/// A restore source that reads a backup target up to its newest manifest.
package struct BackupReader: RestoreSource {
    package var manifest: SnapshotManifest { newest.state }
    package var stall: BackupStall? { newest.stall }
    package let newest: BackupManifest
    private let target: BackupTarget
    private let credentials: ArchiveCredentials
    private var order: ItemOrderValidator
    private var auditVerifier: BackupAuditVerifier
    /// The unread frames of the current object, in reverse order. Frames are large, so each is
    /// released once it has been read.
    private var frames: [[UInt8]] = []
    /// The next object, which is decrypted in the background.
    private var prefetched: BackgroundResult<DecryptedObject>?
    private var name = ""
    /// The chains that remain to be read, in order.
    private var remaining: [(kind: BackupTarget.Kind, chain: BackupManifest.Chain)]
    /// The part of the first remaining chain that has been read.
    private var read: BackupManifest.Chain
    private var objects: UInt64 = 0
    /// The point in time to restore, or nil to restore everything.
    private let pointInTime: HybridTimestamp?
    /// Whether this history was ended by a restore, so that nothing follows its last entry.
    package let isSuperseded: Bool
    /// The objects that were written after that restore. They are read only to find users who have
    /// since lost access.
    private var later: [String] = []
    package private(set) var isReadingLaterHistory = false
    /// The time up to which all data has been read.
    private var completeUntil = HybridTimestamp.zero
    /// The error that prevented reading data after the requested point in time.
    package private(set) var readError: String?
    /// The IDs of the keys that have been destroyed by now. They are loaded only when needed.
    private var destroyed: Set<UInt64> = []
    /// The destroyed keys that are to be restored.
    private var revived: [UInt64: SnapshotKey] = [:]
    package private(set) var revivedIDs: Set<UInt64> = []

    /// Opens the backup in `target`.
    ///
    /// - Parameter pointInTime: The time whose state to restore. If the cluster was restored
    ///   after that time, the history from before that restore is read.
    /// - Parameter keysTime: Restores the keys that were destroyed after this time, if the backup
    ///   still contains them.
    package init(
        _ target: BackupTarget,
        with credentials: ArchiveCredentials,
        at pointInTime: WallTime? = nil,
        keysOf keysTime: WallTime? = nil
    ) throws {
        let found = try target.newestManifest(
            signedBy: credentials.signer,
            isStrict: pointInTime == nil
        )
        guard let last = found else {
            throw ArchiveError.unrecognized("the target contains no backup")
        }
        var newest = last
        if let branch = last.branches.first(where: {
            $0.pointInTime < pointInTime ?? .zero && pointInTime ?? .zero < $0.at
        }) {
            let earlier = try target.newestManifest(
                signedBy: credentials.signer,
                before: branch.term,
                isStrict: true
            )
            guard let earlier else {
                throw ArchiveError.unrecognized(
                    "the backup no longer contains the history from before the earlier "
                        + "restore"
                )
            }
            newest = earlier
            later = last.objects(behind: branch)
        }
        guard newest.state.clock > .zero else {
            throw ArchiveError.corrupt("the first backup to this target did not complete")
        }
        if case .recovery(let key) = credentials.key,
            try key.recipient.fingerprint != newest.recipient
        {
            throw ArchiveError.wrongKey(wanted: newest.recipient.description)
        }
        self.newest = newest
        isSuperseded = newest.term != last.term
        self.pointInTime = pointInTime.map { HybridTimestamp($0, counter: .max) }
        self.target = target
        self.credentials = credentials
        order = ItemOrderValidator(partitions: newest.state.partitions)
        auditVerifier = BackupAuditVerifier(checkpoint: newest.checkpoint)
        remaining = [(.keys, newest.keys), (.merged, newest.merged), (.log, newest.log)]
        read = .init(from: newest.keys.first)
        // Erased data stays erased, even when an earlier history is restored.
        if newest.term != last.term || keysTime != nil {
            var found: Set<UInt64> = []
            try readKeys(last.keys) { if $0.live == nil { found.insert($0.id) } }
            destroyed = found
        }
        if let keysTime { try readOldKeys(of: keysTime, last) }
    }

    private func readKeys(
        _ chain: BackupManifest.Chain,
        _ body: (SnapshotKey) -> Void
    ) throws {
        var found = BackupManifest.Chain(from: chain.first)
        while found.last < chain.last {
            let term = chain.term(of: found.last + 1)
            let name = BackupTarget.object(.keys, found.last + 1, term: term)
            let digest = try get(name) { archive in
                while var frame = try archive.next() {
                    defer { Cipher.wipe(&frame) }
                    if case .keys(let keys) = try SnapshotItem(frame) { keys.forEach(body) }
                }
            }
            found.add(digest, term: term)
        }
        guard found == chain else {
            throw ArchiveError.corrupt("the objects in keys/ do not match the backup manifest")
        }
    }

    /// Reads all key chains that were replaced after `pointInTime`, because a key may have been
    /// created and destroyed between two replacements.
    private mutating func readOldKeys(of pointInTime: WallTime, _ last: BackupManifest) throws {
        let old = last.replacedKeys.filter { $0.at > pointInTime && $0.chain.count > 0 }
        guard !old.isEmpty else {
            throw ArchiveError.unrecognized(
                "the backup contains no keys that were destroyed after the time given "
                    + "to --restore-keys-as-of; destroyed keys are retained for 7 days"
            )
        }
        var (found, destroyed) = ([UInt64: SnapshotKey](), self.destroyed)
        for replaced in old {
            try readKeys(replaced.chain) {
                if $0.live != nil, destroyed.contains($0.id) { found[$0.id] = $0 }
            }
        }
        revived = found
        destroyed.subtract(found.keys)
        self.destroyed = destroyed
    }

    package var auditError: String? {
        readError.map { "the newest entries of the audit log may be missing: \($0)" }
            ?? auditVerifier.mismatch
    }

    package func laterHistory() throws -> BackupReader? {
        // Time zero precedes every restore, so this selects the newest history and reads as much of
        // it as is intact.
        isSuperseded ? try BackupReader(target, with: credentials, at: .zero) : nil
    }

    package var progress: Double {
        let all = newest.keys.count + newest.merged.count + newest.log.count
        return Double(objects) / Double(max(all, 1))
    }

    package mutating func next() throws -> SnapshotItem? {
        while true {
            if let item = try nextItem() { return item }
            guard let (kind, chain) = remaining.first else {
                guard isReadingLaterHistory || order.ends == newest.ends else {
                    throw ArchiveError.corrupt(
                        "the backup does not contain all log entries that its manifest "
                            + "lists"
                    )
                }
                isReadingLaterHistory = true
                guard !later.isEmpty else { return nil }
                name = later.removeFirst()
                frames = try openInBackground(name, nil).value().frames.reversed()
                continue
            }
            guard read.last == chain.last else {
                guard try openObject(kind, read.last + 1, of: chain) else { return nil }
                continue
            }
            guard read == chain else {
                throw ArchiveError.corrupt(
                    "the objects in \(kind)/ do not match the backup manifest"
                )
            }
            remaining.removeFirst()
            read = .init(from: remaining.first?.chain.first ?? 1)
        }
    }

    package func copyMedia(
        to directory: BlobDirectory,
        _ progress: (_ percent: Int) -> Void
    ) throws -> Int {
        let files = try target.media()
        let totalBytes = files.values.reduce(1, +)
        var (done, corruptCount) = (0, 0)
        for (blob, bytes) in files {
            // A failed transfer fails the whole restore, which is then retried. A corrupt file must
            // not prevent everything else from being restored.
            do { try target.copy(blob, to: directory) } catch let error as BlobError
                where error.cause == .corrupt
            { corruptCount += 1 }
            done += bytes
            progress(done * 100 / totalBytes)
        }
        return corruptCount
    }

    /// Loads the frames of an object. Returns false if the object is corrupt but all requested data
    /// has already been read.
    private mutating func openObject(
        _ kind: BackupTarget.Kind,
        _ number: UInt64,
        of chain: BackupManifest.Chain
    ) throws -> Bool {
        let term = chain.term(of: number)
        name = BackupTarget.object(kind, number, term: term)
        do {
            let object = try (prefetched ?? openInBackground(name, objectAfter(kind, number)?.name))
                .value()
            prefetched = objectAfter(kind, number).map { next in
                openInBackground(next.name, objectAfter(next.kind, next.number)?.name)
            }
            frames = object.frames.reversed()
            read.add(object.digest, term: term)
            objects += 1
            return true
        } catch ArchiveError.corrupt(let reason) where completeUntil > .zero {
            let known = utc(completeUntil.wallTime)
            guard let pointInTime, pointInTime <= completeUntil else {
                throw ArchiveError.corrupt(
                    "\(reason). The backup is intact up to \(known). To restore the "
                        + "intact part, specify an earlier time with --to."
                )
            }
            (readError, remaining, prefetched) = (reason, [], nil)
            return false
        }
    }

    /// Starts reading and decrypting an object in the background.
    ///
    /// - Parameter nextName: The object to prefetch after this one.
    private func openInBackground(
        _ name: String,
        _ nextName: String?
    ) -> BackgroundResult<DecryptedObject> {
        BackgroundResult { [self] in
            var frames: [[UInt8]] = []
            let digest = try get(name) { archive in
                if let nextName { target.storage.prefetch(nextName) }
                while let frame = try archive.next() {
                    if archive.canDecrypt { frames.append(frame) }
                }
            }
            return DecryptedObject(frames: frames, digest: digest)
        }
    }

    /// Reads an object to its end and returns its signed digest.
    private func get(
        _ name: String,
        _ body: (inout ArchiveReader) throws -> Void
    ) throws -> Digest {
        do {
            return try target.storage.get(name) { path in
                var archive = try ArchiveReader(path, as: name, with: credentials)
                try body(&archive)
                return archive.digest
            }
        } catch let error as RcloneError where !error.message.contains("not found") {
            throw ArchiveError.unreachable("\(name): \(error)")
        } catch { throw ArchiveError.corrupt("\(name): \(error)") }
    }

    /// Returns the next item of the current object.
    private mutating func nextItem() throws -> SnapshotItem? {
        while var frame = frames.popLast() {
            defer { Cipher.wipe(&frame) }
            let written: SnapshotItem
            do { written = try SnapshotItem(frame) } catch {
                throw ArchiveError.corrupt("\(name): \(error)")
            }
            if case .keys(let keys) = written, !revived.isEmpty {
                for key in keys where key.live == nil && revived[key.id] != nil {
                    revivedIDs.insert(key.id)
                }
            }
            if case .end(_, let clock) = written { completeUntil = max(completeUntil, clock) }
            if isReadingLaterHistory {
                guard case .records = written else { continue }
                return written
            }
            guard let item = take(written) else { continue }
            guard order.take(item) else {
                throw ArchiveError.corrupt(
                    "\(name): the object contains keys or log entries that are out of "
                        + "sequence"
                )
            }
            if case .records(.audit, let entries) = item { try auditVerifier.take(entries) }
            return item
        }
        return nil
    }

    /// Returns the object that is read after the given one.
    private func objectAfter(
        _ kind: BackupTarget.Kind,
        _ number: UInt64
    ) -> (name: String, kind: BackupTarget.Kind, number: UInt64)? {
        let chains = remaining.drop { $0.kind != kind }
        guard let chain = chains.first?.chain else { return nil }
        if number < chain.last {
            let name = BackupTarget.object(kind, number + 1, term: chain.term(of: number + 1))
            return (name, kind, number + 1)
        }
        return chains.dropFirst().first { $0.chain.count > 0 }.map { kind, chain in
            let name = BackupTarget.object(kind, chain.first, term: chain.term(of: chain.first))
            return (name, kind, chain.first)
        }
    }

    /// Returns the part of an item that belongs to this history, with revived keys substituted.
    private func take(_ item: SnapshotItem) -> SnapshotItem? {
        switch item {
        case .end, .manifest, .blob: return nil
        case .keys(let keys):
            guard !revived.isEmpty || !destroyed.isEmpty else { return item }
            return .keys(
                keys.map { key in
                    if destroyed.contains(key.id) { return SnapshotKey(id: key.id, live: nil) }
                    return key.live == nil ? revived[key.id] ?? key : key
                }
            )
        case .records(let partition, let entries):
            guard remaining.first?.kind == .merged, !newest.branches.isEmpty else { return item }
            let end = newest.end(of: partition, in: read.last)
            let kept = entries.prefix { $0.index <= end }
            return kept.isEmpty ? nil : .records(partition, Array(kept))
        }
    }
}

/// The plaintext frames and the digest of a verified object.
private struct DecryptedObject: Sendable {
    var frames: [[UInt8]]
    var digest: Digest
}

/// A value that is computed on a background queue.
private final class BackgroundResult<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, any Error>?>(nil)
    private let group = DispatchGroup()

    init(_ body: @escaping @Sendable () throws -> Value) {
        DispatchQueue.global(qos: .utility).async(group: group) { [self] in
            let found = Result { try body() }
            result.withLock { $0 = found }
        }
    }

    /// Waits for the result and returns it without keeping a copy. Call this only once.
    func value() throws -> Value {
        group.wait()
        guard let found = result.withLock({ $0.take() }) else {
            preconditionFailure("it is asked for once")
        }
        return try found.get()
    }
}
