import BackupFormat
import Blobs
import ClusterService
import Dispatch
import Encryption
import Homeserver
import Media
import MultiRaft
import Platform
import Primitives
import Projections
import Synchronization

/// The background check of one backup target. It lists the target to find missing files, and reads
/// every file in turn to find corrupt ones. It repairs an object from its parity or its second copy,
/// and adds missing parity. The shipper repairs all other damage.
///
/// `@unchecked Sendable`: apart from the atomic flags and `findings`, mutable state is accessed
/// only on the queue.
final class TargetCheck: @unchecked Sendable {
    /// The number of listings per check period.
    private static let listingsPerPeriod: UInt64 = 24
    /// The most bytes that are read per period. A larger backup takes several periods. The limit of
    /// a remote is lower, because providers charge for downloads.
    private static let directoryBytesMax = 1 << 40
    private static let remoteBytesMax = 16 << 30
    /// The size that is charged for each request, so that many small files are paced too.
    private static let requestBytes = 16 << 10
    /// The idle time that the check may make up for at once, in milliseconds.
    private static let burstMilliseconds: UInt64 = 4_000
    private static let parityTransfersMax = 4

    /// The files that the target should contain.
    struct Expected: Sendable {
        let manifest: BackupManifest
        /// The index up to which each partition's uploaded files have been copied or queued.
        let mediaEnds: [PartitionID: LogIndex]
        let pendingBlobs: [Digest: (file: StoredBlob, since: WallTime)]
    }

    /// The progress of the check, and the files that appear to be damaged.
    struct Findings: Sendable {
        var position = ""
        var completedAt = WallTime.zero
        var objects: Set<BackupObject> = []
        var blobs: Set<StoredBlob> = []
        /// Whether a manifest or the list of destroyed keys appears to be damaged.
        var hasSmallFile = false
        /// The damaged files that the check has replaced.
        var repairedCopies: [String] = []
        /// Whether the check may have written the copy or the parity of an expired object.
        var hasCopied = false
    }

    private enum File {
        case object(BackupObject)
        case blob(StoredBlob)
    }

    private let source: SnapshotSource
    private let target: BackupTarget
    private let id: [UInt8]
    private let periodMilliseconds: UInt64
    private let bytesMax: Int
    private let queue = DispatchQueue(label: "wbl-backup-check", qos: .utility)
    private let isBusy = Atomic(false)
    private let findings: Mutex<Findings>
    /// The files that the current pass has yet to read, in descending order of name.
    private var unread: [(name: String, bytes: Int, file: File)] = []
    private var bytesPerPeriod = 1
    private var listAt = MonotonicTime.zero
    private var readAt: MonotonicTime

    /// Creates a check that continues where `state` ends.
    init(
        _ target: BackupTarget,
        id: [UInt8],
        of source: SnapshotSource,
        isRemote: Bool,
        periodSeconds: Int,
        resuming state: BackupCheckState
    ) {
        self.source = source
        self.id = id
        self.target = target
        periodMilliseconds = UInt64(periodSeconds) * 1_000
        bytesMax = isRemote ? Self.remoteBytesMax : Self.directoryBytesMax
        findings = Mutex(Findings(position: state.position, completedAt: state.completedAt))
        // A new leader has other work first.
        readAt = MonotonicTime.now.adding(milliseconds: UInt64(periodSeconds) * 1_000 / 500)
    }

    /// Returns the findings, and forgets the damage among them.
    func takeFindings() -> Findings {
        findings.withLock { found in
            defer { found = Findings(position: found.position, completedAt: found.completedAt) }
            return found
        }
    }

    /// Does the work that is due in the background, unless earlier work is still running.
    func run(
        _ expected: Expected,
        _ checkNotStopped: @escaping @Sendable () throws -> Void
    ) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        queue.async { [self] in
            defer { isBusy.store(false, ordering: .releasing) }
            do {
                if listAt <= MonotonicTime.now { try list(expected, checkNotStopped) }
                try read(expected.manifest, checkNotStopped)
            } catch {
                // The shipper reports a target that is unreachable. One file whose transfer always
                // fails must not stop the check, so the pass continues after it.
                readAt = MonotonicTime.now.adding(milliseconds: periodMilliseconds / 500)
            }
        }
    }

    /// Finds the missing files and plans the rest of the pass.
    private func list(
        _ expected: Expected,
        _ checkNotStopped: @escaping @Sendable () throws -> Void
    ) throws {
        listAt = MonotonicTime.now.adding(milliseconds: periodMilliseconds / Self.listingsPerPeriod)
        let (manifest, keys) = (expected.manifest, try source.backupKeys)
        if try !target.damagedManifests(
            upTo: manifest,
            signedBy: keys.trusted,
            earlier: keys.anySigner
        ).isEmpty
            || target.erasedKeys(of: manifest, signedBy: keys.trusted) == nil
        {
            findings.withLock { $0.hasSmallFile = true }
        }
        let listed = Set(manifest.restorableObjects.flatMap(\.allNames).map { ByteString($0) })
        var sizes: [ByteString: Int] = [:]
        for kind in [BackupTarget.Kind.base, .merged, .log, .keys] {
            for (name, bytes) in try target.storage.files(in: kind.rawValue) {
                let path = ByteString("\(kind)/\(name)")
                if listed.contains(path) { sizes[path] = bytes }
            }
        }
        var files: [(name: String, bytes: Int, file: File)] = []
        let credentials = keys.checkCredentials(for: manifest)
        for object in manifest.restorableObjects where !manifest.check.isLost(object) {
            let found = object.allNames.compactMap { sizes[ByteString($0)] }.filter {
                $0 <= object.bytesMax
            }
            if found.count == object.allNames.count {
                files.append((object.name, found.reduce(Self.requestBytes, +), .object(object)))
                continue
            }
            try checkNotStopped()
            // A key object that the first release wrote has no second copy.
            let isDamage =
                object.kind != .keys || object.number >= manifest.keys.first
                || sizes[ByteString(object.name)] == nil
            if try found.isEmpty || !verify(object, with: credentials(object), isDamage: isDamage) {
                report(.object(object))
            }
            findings.withLock { $0.hasCopied = true }
        }
        let (listing, protected) = try target.mediaWithParity()
        var unprotected: [StoredBlob] = []
        for (partition, end) in expected.mediaEnds {
            try checkNotStopped()
            try source.node.readBlobChanges(of: partition) { changes, last in
                for change in changes where change.index <= end {
                    let blob = change.blob
                    guard let file = change.file(in: partition), expected.pendingBlobs[blob] == nil
                    else {
                        continue
                    }
                    guard listing[blob] == file.bytes else {
                        report(.blob(file))
                        continue
                    }
                    if !protected.contains(blob) { unprotected.append(file) }
                    files.append(
                        (BackupTarget.name(of: blob), file.bytes + Self.requestBytes, .blob(file))
                    )
                }
                return last < end
            }
        }
        bytesPerPeriod = min(files.reduce(1) { $0 + $1.bytes }, bytesMax)
        let position = findings.withLock { $0.position }
        unread = files.filter { $0.name > position }.sorted { $0.name > $1.name }
        if unread.isEmpty { endPass() }
        try ParallelTransfers.map(unprotected, width: Self.parityTransfersMax) { [self] file in
            try checkNotStopped()
            try ensureParity(of: file)
        }
    }

    /// Writes the parity of an uploaded file if it is missing or corrupt.
    private func ensureParity(of file: StoredBlob) throws {
        guard let copy = try source.intactCopy(of: file) else { return }
        let damaged = try target.ensureParity(of: file.blob, from: copy, id: id)
        findings.withLock { $0.repairedCopies += damaged }
    }

    /// Reads files at the pace that spreads a pass over the period.
    private func read(_ manifest: BackupManifest, _ checkNotStopped: () throws -> Void) throws {
        let now = MonotonicTime.now
        let idle = now.milliseconds(since: readAt)
        readAt = readAt.adding(milliseconds: idle - min(idle, Self.burstMilliseconds))
        guard readAt <= now else { return }
        let credentials = try source.backupKeys.checkCredentials(for: manifest)
        while readAt <= now, let (name, bytes, file) = unread.popLast() {
            try checkNotStopped()
            let share = Double(bytes) / Double(bytesPerPeriod)
            readAt = readAt.adding(nanoseconds: UInt64(share * Double(periodMilliseconds) * 1e6))
            findings.withLock { $0.position = name }
            let isIntact =
                switch file {
                case .object(let object): try verify(object, with: credentials(object))
                case .blob(let file): try target.isIntact(file.blob, bytes: file.bytes)
                }
            if !isIntact { report(file) }
            // The check must not download the whole media store every day.
            if isIntact, case .blob(let file) = file, source.media.has(file.blob) {
                try ensureParity(of: file)
            }
            if unread.isEmpty { endPass() }
        }
    }

    /// Returns whether an object is intact or has been repaired.
    ///
    /// - Parameter isDamage: Whether a replaced copy is reported.
    private func verify(
        _ object: BackupObject,
        with credentials: ArchiveCredentials,
        isDamage: Bool = true
    ) throws -> Bool {
        guard let replaced = try target.repair(object, with: credentials, id: id) else {
            return false
        }
        findings.withLock { found in
            if isDamage { found.repairedCopies += replaced }
            if !replaced.isEmpty { found.hasCopied = true }
        }
        return true
    }

    private func endPass() {
        let now = source.clusterTime ?? .now
        findings.withLock { found in
            found.position = ""
            found.completedAt = now
        }
        listAt = .zero
    }

    private func report(_ file: File) {
        findings.withLock { found in
            switch file {
            case .object(let object): _ = found.objects.insert(object)
            case .blob(let blob): _ = found.blobs.insert(blob)
            }
        }
    }
}
