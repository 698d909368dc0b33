package import Primitives

/// The time and entropy supplied to one scheduler iteration. It is the only clock that the
/// iteration reads.
package struct ClockReading: Sendable {
    /// The machine's time, or the majority's time if the two are far apart.
    package var wallTime: WallTime
    /// The machine's uncorrected wall-clock time.
    let machineTime: WallTime
    /// The number of Raft ticks since the scheduler started.
    package var tick: UInt64
    /// Fresh random bytes, which are the same throughout the iteration.
    package var entropy: [UInt8]
    package init(wallTime: WallTime, tick: UInt64, entropy: [UInt8]) {
        self.wallTime = wallTime
        machineTime = wallTime
        self.tick = tick
        self.entropy = entropy
    }
}
