import AdminProtocol
package import Blobs
import Dispatch
import Encryption
import MessageLog
package import Primitives
import Synchronization
import Platform

/// Reads what was shipped to a target, up to its newest manifest.
package struct BackupReader: RestoreSource {
    package var manifest: SnapshotManifest { newest.state }
    package let newest: BackupManifest
    private let target: BackupTarget
    private let opener: ArchiveOpener
    private var order: ItemOrder
    private var record: ShippedRecord
    /// Of the object that was opened last, the next one at the end: they are large, and go one by one.
    private var frames: [[UInt8]] = []
    /// The one behind it, opened meanwhile.
    private var ahead: Later<OpenedObject>?
    private var name = ""
    /// What is still to be read, in order.
    private var left: [(kind: BackupTarget.Kind, chain: BackupManifest.Chain)]
    /// How far the first of them is.
    private var read: BackupManifest.Chain
    private var objects: UInt64 = 0
    /// What is wanted, if not everything.
    private let moment: HybridTimestamp?
    /// The cluster was restored since: nothing came behind its end.
    package let isOver: Bool
    /// What followed the restore: only who lost access since is read from it.
    private var later: [String] = []
    package private(set) var isLater = false
    /// Up to when everything was read.
    private var wholeUntil = HybridTimestamp.zero
    /// What could not be read, behind the moment that was wanted.
    package private(set) var trouble: String?
    /// Keys that are destroyed by now, where that has to be known.
    private var destroyed: Set<UInt64> = []
    /// Those of them that are wanted back.
    private var revived: [UInt64: SnapshotKey] = [:]
    package private(set) var revivedIDs: Set<UInt64> = []

    /// - Parameters:
    ///   - moment: What people saw then is wanted. If the cluster was restored since, that is what
    ///     it was before.
    ///   - keysMoment: Brings back keys that were destroyed after it, as far as they are still there.
    package init(
        _ target: BackupTarget,
        with opener: ArchiveOpener,
        at moment: WallTime? = nil,
        keysOf keysMoment: WallTime? = nil
    ) throws {
        let found = try target.newestManifest(signedBy: opener.signer, isStrict: moment == nil)
        guard let last = found else {
            throw ArchiveError.foreign("the target contains no backup")
        }
        var newest = last
        if let branch = last.branches.first(where: {
            $0.moment < moment ?? .zero && moment ?? .zero < $0.at
        }) {
            let earlier = try target.newestManifest(
                signedBy: opener.signer,
                before: branch.term,
                isStrict: true
            )
            guard let earlier else {
                throw ArchiveError.foreign(
                    "the backup no longer contains the history from before the earlier "
                        + "restore"
                )
            }
            newest = earlier
            later = last.objects(behind: branch)
        }
        guard newest.state.clock > .zero else {
            throw ArchiveError.damaged("the first backup to this target did not complete")
        }
        if case .recovery(let key) = opener.key,
            try key.recipient.fingerprint != newest.recipient
        {
            throw ArchiveError.otherKey(wanted: newest.recipient.description)
        }
        self.newest = newest
        isOver = newest.term != last.term
        self.moment = moment.map { HybridTimestamp($0, counter: .max) }
        self.target = target
        self.opener = opener
        order = ItemOrder(partitions: newest.state.partitions)
        record = ShippedRecord(checkpoint: newest.checkpoint)
        left = [(.keys, newest.keys), (.merged, newest.merged), (.log, newest.log)]
        read = .init(from: newest.keys.first)
        // What was erased stays so, also in what the cluster was before.
        if newest.term != last.term || keysMoment != nil {
            var found: Set<UInt64> = []
            try readKeys(last.keys) { if $0.live == nil { found.insert($0.id) } }
            destroyed = found
        }
        if let keysMoment { try readOldKeys(of: keysMoment, last) }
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
            throw ArchiveError.damaged("the objects in keys/ do not match the backup manifest")
        }
    }

    /// Of all that were replaced since then: a key may have come and gone between two of them.
    private mutating func readOldKeys(of moment: WallTime, _ last: BackupManifest) throws {
        let old = last.replacedKeys.filter { $0.at > moment && $0.chain.count > 0 }
        guard !old.isEmpty else {
            throw ArchiveError.foreign(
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

    package var recordTrouble: String? {
        trouble.map { "the newest entries of the audit log may be missing: \($0)" }
            ?? record.trouble
    }

    package func laterHistory() throws -> BackupReader? {
        // No restore lies before that moment, and all that can be read behind it is.
        isOver ? try BackupReader(target, with: opener, at: .zero) : nil
    }

    package var part: Double {
        let all = newest.keys.count + newest.merged.count + newest.log.count
        return Double(objects) / Double(max(all, 1))
    }

    package mutating func next() throws -> SnapshotItem? {
        while true {
            if let item = try nextItem() { return item }
            guard let (kind, chain) = left.first else {
                guard isLater || order.ends == newest.ends else {
                    throw ArchiveError.damaged(
                        "the backup does not contain all log entries that its manifest "
                            + "lists"
                    )
                }
                isLater = true
                guard !later.isEmpty else { return nil }
                name = later.removeFirst()
                frames = try openLater(name, nil).value().frames.reversed()
                continue
            }
            guard read.last == chain.last else {
                guard try openObject(kind, read.last + 1, of: chain) else { return nil }
                continue
            }
            guard read == chain else {
                throw ArchiveError.damaged(
                    "the objects in \(kind)/ do not match the backup manifest"
                )
            }
            left.removeFirst()
            read = .init(from: left.first?.chain.first ?? 1)
        }
    }

    package func copyMedia(to folder: BlobFolder, _ told: (_ percent: Int) -> Void) throws -> Int {
        let files = try target.media()
        let whole = files.values.reduce(1, +)
        var (done, damaged) = (0, 0)
        for (blob, bytes) in files {
            // What fails to come through is tried again with the whole restore; a damaged picture must not keep
            // everything else from coming back.
            do { try target.copy(blob, to: folder) } catch let error as BlobError
                where error.cause == .damaged
            { damaged += 1 }
            done += bytes
            told(done * 100 / whole)
        }
        return damaged
    }

    /// Returns false where something is damaged, and all that is wanted was read.
    private mutating func openObject(
        _ kind: BackupTarget.Kind,
        _ number: UInt64,
        of chain: BackupManifest.Chain
    ) throws -> Bool {
        let term = chain.term(of: number)
        name = BackupTarget.object(kind, number, term: term)
        do {
            let object = try (ahead ?? openLater(name, nameBehind(kind, number)?.name)).value()
            ahead = nameBehind(kind, number).map { next in
                openLater(next.name, nameBehind(next.kind, next.number)?.name)
            }
            frames = object.frames.reversed()
            read.add(object.digest, term: term)
            objects += 1
            return true
        } catch ArchiveError.damaged(let why) where wholeUntil > .zero {
            let known = utc(wholeUntil.wallTime)
            guard let moment, moment <= wholeUntil else {
                throw ArchiveError.damaged(
                    "\(why). The backup is intact up to \(known). To restore the "
                        + "intact part, specify an earlier time with --to."
                )
            }
            (trouble, left, ahead) = (why, [], nil)
            return false
        }
    }

    /// - Parameter behind: What is read after it.
    private func openLater(_ name: String, _ behind: String?) -> Later<OpenedObject> {
        Later { [self] in
            var frames: [[UInt8]] = []
            let digest = try get(name) { archive in
                if let behind { target.storage.expect(behind) }
                while let frame = try archive.next() { if archive.isOpen { frames.append(frame) } }
            }
            return OpenedObject(frames: frames, digest: digest)
        }
    }

    /// Reads an object to its end. Returns what its signature is over.
    private func get(
        _ name: String,
        _ body: (inout ArchiveReader) throws -> Void
    ) throws -> Digest {
        do {
            return try target.storage.get(name) { path in
                var archive = try ArchiveReader(path, as: name, with: opener)
                try body(&archive)
                return archive.digest
            }
        } catch let error as RcloneError where !error.message.contains("not found") {
            throw ArchiveError.unreachable("\(name): \(error)")
        } catch { throw ArchiveError.damaged("\(name): \(error)") }
    }

    /// The next item of the object that is open.
    private mutating func nextItem() throws -> SnapshotItem? {
        while var frame = frames.popLast() {
            defer { Cipher.wipe(&frame) }
            let written: SnapshotItem
            do { written = try SnapshotItem(frame) } catch {
                throw ArchiveError.damaged("\(name): \(error)")
            }
            if case .keys(let keys) = written, !revived.isEmpty {
                for key in keys where key.live == nil && revived[key.id] != nil {
                    revivedIDs.insert(key.id)
                }
            }
            if case .end(_, let clock) = written { wholeUntil = max(wholeUntil, clock) }
            if isLater {
                guard case .records = written else { continue }
                return written
            }
            guard let item = take(written) else { continue }
            guard order.take(item) else {
                throw ArchiveError.damaged(
                    "\(name): the object contains keys or log entries that are out of "
                        + "sequence"
                )
            }
            if case .records(.audit, let entries) = item { try record.take(entries) }
            return item
        }
        return nil
    }

    /// The object that is read after this one.
    private func nameBehind(
        _ kind: BackupTarget.Kind,
        _ number: UInt64
    ) -> (name: String, kind: BackupTarget.Kind, number: UInt64)? {
        let chains = left.drop { $0.kind != kind }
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

    /// What of an item belongs to this history, and with the keys that are wanted back.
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
            guard left.first?.kind == .merged, !newest.branches.isEmpty else { return item }
            let end = newest.end(of: partition, in: read.last)
            let kept = entries.prefix { $0.index <= end }
            return kept.isEmpty ? nil : .records(partition, Array(kept))
        }
    }
}

/// An object that is what was written, with its frames in the clear.
private struct OpenedObject: Sendable {
    var frames: [[UInt8]]
    var digest: Digest
}

/// Something that is worked out beside other work.
private final class Later<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, any Error>?>(nil)
    private let group = DispatchGroup()

    init(_ body: @escaping @Sendable () throws -> Value) {
        DispatchQueue.global(qos: .utility).async(group: group) { [self] in
            let found = Result { try body() }
            result.withLock { $0 = found }
        }
    }

    /// Waits for it, once: nothing of it is kept.
    func value() throws -> Value {
        group.wait()
        guard let found = result.withLock({ $0.take() }) else {
            preconditionFailure("it is asked for once")
        }
        return try found.get()
    }
}
