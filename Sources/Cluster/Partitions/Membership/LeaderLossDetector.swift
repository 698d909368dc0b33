import Primitives

/// A detector that distinguishes a node that cannot serve its clients from one that is waiting for
/// an election. It must be called once a second.
package struct LeaderLossDetector: Sendable {
    /// An election takes one or two seconds.
    private static let secondsMax = 3
    private var seconds = 0

    package init() {}

    /// Returns whether most partitions have had no reachable leader for a few seconds.
    package mutating func check(_ partitions: [PartitionStatus]) -> Bool {
        let led = partitions.count { $0.hasLeader }
        seconds = led * 2 < partitions.count ? seconds + 1 : 0
        return seconds >= Self.secondsMax
    }
}
