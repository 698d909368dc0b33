package import KeyValue
package import MessageLog
package import Partitions
import Primitives
import Synchronization
import Platform

/// The only thread that writes a node's log. It performs the blocking writes in the order that
/// `StorageOrder` determines.
package final class StorageThread: Sendable {
    let inbox = Inbox<LogBatch>()
    let timer = Mutex(SyncTimer())
    private let write: @Sendable (WriteBatch, _ sync: Bool) throws -> Void
    private let synced: @Sendable (UInt64) -> Void
    private let failed: @Sendable (any Error) -> Void
    private let watermarkThread: WatermarkThread
    private let watermarkInterval: UInt64
    private let counters = Mutex(StorageCounters())
    private let thread = DeferredThread(name: "storage")

    /// - Parameter write: Writes rows to the log database. If `sync` is true, it returns once they
    ///   are durable.
    /// - Parameter writeWatermark: Writes new watermark entries durably.
    /// - Parameter watermarkInterval: The minimum time between watermark writes, in nanoseconds.
    ///   The default is 10 ms.
    /// - Parameter synced: Receives the ID of the batch up to which all batches are durable.
    /// - Parameter failed: Called when the disk can no longer be trusted. Nothing is written
    ///   afterwards.
    package init(
        write: @escaping @Sendable (WriteBatch, _ sync: Bool) throws -> Void,
        writeWatermark: @escaping @Sendable ([WatermarkEntry]) throws -> Void,
        watermarkInterval: UInt64 = 10_000_000,
        synced: @escaping @Sendable (UInt64) -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.write = write
        self.watermarkInterval = watermarkInterval
        self.synced = synced
        self.failed = failed
        watermarkThread = WatermarkThread(write: writeWatermark, failed: failed)
    }

    package var statistics: StorageCounters { counters.withLock { $0 } }

    package func start() {
        watermarkThread.start()
        thread.start { [self] in run() }
    }

    package func submit(_ batch: LogBatch) { inbox.put(batch) }

    /// Completes the submitted writes and stops the thread.
    package func stop() {
        inbox.close()
        thread.join()
        watermarkThread.stop()
    }

    func count(_ write: StorageWrite) { counters.withLock { $0.count(write) } }

    private func run() {
        var order = StorageOrder(watermarkInterval: watermarkInterval)
        var batches: [LogBatch] = []
        while true {
            batches.removeAll(keepingCapacity: true)
            guard inbox.take(into: &batches, until: order.watermarkDue) else {
                // The final watermark covers everything that was acknowledged before shutdown.
                return beginWatermarkWrite(order.takeWatermarkEntries(due: .distantFuture))
            }
            order.add(batches)
            guard let next = order.next() else {
                beginWatermarkWrite(order.takeWatermarkEntries(due: .now))
                continue
            }
            timer.withLock { $0.begin(next, now: .now) }
            do {
                if !next.rows.isEmpty { try write(next.rows, next.mustSync) }
            } catch {
                // A failed write is never retried, because the page cache may have dropped the
                // data.
                return failed(error)
            }
            count(next)
            var completion = order.wrote(next, now: .now)
            if order.awaitsWatermark {
                guard watermarkThread.finish() else { return }
                completion = order.watermarkWritten(now: .now)
            }
            guard let completion else { continue }
            timer.withLock { $0.end(now: .now) }
            synced(completion.synced)
            beginWatermarkWrite(completion.watermarkEntries)
        }
    }

    private func beginWatermarkWrite(_ entries: [WatermarkEntry]) {
        if !entries.isEmpty { watermarkThread.begin(entries) }
    }
}

/// Cumulative counts of the storage thread's writes, for metrics.
package struct StorageCounters: Sendable {
    package var syncs: UInt64 = 0
    package var batches: UInt64 = 0
    package var entries: UInt64 = 0
    /// The bytes written to the logs, without Raft snapshots.
    package var bytes: UInt64 = 0
    package init() {}

    fileprivate mutating func count(_ write: StorageWrite) {
        if write.mustSync { syncs += 1 }
        batches += UInt64(write.batches)
        entries += UInt64(write.entries)
        bytes += UInt64(clamping: write.rows.byteSize - write.snapshotBytes)
    }
}
