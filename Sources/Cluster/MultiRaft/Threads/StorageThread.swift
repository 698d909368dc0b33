package import KeyValue
package import MessageLog
package import Partitions
import Primitives
import Synchronization
import Platform

/// The node's one writer of the log: does what `StorageOrder` says, and waits for the disk.
package final class StorageThread: Sendable {
    let inbox = Inbox<LogBatch>()
    private let write: @Sendable (WriteBatch, _ sync: Bool) throws -> Void
    private let synced: @Sendable (UInt64) -> Void
    private let failed: @Sendable (any Error) -> Void
    private let marks: MarkThread
    private let markPause: UInt64
    private let counters = Mutex(StorageCounters())
    private let thread = HeldThread()

    /// - Parameters:
    ///   - write: puts rows into the log database; with `sync`, returns once they are on disk.
    ///   - writeMark: puts onto disk what the mark is to say from now on.
    ///   - markPause: the shortest time between two marks, in nanoseconds: 10 ms.
    ///   - synced: told the number of the last batch that is durable, with all before it.
    ///   - failed: the disk cannot be trusted any more; nothing more is written.
    package init(
        write: @escaping @Sendable (WriteBatch, _ sync: Bool) throws -> Void,
        writeMark: @escaping @Sendable ([MarkEntry]) throws -> Void,
        markPause: UInt64 = 10_000_000,
        synced: @escaping @Sendable (UInt64) -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.write = write
        self.markPause = markPause
        self.synced = synced
        self.failed = failed
        marks = MarkThread(write: writeMark, failed: failed)
    }

    package var statistics: StorageCounters { counters.withLock { $0 } }

    package func start() {
        marks.start()
        thread.start { [self] in run() }
    }

    package func submit(_ batch: LogBatch) { inbox.put(batch) }

    /// Finishes what was submitted.
    package func stop() {
        inbox.close()
        thread.join()
        marks.stop()
    }

    func count(_ write: StorageWrite) { counters.withLock { $0.count(write) } }

    private func run() {
        var order = StorageOrder(markPause: markPause)
        var batches: [LogBatch] = []
        while true {
            batches.removeAll(keepingCapacity: true)
            guard inbox.take(into: &batches, until: order.markDue) else {
                // Whatever was promised until the end.
                return mark(order.takeMarks(due: .distantFuture))
            }
            order.add(batches)
            guard let next = order.next() else {
                mark(order.takeMarks(due: .now))
                continue
            }
            do {
                if !next.rows.isEmpty { try write(next.rows, next.mustSync) }
            } catch {
                // Nothing here is ever tried again: the page cache may have dropped the data.
                return failed(error)
            }
            count(next)
            var consequence = order.wrote(next, now: .now)
            if order.awaitsMark {
                guard marks.finish() else { return }
                consequence = order.marked(now: .now)
            }
            guard let consequence else { continue }
            synced(consequence.synced)
            mark(consequence.marks)
        }
    }

    private func mark(_ entries: [MarkEntry]) {
        if !entries.isEmpty { marks.begin(entries) }
    }
}

package struct StorageCounters: Sendable {
    package var syncs: UInt64 = 0
    package var batches: UInt64 = 0
    package var entries: UInt64 = 0
    package var bytes: UInt64 = 0
    package init() {}

    fileprivate mutating func count(_ write: StorageWrite) {
        if write.mustSync { syncs += 1 }
        batches += UInt64(write.batches)
        entries += UInt64(write.entries)
        bytes += UInt64(write.rows.byteSize)
    }
}
