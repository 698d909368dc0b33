package import Primitives

/// The clock by which messages expire. If the wall clock jumps ahead, this clock follows only after
/// one to two hours, so a brief clock error deletes nothing.
///
/// `StateReader.uptimeCutoff` complements this clock. That limit survives a restart and a lasting
/// error, but alone it would let a message expire after 90 % of its lifetime.
package struct ExpiryClock: Sendable {
    private static let holdMilliseconds: UInt64 = 3_600_000

    /// Readings of both clocks. The older one limits the time, and the newer one replaces it later.
    private var readings: [(wall: WallTime, monotonic: MonotonicTime)] = []

    package init() {}

    /// Returns the time to compare the age of messages against. It is never later than `wall`.
    package mutating func time(wall: WallTime, monotonic: MonotonicTime) -> WallTime {
        let due = readings.last?.monotonic.adding(milliseconds: Self.holdMilliseconds) ?? monotonic
        if monotonic >= due { readings = readings.suffix(1) + [(wall, monotonic)] }
        let elapsed = monotonic.milliseconds(since: readings[0].monotonic)
        return min(wall, readings[0].wall.adding(milliseconds: elapsed))
    }
}
