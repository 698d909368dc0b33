package import Partitions
package import Primitives

/// What is wrong with the time of this node or of others, since somebody last looked.
package struct ClockTrouble: Sendable {
    /// Of each node the last clock that was not taken over, being too far ahead.
    package var refused: [RefusedClock]
    /// How far most nodes are ahead of this one, below zero where they are behind, if it is so much that it
    /// goes by their time.
    package var aheadMilliseconds: Int64?
}

extension Node {
    /// Whoever reads this node's rows of a partition after this call sees all that it recorded up to this
    /// clock, and nothing will ever be recorded there at or before it (architecture 2.7). Zero on a node by
    /// itself.
    package func closed(_ partition: PartitionID) -> HybridTimestamp { shared.closed(partition) }

    /// What most nodes take for the time, where this one's clock is far off theirs: else it would give out tokens that
    /// have ended elsewhere.
    package func agreedMilliseconds(at now: WallTime) -> WallTime {
        let agreed = Int64(clamping: now.milliseconds) + shared.offTimeMilliseconds
        return WallTime(milliseconds: UInt64(clamping: agreed))
    }

    package func takeClockTrouble() -> ClockTrouble { shared.takeClockTrouble() }
}
