package import ChangeFeeds
package import Configuration
import Glibc
import Homeserver
import KeyValue
package import Logging
package import Observability
package import Platform
import Primitives
package import Queries
import RocksKeyValue
import Synchronization

/// The low-priority thread that keeps a node's search index, and the database that stores the index.
///
/// The index is a cache. After any failure the thread deletes it and builds a new one, and searches
/// scan the messages in the meantime.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the thread.
package final class SearchIndexService: @unchecked Sendable {
    /// The name of the index's directory within the data directory.
    static let directoryName = "search-index"
    private static let invalidMarker = "/INVALID"
    private static let niceness: Int32 = 10
    private static let compactionMilliseconds = millisecondsPerDay
    /// The pauses between the attempts to build an index that keeps failing.
    private static let backoff = Backoff(from: 500, to: 3_600_000)
    /// While the node is busy with writes, only one in this many rounds indexes new messages.
    private static let busyRounds = 10

    private let isBusy: @Sendable () -> Bool
    private var roundsSinceIndexing = 0
    private let files: NodeFiles
    private let disk: DiskReserve
    private let logger: Logger
    private let path: String
    private let cacheBytes: Int
    private let writer: SearchIndexWriter?
    private var store: RocksKeyValueStore?
    /// The data key epoch that all files of the open store use, or nil if it is not known.
    private var epoch: UInt32?
    private var nextCompaction = MonotonicTime.now.adding(milliseconds: compactionMilliseconds)
    private var failures = 0

    /// Creates the service and registers its metrics.
    ///
    /// - Parameter isBusy: Returns whether indexing should yield to the node's writes.
    package init(
        _ reading: ReadService,
        _ feed: ChangeFeed,
        _ files: NodeFiles,
        _ disk: DiskReserve,
        _ configuration: Configuration,
        _ metrics: Metrics,
        _ logger: Logger,
        isBusy: @escaping @Sendable () -> Bool
    ) {
        cacheBytes = CacheBudget(configuration).bytes(for: .searchBlocks)
        self.isBusy = isBusy
        self.files = files
        self.disk = disk
        self.logger = logger
        path = files.directory + "/" + Self.directoryName
        let settings = configuration.testing
        let quiet = UInt64(settings.searchIndexQuietSeconds) * 1_000
        let writer =
            settings.searchIndex
            ? SearchIndexWriter(reading, feed: feed, quietMilliseconds: quiet) : nil
        metrics.gauge(.searchIndexPendingRooms) { Double(writer?.pendingRooms ?? 0) }
        metrics.gauge(.searchIndexBytes) { Double(writer?.index?.bytes ?? 0) }
        self.writer = writer
    }

    /// Causes the index to be rebuilt, even after a restart, because it may reflect wrong rows.
    static func invalidate(in dataDirectory: String) {
        // The write fails if there is no index.
        try? replaceFile([], at: dataDirectory + "/" + directoryName + invalidMarker)
    }

    /// The job that updates the index and saves it at shutdown, unless the index is disabled.
    package var jobs: [Job] {
        guard let writer else { return [] }
        let job = Job(
            "search-index",
            every: .seconds(1),
            executor: .thread(niceness: Self.niceness),
            stopTimeout: nil,
            work: { [self] in update(writer, $0) },
            finish: { [self] in try? store?.close() }
        )
        return [job]
    }

    private func update(_ writer: SearchIndexWriter, _ run: JobRun) {
        do {
            if try work(writer, run) { run.runAgain(after: .zero) }
        } catch {
            discard(writer, after: error)
            run.failWithoutLogging()
            failures += 1
            // The first retry follows at once.
            let pause = Self.backoff.delay(afterFailures: failures) - Self.backoff.first
            run.runAgain(after: .milliseconds(pause))
        }
    }

    /// Runs one round. Returns true if the next round should follow at once.
    private func work(_ writer: SearchIndexWriter, _ run: JobRun) throws -> Bool {
        guard access(path + Self.invalidMarker, F_OK) != 0 else {
            throw StoreError(.corruption, "a replica on this node had diverged")
        }
        let store = try self.store ?? open(writer)
        guard access(path + "/CURRENT", F_OK) == 0 else {
            throw StoreError(.notFound, "the files in \(path) were deleted")
        }
        // The space that remains on a nearly full disk is reserved for the log.
        guard disk.level == .enough else { return false }
        let current = files.dataKeys.current
        if epoch != current {
            epoch = current
            if try store.bytesByEpoch().keys.contains(where: { $0 != current }) {
                // The tables are rewritten here, and the other files when the store is opened.
                try store.rewriteOldEpochs()
                writer.use(nil)
                try store.close()
                self.store = nil
                return true
            }
        }
        if MonotonicTime.now >= nextCompaction {
            // This removes the former versions of rebuilt blocks from the disk.
            nextCompaction = MonotonicTime.now.adding(milliseconds: Self.compactionMilliseconds)
            failures = 0
            try store.compactRange(from: [], to: [], in: .default, bottommost: false)
        }
        roundsSinceIndexing += 1
        let yields = roundsSinceIndexing < Self.busyRounds && isBusy()
        if !yields { roundsSinceIndexing = 0 }
        return try writer.work(now: .now, onlyRemovals: yields) { run.isCancelled }
    }

    private func open(_ writer: SearchIndexWriter) throws -> RocksKeyValueStore {
        var options = RocksOptions(
            path: path,
            // Filters cannot be compressed.
            families: [RocksFamily(.default, compression: .none, blockBytes: 16 << 10)],
            durability: .noWAL,
            encryption: files.encryption
        )
        options.cacheBytes = cacheBytes
        options.writeBufferBytes = 4 << 20
        options.maxOpenFiles = 64
        let opened = try RocksKeyValueStore(options)
        store = opened
        writer.use(try SearchIndex(opened))
        return opened
    }

    private func discard(_ writer: SearchIndexWriter, after error: any Error) {
        writer.use(nil)
        logger.log(
            .warning,
            "search index is unusable; rebuilding it",
            [.reason: LogValue("\(error)")]
        )
        try? store?.close(flushing: false)
        store = nil
        try? removeTree(path)
    }
}
