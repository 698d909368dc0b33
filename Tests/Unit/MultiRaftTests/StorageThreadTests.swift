import Dispatch
import Encryption
import KeyValue
import MessageLog
import Partitions
import Primitives
import Synchronization
import Testing

import MultiRaft

/// Tests of the conditions for acknowledging a write: the log is synced and the durability
/// watermark lags only slightly.
@Suite("The storage thread and the durability watermark")
struct StorageThreadTests {
    private enum Event: Equatable {
        case written(rows: Int)
        case watermarked(through: UInt64)
        case synced(UInt64)
    }

    private final class Journal: Sendable {
        private let kept = Mutex<[Event]>([])
        func record(_ event: Event) { kept.withLock { $0.append(event) } }
        var events: [Event] { kept.withLock { $0 } }
    }

    private static func batch(_ id: UInt64) -> LogBatch {
        var batch = LogBatch(id: id, mustSync: true, entries: 1)
        batch.rows.put([UInt8(truncatingIfNeeded: id)], [], in: LogFamilies.records)
        batch.watermarks = [
            WatermarkEntry(
                partition: PartitionID(1),
                hardState: LogHardState(),
                lastIndex: LogIndex(id),
                chain: .zero
            )
        ]
        return batch
    }

    @Test("A batch is not reported durable until the previous batch's watermark is on disk")
    func lagsByOne() {
        let journal = Journal()
        let storage = StorageThread(
            write: { rows, _ in journal.record(.written(rows: rows.count)) },
            writeWatermark: { journal.record(.watermarked(through: $0.last!.lastIndex.raw)) },
            watermarkInterval: 0,
            synced: { journal.record(.synced($0)) },
            failed: { Issue.record("\($0)") }
        )
        storage.start()
        for id in 1...500 as ClosedRange<UInt64> { storage.submit(Self.batch(id)) }
        storage.stop()
        var acknowledged: UInt64 = 0
        var watermarked: UInt64 = 0
        for event in journal.events {
            switch event {
            case .written: break
            case .watermarked(let last): watermarked = last
            case .synced(let last):
                #expect(watermarked == acknowledged)
                acknowledged = last
            }
        }
        #expect(
            acknowledged == 500 && watermarked == 500,
            "the last mark is written before the thread ends"
        )
    }

    @Test("A watermark is written concurrently with the next batch")
    func concurrentWithNextBatch() {
        let acknowledged = DispatchSemaphore(value: 0)
        let second = DispatchSemaphore(value: 0)
        let journal = Journal()
        let storage = StorageThread(
            write: { rows, _ in
                let isSecond = !journal.events.isEmpty
                journal.record(.written(rows: rows.count))
                if isSecond { second.signal() }
            },
            writeWatermark: { watermarks in
                // The first watermark write finishes only once the second batch is being written.
                if watermarks.last!.lastIndex == LogIndex(1) { second.wait() }
                journal.record(.watermarked(through: watermarks.last!.lastIndex.raw))
            },
            watermarkInterval: 0,
            synced: {
                journal.record(.synced($0))
                acknowledged.signal()
            },
            failed: { Issue.record("\($0)") }
        )
        storage.start()
        storage.submit(Self.batch(1))
        acknowledged.wait()
        storage.submit(Self.batch(2))
        storage.stop()
        #expect(
            journal.events == [
                .written(rows: 1), .synced(1), .written(rows: 1), .watermarked(through: 1),
                .synced(2),
                .watermarked(through: 2),
            ]
        )
    }

    @Test("Watermark writes are rate-limited, and the last one happens without a further batch")
    func pauses() {
        let journal = Journal()
        let isWatermarked = DispatchSemaphore(value: 0)
        let storage = StorageThread(
            write: { _, _ in },
            writeWatermark: { watermarks in
                let last = watermarks.last!.lastIndex.raw
                journal.record(.watermarked(through: last))
                if last == 200 { isWatermarked.signal() }
            },
            watermarkInterval: 20_000_000,
            synced: { _ in },
            failed: { Issue.record("\($0)") }
        )
        storage.start()
        let begun = ContinuousClock.now
        for id in 1...200 as ClosedRange<UInt64> { storage.submit(Self.batch(id)) }
        isWatermarked.wait()
        let pauses = (ContinuousClock.now - begun) / .milliseconds(20)
        #expect(Double(journal.events.count) <= pauses + 1)
        storage.stop()
    }
}
