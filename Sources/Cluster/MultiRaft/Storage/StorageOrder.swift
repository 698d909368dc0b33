package import KeyValue
package import MessageLog
package import Partitions
package import Primitives

/// Everything that waited when the disk became free, as one write.
package struct StorageWrite: Sendable {
    package let rows: WriteBatch
    package let mustSync: Bool
    /// The last batch in it: once this write is durable, so are all up to here.
    let last: UInt64
    package let marks: [MarkEntry]
    let batches: Int
    let entries: Int

    fileprivate init(_ waiting: [LogBatch]) {
        var rows = waiting[0].rows
        for batch in waiting.dropFirst() { rows.append(batch.rows) }
        self.rows = rows
        mustSync = waiting.contains { $0.mustSync }
        // A probe has no number.
        last = waiting.reduce(0) { max($0, $1.id) }
        marks = waiting.flatMap(\.marks)
        batches = waiting.count
        entries = waiting.reduce(0) { $0 + $1.entries }
    }
}

/// The order in which a node's log reaches the disk and promises may leave (architecture 2.5). Batches
/// that wait go as one write. The mark goes to the disk beside the next write, and at most once in
/// `markPause`: what is said may rest on syncs of so long that the mark does not know of, and on one more.
package struct StorageOrder: Sendable {
    /// What is to be done once a write, or the mark before it, is on disk.
    package struct Consequence: Sendable {
        /// Everything up to this batch is durable: the host may be told.
        package let synced: UInt64
        /// What the mark is to say from now on; empty when nothing changes.
        package let marks: [MarkEntry]
    }

    private var waiting: [LogBatch] = []
    private var isWriting = false
    private var isMarking = false
    /// On disk, but the mark before it is not.
    private var held: StorageWrite?
    private let markPause: UInt64
    private var markedAt: MonotonicTime?
    /// What no mark says yet.
    private var unmarked: [MarkEntry] = []

    /// - Parameter markPause: in nanoseconds. A mark costs a sync of its own, and others
    ///   wait for the disk meanwhile.
    package init(markPause: UInt64 = 0) { self.markPause = markPause }

    /// When the mark is due, though nothing more may be written. Nil when it says everything, or is being
    /// written.
    package var markDue: MonotonicTime? {
        isMarking || unmarked.isEmpty
            ? nil : markedAt.map { $0.adding(nanoseconds: markPause) } ?? .zero
    }

    package mutating func add(_ batches: [LogBatch]) { waiting += batches }

    /// Whether nothing goes on before the mark that is being written is on disk.
    package var awaitsMark: Bool { held != nil }

    /// The next write, unless there is nothing to write or something else has to be finished first.
    package mutating func next() -> StorageWrite? {
        guard !isWriting, held == nil, !waiting.isEmpty else { return nil }
        isWriting = true
        defer { waiting.removeAll(keepingCapacity: true) }
        return StorageWrite(waiting)
    }

    /// A write is on disk. Nil when the mark must be there first.
    package mutating func wrote(_ write: StorageWrite, now: MonotonicTime = .zero) -> Consequence? {
        isWriting = false
        guard !isMarking else {
            held = write
            return nil
        }
        return consequence(of: write, now)
    }

    /// The mark is on disk.
    package mutating func marked(now: MonotonicTime = .zero) -> Consequence? {
        isMarking = false
        defer { held = nil }
        return held.map { consequence(of: $0, now) }
    }

    private mutating func consequence(of write: StorageWrite, _ now: MonotonicTime) -> Consequence {
        unmarked += write.marks
        return Consequence(synced: write.last, marks: takeMarks(due: now))
    }

    /// What the mark is to say from now on, if it is due.
    package mutating func takeMarks(due now: MonotonicTime) -> [MarkEntry] {
        guard let due = markDue, due <= now else { return [] }
        markedAt = now
        isMarking = true
        defer { unmarked = [] }
        return unmarked
    }
}
