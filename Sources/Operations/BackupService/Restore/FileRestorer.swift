package import AdminProtocol
import BackupFormat
import Blobs
package import ClusterService
import Encryption
import Homeserver
package import Logging
import Media
import MultiRaft
import Observability
package import Platform
import Primitives
import Projections

/// A service that downloads uploaded files from a backup while the restored node serves clients.
///
/// It downloads the files that the state store references and the node lacks. It therefore stores
/// no progress, and never brings back a purged file.
///
/// With a media store, the offloader requests the files batch by batch, so that the disk never fills.
package final class FileRestorer: Sendable {
    private typealias Waiter = @Sendable (_ isSettled: Bool) -> Void

    /// The number of requested files that are downloaded at once, in addition to the others.
    private static let requestThreads = 16
    /// The maximum number of queued requests, and of requests for one file.
    private static let requestsMax = 1_000

    /// The state of the download from one list of sources.
    private final class Session: Sendable {
        /// The opened sources, or nil before the first use and after a failed pass.
        let opened = Shared<[Result<OpenSource, any Error>]?>(nil)
        /// The files that are missing or corrupt in all sources.
        let absent = Shared<Set<Digest>>([])
        let error = Shared<String?>(nil)
        /// The start of the current pass, and the number of files that it has completed.
        let pass = Shared((start: MonotonicTime.now, count: 0))
        /// The files whose downloads clients or other nodes wait for, and all failures.
        let queue = Shared(TransferQueue<Digest>())
        let waiters = Shared<[Digest: [Waiter]]>([:])
        let pool = WorkerPool(name: "restore", threads: FileRestorer.requestThreads)

        deinit { pool.stop() }
    }

    private typealias OpenSource = (name: String, target: BackupTarget)

    private let source: SnapshotSource
    private let replicator: BlobReplicator
    private let logger: Logger
    private let session = Shared<Session?>(nil)

    /// Creates the service. Call this before the node responds to requests for files, because other
    /// nodes would otherwise count the remaining files as lost.
    package init(_ source: SnapshotSource, _ replicator: BlobReplicator, _ logger: Logger) {
        self.source = source
        self.replicator = replicator
        self.logger = logger
        // No other service has used the spool yet.
        Spool.removeLeftovers(in: source.spool)
        // The cache of an abandoned restore contains keys that may be destroyed later.
        try? removeTree(RestoreCluster.downloads(in: source.directory))
        guard fileSize(FileSources.path(in: source.directory)) > 0 else { return }
        session.withLock { $0 = attach(Session()) }
    }

    /// The job that downloads the files. It does nothing unless the node has sources.
    package var job: Job {
        Job("restore-files", every: .seconds(5)) { [self] run in
            guard let current = session.withLock({ $0 }) else { return }
            do { try downloadAll(current, run) } catch {
                guard isCurrent(current), !run.isCancelled else { return }
                current.error.withLock { $0 = "\(error)" }
                current.opened.withLock { $0 = nil }
                throw error
            }
        }
    }

    /// The progress of the download, or nil if there is none.
    package var status: RestoringFiles? {
        guard let current = session.withLock({ $0 }) else { return nil }
        let (missing, error) = (replicator.missingTotals, current.error.withLock { $0 })
        let pass = current.pass.withLock { $0 }
        let seconds = Double(MonotonicTime.now.nanoseconds - pass.start.nanoseconds) / 1e9
        return RestoringFiles(
            remainingFiles: Int64(missing.count),
            remainingBytes: Int64(missing.bytes),
            remainingSeconds: error == nil && pass.count > 0
                ? Int64(seconds * Double(missing.count) / Double(pass.count)) : nil,
            error: error.map {
                "\($0). The node keeps trying. To change the source or its credentials, or to "
                    + "cancel the download, run `warbler backup fetch-files`."
            }
        )
    }

    /// Downloads the missing files from other sources. Nil cancels the download.
    ///
    /// - Throws: If a source cannot be read. The earlier sources then stay in use.
    package func replace(with sources: FileSources?) throws {
        for entry in sources?.targets ?? [] { _ = try open(entry, asOf: sources?.asOf) }
        try session.withLock { session in Result { session = try store(sources) } }.get()
    }

    // MARK: Sources

    private func isCurrent(_ current: Session) -> Bool { session.withLock { $0 === current } }

    /// Writes or deletes the file of sources, and returns the session that replaces the current one.
    private func store(_ sources: FileSources?) throws -> Session? {
        guard let sources else {
            try removeTree(FileSources.path(in: source.directory))
            replicator.library.setBackup(nil)
            return nil
        }
        try sources.write(in: source.directory, with: source.backupKeys)
        return attach(Session())
    }

    private func attach(_ new: Session) -> Session {
        replicator.library.setBackup { [weak self] blob, done in
            if let self { request(blob, new, done) } else { done(false) }
        }
        return new
    }

    /// Opens a source, and checks that it contains a backup. An unmounted directory or a wrong
    /// bucket must not make all files count as lost.
    private func open(_ entry: FetchFilesRequest.Source, asOf: WallTime?) throws -> BackupTarget {
        do {
            var target = try source.open(entry.target, access: entry.access, fence: nil)
            if let asOf { target = try target.asOf(asOf) }
            try target.requireBackup()
            return target
        } catch { throw ArchiveError.unreachable("cannot read \(entry.target): \(error)") }
    }

    private func openAll() throws -> [Result<OpenSource, any Error>] {
        let keys = try source.backupKeys
        let sources = try FileSources.read(in: source.directory, with: keys)
        let plans = try source.node.view().reader(.control).backupPlans()
        return try ParallelTransfers.map(sources.targets) { [self] entry in
            Result<OpenSource, any Error> {
                do { return (entry.target, try open(entry, asOf: sources.asOf)) } catch {
                    // `warbler backup start` may have supplied newer credentials.
                    guard let plan = plans.first(where: { $0.target == entry.target })?.plan,
                        case let access = try keys.open(access: plan.access), access != entry.access
                    else { throw error }
                    let renewed = FetchFilesRequest.Source(target: entry.target, access: access)
                    return (entry.target, try open(renewed, asOf: sources.asOf))
                }
            }
        }
    }

    private func targets(of current: Session) -> [Result<OpenSource, any Error>] {
        current.opened.withLock { opened in
            do { opened = try opened ?? openAll() } catch { return [.failure(error)] }
            return opened ?? []
        }
    }

    // MARK: Downloads

    /// Tries each missing file once. If none is left to try, it deletes the credentials.
    private func downloadAll(_ current: Session, _ run: JobRun) throws {
        // A series of files that always fail must not end every pass at the same place.
        let queue = current.queue.withLock { $0 }
        let missing = try replicator.missingFiles()
        let isOnRequest = try source.node.mediaStoreState()?.row.phase == .active
        let files = queue.ordered(missing.filter { !isOnRequest || queue.hasFailed($0) })
        if !isOnRequest { current.pass.withLock { $0 = (.now, 0) } }
        let failures = Shared<(last: (any Error)?, consecutive: Int)>((nil, 0))
        try ParallelTransfers.map(files) { [self] (blob: Digest) -> Void in
            guard !run.isCancelled, isCurrent(current) else { throw CancellationError() }
            do {
                try download(blob, current)
                failures.withLock { $0.consecutive = 0 }
            } catch {
                current.queue.withLock { $0.recordFailure(of: blob, retryAt: .now) }
                // One unreadable file must not delay the others, but an outage ends the pass.
                let count = failures.withLock { failures in
                    failures = (error, failures.consecutive + 1)
                    return failures.consecutive
                }
                if count >= ParallelTransfers.countMax { throw error }
            }
        }
        if let error = failures.withLock({ $0.last }) { throw error }
        let absent = current.absent.withLock { $0 }
        guard !isOnRequest || absent.isSuperset(of: missing) else { return }
        try session.withLock { session in
            Result { if session === current { session = try store(nil) } }
        }.get()
        logger.log(
            absent.isEmpty ? .notice : .warning,
            "finished restoring uploaded files",
            [.status: LogValue("\(absent.count) files are missing or corrupt in the backup")]
        )
    }

    /// Downloads a file if this node needs it. Throws if a source that may have it is unreadable.
    private func download(_ blob: Digest, _ current: Session) throws {
        guard !current.absent.withLock({ $0.contains(blob) }) else { return }
        try replicator.supply(blob) { bytes in
            if try copy(blob, bytes: bytes, current) { return true }
            current.absent.withLock { _ = $0.insert(blob) }
            return false
        }
    }

    /// Copies a file from the first source that has it. Returns false if no source has it.
    private func copy(_ blob: Digest, bytes: Int, _ current: Session) throws -> Bool {
        var failure: (any Error)?
        for target in targets(of: current) {
            do {
                let (name, opened) = try target.get()
                do {
                    let isCopied = try opened.confirmingAbsence {
                        try opened.copy(blob, bytes: bytes, to: source.media)
                    }
                    guard isCopied else { continue }
                } catch let error as StorageError {
                    throw ArchiveError.unreachable("cannot read \(name): \(error)")
                }
                current.error.withLock { $0 = nil }
                current.pass.withLock { $0.count += 1 }
                return true
            } catch { failure = failure ?? error }
        }
        if let failure { throw failure }
        return false
    }

    /// Downloads a file ahead of the others. The newest request is the first to start, because the
    /// senders of old requests may have stopped waiting.
    private func request(_ blob: Digest, _ current: Session, _ done: @escaping Waiter) {
        let earlier = current.waiters.withLock { waiters -> Int? in
            let count = waiters[blob]?.count ?? 0
            guard max(count, waiters.count) < Self.requestsMax else { return nil }
            waiters[blob, default: []].append(done)
            return count
        }
        guard let earlier else { return done(false) }
        guard earlier == 0 else { return }
        current.queue.withLock { $0.add([blob]) }
        current.pool.submit { [self] in
            guard let next = current.queue.withLock({ $0.next(at: .now) }) else { return }
            // The job reports the error when it tries the same file.
            let isSettled = isCurrent(current) && (try? download(next, current)) != nil
            if !isSettled { current.queue.withLock { $0.recordFailure(of: next, retryAt: .now) } }
            let waiters = current.waiters.withLock { $0.removeValue(forKey: next) }
            for waiter in waiters ?? [] { waiter(isSettled) }
        }
    }
}
