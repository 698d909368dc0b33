package import KeyValue
package import MessageLog
package import Partitions
package import Primitives

/// A group commit: one write that combines all batches that were queued when the disk became free.
package struct StorageWrite: Sendable {
    package let rows: WriteBatch
    package let mustSync: Bool
    /// The ID of the last batch. Once this write is durable, all batches up to this ID are durable.
    let last: UInt64
    package let watermarkEntries: [WatermarkEntry]
    let batches: Int
    let entries: Int
    let snapshotBytes: Int

    fileprivate init(_ waiting: [LogBatch]) {
        var rows = waiting[0].rows
        for batch in waiting.dropFirst() { rows.append(batch.rows) }
        self.rows = rows
        mustSync = waiting.contains { $0.mustSync }
        // A probe has no batch ID.
        last = waiting.reduce(0) { max($0, $1.id) }
        watermarkEntries = waiting.flatMap(\.watermarks)
        batches = waiting.count
        entries = waiting.reduce(0) { $0 + $1.entries }
        snapshotBytes = waiting.reduce(0) { $0 + $1.snapshotBytes }
    }
}

/// A state machine that orders log writes, watermark writes and acknowledgements.
///
/// Queued batches are combined into one write. The durability watermark is written concurrently
/// with the next write, at most once per `watermarkInterval`. Acknowledgements can therefore be
/// ahead of the watermark by the syncs of one interval, plus one more sync.
package struct StorageOrder: Sendable {
    /// The actions to take once a write, and the preceding watermark, are durable.
    package struct Completion: Sendable {
        /// All batches up to this ID are durable, and the scheduler may be notified.
        package let synced: UInt64
        /// The watermark entries to write next. The list is empty if no watermark write is due.
        package let watermarkEntries: [WatermarkEntry]
    }

    private var waiting: [LogBatch] = []
    private var isWriting = false
    private var isWritingWatermark = false
    /// A write that is durable but is waiting for the preceding watermark write.
    private var held: StorageWrite?
    private let watermarkInterval: UInt64
    private var watermarkWrittenAt: MonotonicTime?
    /// The entries that have not yet been written to the watermark.
    private var pendingEntries: [WatermarkEntry] = []

    /// - Parameter watermarkInterval: The minimum time between watermark writes, in nanoseconds.
    ///   Each one needs its own sync, which delays other writes.
    package init(watermarkInterval: UInt64 = 0) { self.watermarkInterval = watermarkInterval }

    /// The time at which the watermark is due, even without further log writes. It is nil if the
    /// watermark is up to date or is being written.
    package var watermarkDue: MonotonicTime? {
        isWritingWatermark || pendingEntries.isEmpty
            ? nil : watermarkWrittenAt.map { $0.adding(nanoseconds: watermarkInterval) } ?? .zero
    }

    package mutating func add(_ batches: [LogBatch]) { waiting += batches }

    /// Whether all batches and their watermark entries are durable.
    var isIdle: Bool {
        waiting.isEmpty && !isWriting && !isWritingWatermark && pendingEntries.isEmpty
    }

    /// Whether progress is blocked until the in-flight watermark write is durable.
    package var awaitsWatermark: Bool { held != nil }

    /// Returns the next write, or nil if nothing is queued or an earlier write is incomplete.
    package mutating func next() -> StorageWrite? {
        guard !isWriting, held == nil, !waiting.isEmpty else { return nil }
        isWriting = true
        defer { waiting.removeAll(keepingCapacity: true) }
        return StorageWrite(waiting)
    }

    /// Reports that a write is durable. Returns nil if the in-flight watermark write must complete
    /// first.
    package mutating func wrote(_ write: StorageWrite, now: MonotonicTime = .zero) -> Completion? {
        isWriting = false
        guard !isWritingWatermark else {
            held = write
            return nil
        }
        return completion(of: write, now)
    }

    /// Reports that the watermark is durable.
    package mutating func watermarkWritten(now: MonotonicTime = .zero) -> Completion? {
        isWritingWatermark = false
        defer { held = nil }
        return held.map { completion(of: $0, now) }
    }

    private mutating func completion(of write: StorageWrite, _ now: MonotonicTime) -> Completion {
        pendingEntries += write.watermarkEntries
        return Completion(synced: write.last, watermarkEntries: takeWatermarkEntries(due: now))
    }

    /// Returns the watermark entries to write if they are due, and treats that write as in flight.
    package mutating func takeWatermarkEntries(due now: MonotonicTime) -> [WatermarkEntry] {
        guard let due = watermarkDue, due <= now else { return [] }
        watermarkWrittenAt = now
        isWritingWatermark = true
        defer { pendingEntries = [] }
        return pendingEntries
    }
}
