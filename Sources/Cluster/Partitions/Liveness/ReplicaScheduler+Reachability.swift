import Homeserver
import Primitives
import Projections
import Raft

/// Detects the partitions from which a node of a multi-region cluster is cut off.
///
/// A partition is *unreachable* if this node has contact neither with a leader on another node nor
/// with a majority of the voters. Waiting for such a partition is pointless, whereas a partition
/// that merely holds an election has a leader again soon.
extension ReplicaScheduler {
    /// The number of consecutive checks without contact after which a partition is unreachable.
    /// Checks are counted instead of ticks, so that a node that was paused has a second to renew
    /// its contacts.
    private static var checksWithoutContactMax: Int { 5 }
    /// The time that a starting node has to connect to distant nodes (5 s).
    private static var connectingTicks: UInt64 { 50 }

    /// Updates the set of unreachable partitions. Call it once per heartbeat interval.
    mutating func findUnreachablePartitions(_ output: inout SchedulerOutput) {
        var checks: [PartitionID: Int] = [:]
        if topology.isMultiRegion, tick >= Self.connectingTicks {
            let up = peerTracker.nodes.filter { membership.isUp($0, tick) }
            for id in partitions where with(id, { $0.isCutOff(reaching: up) }) == true {
                checks[id] = peerTracker.checksWithoutContact[id, default: 0] + 1
            }
        }
        peerTracker.checksWithoutContact = checks
        let unreachable = Set(checks.filter { $0.value > Self.checksWithoutContactMax }.keys)
        guard unreachable != peerTracker.unreachablePartitions else { return }
        peerTracker.unreachablePartitions = unreachable
        output.unreachablePartitions = unreachable
    }

    /// Returns whether the node may start with the local rows of an unreachable partition. Unless the
    /// partition belongs to a region, the node's own region must have reachable partitions.
    mutating func startsWithoutLeader(_ partition: PartitionID) -> Bool {
        let unreachable = peerTracker.unreachablePartitions
        guard unreachable.contains(partition) else { return false }
        let isReplayed = with(partition) { [topology] replica in
            // The entry that adds a replica follows everything that its predecessor has served.
            guard replica.visible >= replica.raft.commitIndex,
                replica.raft.reader.configuration.contains(replica.raft.id)
            else { return false }
            if replica.decider.map.reserved.contains(partition) { return true }
            let own = topology.roomPartitions(in: topology.region(of: replica.raft.id.node))
            return unreachable.isDisjoint(with: own) && replica.visible > .zero
                && replica.decider.canDecryptServerKeys
        }
        return isReplayed == true
    }
}

extension PartitionReplica {
    /// Returns whether `peers` include neither the leader nor, with this node, a quorum.
    fileprivate func isCutOff(reaching peers: [NodeID]) -> Bool {
        // A restart needs every survivor, so it can take arbitrarily long.
        if restart != nil { return true }
        if let leader = remoteLeader, peers.contains(leader.replica.node) { return false }
        let members = raft.configuration
        return [members.voters, members.outgoingVoters].contains { voters in
            let reached = voters.count { $0 == raft.id || peers.contains($0.node) }
            return !voters.isEmpty && 2 * reached <= voters.count
        }
    }
}
