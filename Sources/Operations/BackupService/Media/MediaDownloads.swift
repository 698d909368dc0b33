import BackupFormat
import Blobs
import Encryption
import Homeserver
import MatrixModel
import Media
import NodeStorage
import Platform
import Primitives
import Synchronization

/// A node's downloads from the media store. They have their own threads, so that an outage delays
/// nothing else. If the store fails, another node's copy is used.
final class MediaDownloads: Sendable {
    private static let threads = 16
    private static let threadsPerUser = 4
    /// The time without progress of any download after which readers stop waiting.
    private static let stallMilliseconds: UInt64 = 5_000
    /// The size up to which a file is verified completely before its first byte is served.
    private static let unstreamedBytesMax = 1 << 20

    private final class Transfer: Sendable {
        let download = BlobDownload()
        let requestedAt = MonotonicTime.now
        let isStarted = Atomic(false)
        let isAbandoned = Atomic(false)
        /// Whether all bytes have been received, so that only the local disk causes a delay.
        let hasArrived = Atomic(false)
    }

    let bucket: MediaBucket
    /// The reason why a request to the store failed. Only a successful probe resets it.
    let outage = Shared<String?>(nil)
    /// The objects to report to the offloader.
    let suspects = Shared<Set<StoredBlob>>([])
    private let library: MediaLibrary
    private let disk: DiskReserve
    private let pool = WorkerPool(name: "media-store", threads: threads)
    private let fairQueue: FairQueue
    private let transfers = Shared<[StoredBlob: Transfer]>([:])
    /// The unreadable objects are not requested, because rclone delays all requests after an error.
    private let damaged = Shared<(all: Set<StoredBlob>, unreadable: Set<StoredBlob>)>(([], []))
    private let progressAt = Shared(MonotonicTime.zero)
    private let requestCount = Atomic(0)

    init(_ bucket: MediaBucket, _ library: MediaLibrary, _ disk: DiskReserve) {
        self.bucket = bucket
        self.library = library
        self.disk = disk
        fairQueue = FairQueue(on: { [pool] job in if !pool.submit(job) { job() } })
    }

    deinit { pool.stop() }

    /// Starts or joins a download. All background work counts as the user nil.
    func start(_ file: StoredBlob, for user: UserID?) -> BlobDownload {
        let transfer = transfers.withLock { transfers in
            let transfer = transfers[file] ?? Transfer()
            transfers[file] = transfer
            return transfer
        }
        guard !transfer.isStarted.load(ordering: .relaxed) else { return transfer.download }
        // Every user queues the transfer, because the first user may have a long backlog.
        let lane = requestCount.add(1, ordering: .relaxed).newValue % Self.threadsPerUser
        fairQueue.submit(for: ByteString("\(lane)\(user?.raw ?? "")")) { [self] in
            guard !transfer.isStarted.exchange(true, ordering: .relaxed) else { return }
            let outcome = copy(file, for: transfer)
            transfers.withLock { $0[file] = nil }
            finish(transfer, of: file, outcome)
        }
        return transfer.download
    }

    /// Releases the readers of a store that does not respond. Running transfers continue.
    func abandonStalled() {
        let transfers = transfers.withLock { $0 }
        // A slow `fsync` is not an outage of the store.
        if transfers.values.contains(where: { $0.hasArrived.load(ordering: .relaxed) }) { return }
        let (progress, now) = (progressAt.withLock { $0 }, MonotonicTime.now)
        for (file, transfer) in transfers
        where max(progress, transfer.requestedAt).adding(milliseconds: Self.stallMilliseconds) < now
        {
            guard !transfer.isAbandoned.exchange(true, ordering: .relaxed) else { continue }
            if !transfer.isStarted.exchange(true, ordering: .relaxed) {
                self.transfers.withLock { $0[file] = nil }
            }
            let reason = "the store is not responding; check the network and the storage server"
            finish(transfer, of: file, .failure(recordFailure(of: file, reason)))
        }
    }

    func suspect(_ file: StoredBlob) { suspects.withLock { _ = $0.insert(file) } }

    /// Sets the objects that the offloader reports as damaged.
    func setDamaged(_ files: Set<StoredBlob>) {
        damaged.withLock { $0 = (files, $0.unreadable.intersection(files)) }
    }

    private func recordFailure(of file: StoredBlob, _ reason: String) -> BlobError {
        // The failure may affect only this object.
        suspect(file)
        damaged.withLock { if $0.all.contains(file) { $0.unreadable.insert(file) } }
        outage.withLock { $0 = reason }
        return BlobError(.unavailable, "cannot read from the media store: \(reason)")
    }

    private func copy(_ file: StoredBlob, for transfer: Transfer) -> BlobDownload.Outcome {
        guard disk.level != .critical else { return .failure(.full) }
        let text =
            "the object \(bucket.name(of: file.blob)) is missing or corrupt; run "
            + "`warbler media store repair`"
        if damaged.withLock({ $0.unreadable.contains(file) }) {
            return .failure(BlobError(.unavailable, text))
        }
        do {
            let copy = try bucket.download(file.blob, bytes: file.bytes, to: library.directory) {
                [self] partial in
                progressAt.withLock { $0 = .now }
                transfer.hasArrived.store(partial.count == file.bytes, ordering: .relaxed)
                if file.size > Self.unstreamedBytesMax { transfer.download.advance(to: partial) }
            }
            progressAt.withLock { $0 = .now }
            if let copy { return .success(copy) }
            suspect(file)
            return .failure(BlobError(.missing, text))
        } catch let error as BlobError { return .failure(error) } catch {
            return .failure(recordFailure(of: file, "\(error)"))
        }
    }

    private func finish(_ transfer: Transfer, of file: StoredBlob, _ outcome: BlobDownload.Outcome)
    {
        guard case .failure = outcome else {
            transfer.download.finish(outcome)
            return library.recordArrival(of: file)
        }
        Task { [library] in
            let copy = await library.fetch(file, replacing: true)
            transfer.download.finish(copy.map { .success($0) } ?? outcome)
        }
    }
}
