/// What a turn is told of the world: the only clock it sees.
package struct Moment: Sendable {
    /// Milliseconds since 1970: the machine's time, or that of most nodes where it is far off theirs.
    package var wallMilliseconds: UInt64
    /// What this machine takes for the time.
    let machineMilliseconds: UInt64
    /// Counts Raft's ticks since the host started.
    package var tick: UInt64
    /// Fresh random bytes, the same for all of the turn.
    package var entropy: [UInt8]
    package init(wallMilliseconds: UInt64, tick: UInt64, entropy: [UInt8]) {
        self.wallMilliseconds = wallMilliseconds
        machineMilliseconds = wallMilliseconds
        self.tick = tick
        self.entropy = entropy
    }
}
