package import Homeserver
import MessageLog
import Platform
import Primitives

/// The data in a target that is newer than the manifest.
extension BackupReader {
    /// The longest time between the upload of an object and that of the manifest that lists it.
    private static let manifestDelayMilliseconds: UInt64 = 600_000
    /// The time limit for reading untrusted objects, of which an attacker can write any number.
    private static let searchMilliseconds: UInt64 = 3_600_000
    /// The size above which fewer objects are downloaded at once, to save disk space.
    private static let smallObjectBytes: Int64 = 1 << 20
    private static let largeTransfersMax = 4

    /// Returns the names of signed files that were written after the manifest.
    package func newerFiles() throws -> [String] {
        // Each writer begins with `erased-keys` and a key set. Only its manifests contain its ID.
        guard let writer = last.keys.object(last.keys.last)?.writer else { return [] }
        let next = [last.keys, last.merged, last.log].map { $0.next(by: writer) }
        let (uncached, credentials) = (BackupTarget(target.storage), credentials)
        let areSigned = try ParallelTransfers.map(next) {
            try uncached.isIntact($0, with: credentials)
        }
        var later = last
        later.keys = last.keys.successor
        let hasNewerList = try target.erasedKeys(of: later, signedBy: credentials.signer) != nil
        let names: [String] = zip(next, areSigned).filter { $0.1 }.map { $0.0.name }
        return hasNewerList ? names + [BackupTarget.erasedKeysName] : names
    }

    /// Reads every version of the log objects that followed the time as of which the target is read.
    ///
    /// It uses no manifest and verifies no signature, because the attacker can sign. No failure
    /// prevents the restore.
    package func collect(_ changes: inout UntrustedChanges) {
        guard let view = target.storage as? EarlierBucket else { return }
        let start = view.time.subtracting(milliseconds: Self.manifestDelayMilliseconds)
        let deadline = MonotonicTime.now.adding(milliseconds: Self.searchMilliseconds)
        let (found, last, key) = (Shared(changes), last, credentials.key)
        let read: @Sendable (S3Bucket.Version) throws -> Void = { version in
            guard MonotonicTime.now < deadline else {
                throw StorageError(message: "the target has too many later objects")
            }
            do {
                let bytesMax = last.log.next(by: .init(term: 0, id: 0)).bytesMax
                let file = try view.bucket.allVersions.open(version.path, bytesMax: bytesMax)
                var archive = try ArchiveReader(file, as: "", with: .init(key, signer: nil))
                while let frame = try archive.next() { Self.record(frame, after: last, in: found) }
            } catch let error as StorageError where error.isTransient { throw error } catch {
                found.withLock { $0.unreadableCount += 1 }
            }
        }
        for kind in [BackupTarget.Kind.merged, .log] {
            do {
                let all = try view.bucket.versions(in: kind.rawValue, after: start)
                    .filter { !Files.name(of: $0.path).contains(Parity.suffix) }
                let large = all.filter { $0.bytes > Self.smallObjectBytes }
                try ParallelTransfers.map(all.filter { $0.bytes <= Self.smallObjectBytes }, read)
                try ParallelTransfers.map(large, width: Self.largeTransfersMax, read)
            } catch {
                let reason = "\(error)"
                found.withLock { $0.searchError = reason }
            }
        }
        changes = found.withLock { $0 }
    }

    private static func record(
        _ frame: [UInt8],
        after last: BackupManifest,
        in changes: Shared<UntrustedChanges>
    ) {
        guard case .records(let partition, let entries)? = try? SnapshotItem(frame),
            partition != .audit, let end = last.ends[partition]
        else { return }
        // A later timeline uses the same indexes again.
        for entry in entries where entry.index > end || entry.clock > last.latestClock {
            for fact in (try? entry.facts) ?? [] {
                changes.withLock { $0.record(fact, at: entry.clock, of: partition) }
            }
        }
    }
}
