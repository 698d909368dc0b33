package import Partitions
package import Primitives

/// A report of the clock skew between this node and its peers that was detected since the previous
/// report.
package struct ClockSkewReport: Sendable {
    /// For each node, the last timestamp that was rejected because it was too far ahead.
    package var refused: [RefusedClock]
    /// The offset of the majority's clocks from this node's clock, negative if they are behind. It
    /// is set only if the skew is so large that this node uses the majority's time.
    package var aheadMilliseconds: Int64?
}

extension Node {
    /// Returns the closed timestamp of a partition, or zero on a single node.
    ///
    /// A read of this node's state store after this call sees all of the partition's entries up to
    /// the timestamp, and the partition will never commit another entry at or before it.
    package func closedTimestamp(_ partition: PartitionID) -> HybridTimestamp {
        shared.closed(partition)
    }

    /// Returns `now`, corrected to the majority's time if this node's clock is badly skewed.
    /// Without the correction, the node could issue tokens that have already expired on other
    /// nodes.
    package func agreedMilliseconds(at now: WallTime) -> WallTime {
        let agreed = Int64(clamping: now.milliseconds) + shared.clockSkewMilliseconds
        return WallTime(milliseconds: UInt64(clamping: agreed))
    }

    package func takeClockSkewReport() -> ClockSkewReport { shared.takeClockSkewReport() }
}
