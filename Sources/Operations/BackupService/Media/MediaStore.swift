import BackupFormat
import Blobs
package import ClusterService
package import Commands
import Encryption
import Homeserver
package import Logging
package import MatrixModel
package import Media
import MultiRaft
package import NodeStorage
import Observability
import Partitions
package import Platform
package import Primitives
import Projections

/// A service that keeps uploaded files in a bucket or a shared directory, and uses the node's disk
/// as a cache. See `Specs/Formats/MediaStore.md`.
///
/// `@unchecked Sendable`: `offloader` and `movingBack` are each accessed by only one job.
package final class MediaStore: OffloadedBlobs, @unchecked Sendable {
    private static let reportTimeoutMilliseconds: UInt64 = 15_000
    private static let moveBatchFiles = 64

    let source: SnapshotSource
    let replicator: BlobReplicator
    let cache: MediaCache
    /// The parts of this node's report that the offloader maintains.
    let own = Shared(MediaStoreReport())
    /// The objects that the offloader verifies if it runs on this node.
    let suspects = Shared<Set<StoredBlob>>([])
    /// The result of the last periodic count, or nil without a store.
    let totals = Shared<(offloaded: Totals, pending: Totals)?>(nil)
    private let commands: CommandClient
    private let disk: DiskReserve
    private let broadcast: @Sendable (MediaStoreReport) -> Void
    private let logger: Logger
    private let shipper = Shared<BackupShipper?>(nil)
    private let current = Shared<(state: MediaStoreState, downloads: MediaDownloads)?>(nil)
    private let received = Shared<[NodeID: (report: MediaStoreReport, at: MonotonicTime)]>([:])
    /// The fence of the offloader, while this node leads the control partition.
    private let lease = Shared<(fence: LeadershipFence, revision: UInt64)?>(nil)
    private let moveProgress = Shared<(revision: UInt64, files: Int, failure: String?)?>(nil)
    private var offloader: MediaOffloader?
    private var movingBack: (revision: UInt64, files: ArraySlice<StoredBlob>)?

    var node: RocksNode { source.node }
    var library: MediaLibrary { replicator.library }
    var downloads: MediaDownloads? { current.withLock { $0?.downloads } }

    /// Creates the service, which does nothing until a store is added.
    package init(
        _ source: SnapshotSource,
        _ replicator: BlobReplicator,
        _ commands: CommandClient,
        _ disk: DiskReserve,
        _ logger: Logger,
        broadcast: @escaping @Sendable (MediaStoreReport) -> Void
    ) {
        self.source = source
        self.replicator = replicator
        self.commands = commands
        self.disk = disk
        self.logger = logger
        self.broadcast = broadcast
        cache = MediaCache(source.node, replicator.library.directory, disk)
    }

    /// Connects the store to the library and returns its jobs.
    ///
    /// - Parameter shipper: The backups that must have a file before it counts as offloaded.
    package func start(after shipper: BackupShipper?) -> [Job] {
        self.shipper.withLock { $0 = shipper }
        library.setStore(self)
        // The first job reports the error.
        _ = try? connect()
        return [
            Job("media-store", every: .seconds(1)) { [self] _ in try exchangeReports() },
            Job("media-store-probe", every: .seconds(1), work: probe),
            Job("media-count", every: .seconds(1), work: countFiles),
            Job("media-cache", every: .seconds(1), work: maintainCopies),
            Job(
                "media-offload",
                every: .seconds(1),
                work: offload,
                finish: { [self] in offloader = nil }
            ),
        ]
    }

    /// Cancels the changes to the store. Call this after the jobs have been stopped.
    package func stop() {
        lease.withLock { $0?.fence.revoke() }
        library.setStore(nil)
        shipper.withLock { $0 = nil }
    }

    // MARK: Reading

    package func isOffloaded(_ file: StoredBlob) -> Bool {
        current.withLock { $0?.state.isOffloaded(file) == true }
    }

    package func recordUse(of file: StoredBlob) {
        if downloads != nil { cache.recordUse(of: file) }
    }

    package func download(_ file: StoredBlob, for user: UserID?) -> BlobDownload? {
        downloads?.start(file, for: user)
    }

    // MARK: The row

    /// Reads the row, and opens the store if its settings have changed.
    @discardableResult
    func connect() throws -> (state: MediaStoreState, downloads: MediaDownloads)? {
        try current.withLock { current in
            Result {
                current = try node.mediaStoreState().map { [old = current] state in
                    let row = state.row
                    if let old, old.state.row.id == row.id, old.state.row.access == row.access {
                        return (state, old.downloads)
                    }
                    let access = try source.backupKeys.open(access: row.access)
                    let storage = try source.open(row.target, access: access, fence: nil).storage
                    let bucket = MediaBucket(storage, id: row.id, owner: try owner())
                    return (state, MediaDownloads(bucket, library, disk))
                }
                return current
            }
        }.get()
    }

    func owner() throws -> String {
        MediaBucket.owner(
            cluster: node.timeline.cluster.description,
            timeline: node.timeline.number,
            historyID: try node.view().reader(.control).restorations().last?.historyID ?? 0
        )
    }

    func commit(from old: MediaStoreRow?, to new: MediaStoreRow?) throws {
        try commands.waiting { [commands, node] in
            _ = try await commands.perform(.setMediaStore(.init(from: old, to: new)), in: .control)
            try await node.readBarrier([.control])
        }
        try connect()
    }

    /// Waits until the local replicas have the current row and reference every committed file.
    ///
    /// - Returns: False if the newest files of an unreachable region may be unknown.
    @discardableResult
    func awaitCommitted() throws -> Bool {
        try blocking { [node] in
            try await node.readBarrier([.control])
            return try await node.readBarrierOfAccounts()
        }
    }

    // MARK: Reports

    /// Handles a node's report.
    package func receive(_ report: MediaStoreReport, from sender: NodeID) {
        let previous = received.withLock { $0.updateValue((report, .now), forKey: sender) }
        let isOffloader = lease.withLock { $0 != nil }
        suspects.withLock { suspects in
            // A follower remembers the damage for the case that it becomes the leader.
            if !isOffloader, previous?.report.damaged.isEmpty == false, !report.damaged.isEmpty {
                suspects = []
            }
            guard suspects.count < 100 * MediaStoreReport.filesMax else { return }
            suspects.formUnion(isOffloader ? report.suspects : report.damaged)
        }
    }

    /// The recent reports of the cluster's nodes, including this node.
    package var reports: [NodeID: MediaStoreReport] {
        received.withLock { $0 }
            .filter { .now < $0.value.at.adding(milliseconds: Self.reportTimeoutMilliseconds) }
            .mapValues(\.report)
    }

    /// Returns the nodes that have not confirmed that they have moved all files back.
    package func nodesLackingFiles(revision: UInt64) -> [NodeID] {
        let reports = reports
        return ([node.number] + replicator.others().map(\.node)).filter {
            reports[$0]?.revision != revision || reports[$0]?.filesToMoveBack != 0
        }
    }

    /// Does the periodic work that never waits for the store.
    private func exchangeReports() throws {
        downloads?.abandonStalled()
        let connection = try connect()
        updateLease(revision: connection?.state.row.revision)
        guard let (state, downloads) = connection else { return received.withLock { $0 = [:] } }
        var report = own.withLock { $0 }
        report.revision = state.row.revision
        report.cachedBytes = UInt64(cache.bytes.withLock { $0 })
        report.freeBytes = disk.bytesForCopies
        report.outage = downloads.outage.withLock { $0 } ?? ""
        if let move = moveProgress.withLock({ $0 }), move.revision == report.revision {
            report.filesToMoveBack = UInt64(move.files)
            report.failure = move.failure ?? report.failure
        }
        report.suspects = downloads.suspects.withLock { suspects in
            (0..<min(suspects.count, MediaStoreReport.filesMax)).map { _ in suspects.removeFirst() }
        }
        receive(report, from: node.number)
        broadcast(report)
        downloads.setDamaged(Set(reports.values.flatMap(\.damaged)))
        let pinned = Set(reports.values.flatMap { $0.damaged + $0.suspects }.map(\.blob))
        cache.pinned.withLock { $0 = pinned }
    }

    /// Blocks for one request to the store, if there is one, and throws if it fails.
    package func checkReachable() throws {
        guard let (state, downloads) = try connect(), state.row.phase != .deleting else { return }
        try downloads.bucket.checkMarker()
    }

    /// Detects an outage, and keeps rclone running so that no download waits for its start.
    private func probe(_ run: JobRun) throws {
        guard let (state, downloads) = try connect(), state.row.phase != .deleting else { return }
        run.runAgain(after: .seconds(10))
        do { try downloads.bucket.checkMarker() } catch {
            cache.reachableStore.withLock { $0 = nil }
            downloads.outage.withLock { $0 = "\(error)" }
            throw error
        }
        downloads.outage.withLock { $0 = nil }
        cache.reachableStore.withLock { $0 = state.row.id }
    }

    func logDamage(count: Int, example: String) {
        logger.log(
            .warning,
            "missing or corrupt objects in the media store; repairing",
            [.count: LogValue(count), .file: LogValue(example)]
        )
    }

    // MARK: Offloading

    private func updateLease(revision: UInt64?) {
        let control = revision == nil ? nil : node.partitions().first { $0.partition == .control }
        let term = control?.isLeader == true ? control?.term.raw : nil
        lease.withLock { lease in
            if let lease, !lease.fence.isRevoked, lease.fence.term == term,
                lease.revision == revision
            {
                return
            }
            lease.take()?.fence.revoke()
            guard let term, let revision else { return }
            lease = (
                LeadershipFence(node, term: term, quorumDeadline: Shared(.distantFuture)), revision
            )
        }
    }

    private func offload(_ run: JobRun) throws {
        let lease = lease.withLock { $0 }
        if offloader?.fence !== lease?.fence {
            offloader = nil
            let old = own.withLock { exchange(&$0, with: MediaStoreReport()) }
            own.withLock { $0.repairedCount = old.repairedCount }
            suspects.withLock { $0.formUnion(old.damaged) }
        }
        guard let (fence, revision) = lease else { return }
        do {
            if offloader == nil {
                try fence.confirm()
                guard let bucket = try connect()?.downloads.bucket else { return }
                offloader = MediaOffloader(self, bucket, fence, revision: revision)
            }
            try offloader?.pass(run)
            own.withLock { $0.failure = "" }
        } catch is LeadershipFence.Revoked {
        } catch {
            own.withLock { $0.failure = "\(error)" }
            throw error
        }
    }

    /// Returns those of `files` that every backup target has.
    func backedUp(_ files: Set<StoredBlob>) throws -> Set<StoredBlob> {
        try node.view().reader(.control).backupPlans().reduce(files) { files, backup in
            shipper.withLock { $0 }?.mediaShipper(for: backup.plan)?.shipped(files) ?? []
        }
    }

    // MARK: Moving back

    /// Evicts files or, during a removal, obtains a verified copy of each file.
    private func maintainCopies(_ run: JobRun) throws {
        // The row is read first, so that the cache has stopped evicting when files are counted.
        let state = try connect()?.state
        try cache.refresh()
        guard let row = state?.row, row.phase == .removing else { return movingBack = nil }
        if movingBack?.revision != row.revision {
            try awaitCommitted()
            var files: [StoredBlob] = []
            try node.forEachFile(covering: state) { files.append($0) }
            movingBack = (row.revision, files[...])
        }
        let batch = Array(movingBack?.files.prefix(Self.moveBatchFiles) ?? [])
        let failures = try ParallelTransfers.map(batch, width: 4) {
            [self] file -> [(file: StoredBlob, error: any Error)] in
            guard !run.isCancelled else { throw CancellationError() }
            do {
                guard disk.hasSpaceForCopies || library.directory.has(file.blob) else {
                    throw BlobError.full
                }
                if try node.references(file) { _ = try library.verifiedFile(file) }
                return []
            } catch { return [(file, error)] }
        }.flatMap { $0 }
        movingBack?.files.removeFirst(batch.count)
        movingBack?.files.append(contentsOf: failures.map(\.file))
        let progress = (
            row.revision, movingBack?.files.count ?? 0, failures.first.map { "\($0.error)" }
        )
        moveProgress.withLock { $0 = progress }
        if failures.count < batch.count { run.runAgain(after: .milliseconds(10)) }
        if let failure = failures.first { throw failure.error }
    }
}
