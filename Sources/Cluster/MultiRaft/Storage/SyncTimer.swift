import Primitives

/// The durations of the log's recent syncs, including the wait for the durability watermark.
struct SyncTimer: Sendable {
    private static let countMax = 9

    private var durations: [UInt64] = []
    private var current: (began: MonotonicTime, mustSync: Bool)?

    mutating func begin(_ write: StorageWrite, now: MonotonicTime) {
        current = (now, write.mustSync)
    }

    mutating func end(now: MonotonicTime) {
        defer { current = nil }
        guard let write = current, write.mustSync else { return }
        if durations.count == Self.countMax { durations.removeFirst() }
        durations.append(now.nanoseconds(since: write.began))
    }

    /// Returns the duration of the last sync, or of the current write if that is longer.
    func latestNanoseconds(now: MonotonicTime) -> UInt64 { max(durations.last ?? 0, waited(now)) }

    /// Returns the median duration, or that of the current write if it is longer. Returns nil
    /// before the first sync.
    func typicalNanoseconds(now: MonotonicTime) -> UInt64? {
        durations.isEmpty ? nil : max(durations.sorted()[durations.count / 2], waited(now))
    }

    private func waited(_ now: MonotonicTime) -> UInt64 {
        current.map { now.nanoseconds(since: $0.began) } ?? 0
    }
}
