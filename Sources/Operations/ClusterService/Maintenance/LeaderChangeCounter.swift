import Partitions
import Primitives

/// A counter of the leader changes that appear in successive samples of the partitions' status.
/// The first leader of a partition and the re-election of the same node do not count.
struct LeaderChangeCounter {
    private var leaders: [PartitionID: NodeID] = [:]
    private(set) var count = 0

    mutating func observe(_ partitions: [PartitionStatus]) {
        for status in partitions where status.hasLeader {
            let previous = leaders.updateValue(status.leader.node, forKey: status.partition)
            if let previous, previous != status.leader.node { count += 1 }
        }
    }
}
