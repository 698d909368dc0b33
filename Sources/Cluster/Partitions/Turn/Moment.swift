package import Primitives

/// What a turn is told of the world: the only clock it sees.
package struct Moment: Sendable {
    /// The machine's time, or that of most nodes where it is far off theirs.
    package var wallTime: WallTime
    /// What this machine takes for the time.
    let machineTime: WallTime
    /// Counts Raft's ticks since the host started.
    package var tick: UInt64
    /// Fresh random bytes, the same for all of the turn.
    package var entropy: [UInt8]
    package init(wallTime: WallTime, tick: UInt64, entropy: [UInt8]) {
        self.wallTime = wallTime
        machineTime = wallTime
        self.tick = tick
        self.entropy = entropy
    }
}
