package import Blobs
package import Encryption
package import Primitives
import Platform

/// The uploaded files of a node: written, read, and brought to the others. Who may see what, and what opens it, is
/// decided elsewhere.
package final class MediaLibrary: Sendable {
    /// A file is on this node's disk alone, and must not be promised.
    package struct NotKept: Error {}

    package let folder: BlobFolder
    package let thumbnails: Thumbnailer
    /// Files are read and written here: nobody else waits for a disk with much to do.
    private let pool: WorkerPool
    private let exchange: BlobExchange
    private let isEnough: @Sendable (PartitionID, Set<NodeID>) -> Bool
    private let hasSpace: @Sendable () -> Bool

    private static let threads = 4

    /// - Parameters:
    ///   - thumbnails: as small as pictures are asked for.
    ///   - isEnough: whether these nodes are a majority of those that vote about a partition.
    ///   - hasSpace: whether this node's disk takes files.
    package init(
        _ folder: BlobFolder,
        _ exchange: BlobExchange,
        _ thumbnails: Thumbnailer,
        isEnough: @escaping @Sendable (PartitionID, Set<NodeID>) -> Bool,
        hasSpace: @escaping @Sendable () -> Bool = { true }
    ) {
        self.folder = folder
        self.exchange = exchange
        self.thumbnails = thumbnails
        self.isEnough = isEnough
        self.hasSpace = hasSpace
        pool = WorkerPool(threads: Self.threads)
    }

    /// Of a node by itself.
    package convenience init(_ folder: BlobFolder, _ thumbnails: Thumbnailer) {
        let exchange = BlobExchange(of: NodeID(1), folder, others: { [] }, send: { _, _ in })
        self.init(folder, exchange, thumbnails, isEnough: { _, _ in true })
    }

    /// Runs a job that reads or writes files. False once this node stops.
    package func submit(_ job: @escaping @Sendable () -> Void) -> Bool { pool.submit(job) }

    /// Also while a file is written: many may have begun when there was room for one.
    package func checkSpace() throws(BlobError) {
        guard hasSpace() else { throw .full }
    }

    /// Begins a file that `key` opens: it must seal nothing else.
    package func begin(under key: SecretKey) throws(BlobError) -> BlobWriter {
        try checkSpace()
        return try folder.begin(under: key)
    }

    /// Returns once a file that was written here is on the disks of a majority.
    package func keep(_ blob: Digest, for partition: PartitionID) async throws(NotKept) {
        let isKept = await withCheckedContinuation { continuation in
            exchange.keep(blob, until: { [isEnough] in isEnough(partition, $0) }) {
                continuation.resume(returning: $0)
            }
        }
        guard isKept else { throw NotKept() }
    }

    /// Opens a file, which may have to come from another node first.
    package func open(_ blob: Digest, with key: SecretKey) async throws(BlobError) -> BlobReader {
        let trouble: BlobError
        do throws(BlobError) { return try folder.open(blob, with: key) } catch { trouble = error }
        guard trouble.cause == .missing || trouble.cause == .damaged else { throw trouble }
        let fetched = await withCheckedContinuation { continuation in
            exchange.fetch(blob, isUrgent: true, replacing: trouble.cause == .damaged) {
                continuation.resume(returning: $0)
            }
        }
        guard fetched == .here else { throw trouble }
        return try folder.open(blob, with: key)
    }

    /// What is here of a file is not what was written: the next one who wants it shall get it.
    package func mend(_ blob: Digest) {
        exchange.fetch(blob, isUrgent: false, replacing: true) { _ in }
    }

    /// A file that was written here will never be named: it takes nobody's space.
    package func giveUp(_ blob: Digest) { exchange.giveUp(blob) }

    package func stop() {
        exchange.stop()
        thumbnails.stop()
        pool.stop()
    }
}
