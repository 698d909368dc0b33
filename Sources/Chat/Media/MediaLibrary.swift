package import Blobs
package import Encryption
package import MatrixModel
package import Primitives
import Platform

/// A node's store of uploaded files, which it writes, reads and replicates. Callers are responsible
/// for access control and keys.
package final class MediaLibrary: Sendable {
    /// An error that indicates that a file is not stored on a quorum, so its upload must not be
    /// acknowledged.
    package struct NotReplicated: Error {}

    package let directory: BlobDirectory
    package let thumbnails: Thumbnailer
    /// The threads for file I/O, so that a busy disk does not delay other work.
    private let pool: WorkerPool
    private let exchange: BlobExchange
    private let store = Shared<(any OffloadedBlobs)?>(nil)
    private let isQuorum: @Sendable (PartitionID, Set<NodeID>) -> Bool
    private let hasSpace: @Sendable () -> Bool
    private let nodesWithSpace: @Sendable () -> Set<NodeID>

    private static let threads = max(4, ProcessResources.cores / 2)

    /// Creates the library of a cluster node.
    ///
    /// - Parameter thumbnails: Creates thumbnails on demand.
    /// - Parameter isQuorum: Returns whether the nodes are a majority of a partition's voters.
    /// - Parameter hasSpace: Returns whether this node has disk space for new files.
    /// - Parameter nodesWithSpace: Returns the nodes that are not known to lack that space.
    package init(
        _ directory: BlobDirectory,
        _ exchange: BlobExchange,
        _ thumbnails: Thumbnailer,
        isQuorum: @escaping @Sendable (PartitionID, Set<NodeID>) -> Bool,
        hasSpace: @escaping @Sendable () -> Bool = { true },
        nodesWithSpace: @escaping @Sendable () -> Set<NodeID> = { [] }
    ) {
        self.directory = directory
        self.exchange = exchange
        self.thumbnails = thumbnails
        self.isQuorum = isQuorum
        self.hasSpace = hasSpace
        self.nodesWithSpace = nodesWithSpace
        pool = WorkerPool(name: "files", threads: Self.threads)
    }

    /// Creates the library of a single-node server.
    package convenience init(_ directory: BlobDirectory, _ thumbnails: Thumbnailer) {
        let exchange = BlobExchange(of: NodeID(1), directory, others: { [] }, send: { _, _ in })
        self.init(directory, exchange, thumbnails, isQuorum: { _, _ in true })
    }

    /// Submits a job that reads or writes files. Returns false if the node is stopping.
    package func submit(_ job: @escaping @Sendable () -> Void) -> Bool { pool.submit(job) }

    /// Throws if the disk is full. Call this during a write too, because many uploads may have
    /// started when there was space for only one.
    package func checkSpace() throws(BlobError) {
        guard hasSpace() else { throw .full }
    }

    /// Throws unless a majority of a partition's voters have space for a new file.
    package func checkSpace(ofVotersIn partition: PartitionID) throws(BlobError) {
        guard isQuorum(partition, nodesWithSpace()) else { throw .full }
    }

    /// Starts a file that is encrypted with `key`. The key must not encrypt anything else.
    package func begin(under key: SecretKey) throws(BlobError) -> BlobWriter {
        try checkSpace()
        return try directory.begin(under: key)
    }

    /// Returns once a locally written file is durable on a majority of the partition's voters.
    ///
    /// The voters can change before the upload is recorded. Call this function again after this node
    /// has applied the upload's log entry, and only then acknowledge the upload.
    ///
    /// - Parameter known: The result of the first call.
    /// - Returns: The nodes that have the file.
    @discardableResult
    package func replicate(
        _ blob: Digest,
        for partition: PartitionID,
        heldBy known: Set<NodeID>? = nil
    ) async throws(NotReplicated) -> Set<NodeID> {
        if let known, isQuorum(partition, known) { return known }
        let trace = RequestTrace.beginSpan(.commit)
        defer { trace?.endSpan() }
        let holders = await withCheckedContinuation { continuation in
            exchange.replicate(blob, until: { [isQuorum] in isQuorum(partition, $0) }) {
                continuation.resume(returning: $0)
            }
        }
        guard let holders else { throw NotReplicated() }
        return holders
    }

    /// Whether files are still arriving from a backup.
    package var isRestoring: Bool { exchange.backup.withLock { $0 != nil } }

    /// Sets the backup that supplies the files that no node has.
    package func setBackup(_ backup: BlobExchange.Backup?) {
        exchange.backup.withLock { $0 = backup }
    }

    /// Sets the media store.
    package func setStore(_ store: (any OffloadedBlobs)?) { self.store.withLock { $0 = store } }

    /// Returns whether the media store has a file, so that its local copy may be evicted.
    package func isOffloaded(_ file: StoredBlob) -> Bool {
        store.withLock { $0 }?.isOffloaded(file) == true
    }

    /// Records that a local copy was read or has arrived from another node.
    package func recordUse(of file: StoredBlob) { store.withLock { $0 }?.recordUse(of: file) }

    /// Records a download from the media store, and deletes it if the file was purged meanwhile.
    package func recordArrival(of file: StoredBlob) {
        exchange.removeIfForgotten(file.blob)
        recordUse(of: file)
    }

    /// Opens a file. A missing or corrupt one comes from the media store, another node or a backup.
    ///
    /// - Parameter user: The requesting user, for fair scheduling.
    package func open(
        _ file: StoredBlob,
        with key: SecretKey,
        for user: UserID? = nil
    ) async throws(BlobError) -> MediaFile {
        let failure: BlobError
        do throws(BlobError) {
            let reader = try directory.open(file.blob, with: key)
            recordUse(of: file)
            return .local(reader)
        } catch { failure = error }
        guard failure.cause == .missing || failure.cause == .corrupt else { throw failure }
        let trace = RequestTrace.beginSpan(.barrier)
        defer { trace?.endSpan() }
        guard let download = await obtain(file, replacing: failure.cause == .corrupt, for: user)
        else { throw failure }
        return .arriving(download, key, size: file.size)
    }

    /// Blocks until this node has an intact copy of a file, and returns it in its encrypted form.
    /// The result stays readable after an eviction.
    ///
    /// - Throws: A `BlobError` whose cause is `unavailable` during an outage of the media store, or
    ///   `missing` if no intact copy was found.
    package func verifiedFile(_ file: StoredBlob) throws -> BlobFile {
        if let local = intactCopy(of: file.blob) { return local }
        return try blocking { [self] in
            guard let download = await obtain(file, replacing: true, for: nil) else {
                throw BlobError.noSource
            }
            return try await download.file()
        }
    }

    private func intactCopy(of blob: Digest) -> BlobFile? {
        (try? directory.file(blob)).flatMap { (try? $0.digest()) == blob ? $0 : nil }
    }

    private func obtain(
        _ file: StoredBlob,
        replacing: Bool,
        for user: UserID?
    ) async -> BlobDownload? {
        guard !isOffloaded(file), let copy = await fetch(file, replacing: replacing) else {
            // The other nodes may have evicted a file before this node learns that it is offloaded.
            return store.withLock { $0 }?.download(file, for: user)
        }
        let download = BlobDownload()
        download.finish(.success(copy))
        return download
    }

    /// Fetches a file from another node or from the source of a restore. Returns nil if that fails.
    ///
    /// - Parameter replacing: Whether a local copy may be corrupt.
    package func fetch(_ file: StoredBlob, replacing: Bool) async -> BlobFile? {
        let blob = file.blob
        defer { recordUse(of: file) }
        let fetched = await withCheckedContinuation { continuation in
            exchange.fetch(blob, isUrgent: true, replacing: replacing) {
                continuation.resume(returning: $0)
            }
        }
        if fetched == .here { return try? directory.file(blob) }
        if let backup = exchange.backup.withLock({ $0 }) {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                backup(blob) { _ in continuation.resume() }
            }
        }
        return intactCopy(of: blob)
    }

    /// Replaces a corrupt local copy in the background.
    package func repair(_ file: StoredBlob) {
        if isOffloaded(file) {
            _ = store.withLock { $0 }?.download(file, for: nil)
        } else {
            exchange.fetch(file.blob, isUrgent: false, replacing: true) { _ in }
        }
    }

    /// Deletes a locally written file that will never be referenced, on all nodes.
    package func discard(_ blob: Digest) { exchange.discard(blob) }

    package func stop() {
        exchange.stop()
        thumbnails.stop()
        pool.stop()
    }
}
