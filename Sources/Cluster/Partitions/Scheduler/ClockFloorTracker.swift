import Primitives

/// A tracker that schedules writes of the node's clock floor and holds the durable value that a
/// vote may guarantee.
struct ClockFloorTracker: Sendable {
    /// The interval between writes. The floor is added to a batch that is written anyway. An idle
    /// node writes it only if it has peers, whose closed timestamps depend on it.
    static var intervalMilliseconds: UInt64 { 1_000 }

    /// The floor on disk. No leader that this node helps to elect writes an entry at or below it.
    private(set) var durable: HybridTimestamp
    private var written: HybridTimestamp

    init(_ stored: HybridTimestamp) {
        durable = stored
        written = stored
    }

    /// Returns the floor to write with the next batch, if one is due.
    ///
    /// Floors reported to peers increase strictly, even while real time is catching up, because
    /// peers use them to detect a rollback.
    ///
    /// - Parameter time: The result of `ReplicaScheduler.floorTime`.
    mutating func due(_ time: HybridTimestamp, isWanted: Bool) -> HybridTimestamp? {
        let next = written.milliseconds + Self.intervalMilliseconds
        guard isWanted || time.milliseconds >= next else { return nil }
        written = max(time, HybridTimestamp(written.raw + 1))
        return written
    }

    mutating func synced(_ floor: HybridTimestamp) { durable = max(durable, floor) }
}
