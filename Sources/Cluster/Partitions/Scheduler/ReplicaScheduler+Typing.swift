import Homeserver
import KeyValue
import Primitives
import Raft

/// Sends typing notifications to the other replicas of a room's partition.
extension ReplicaScheduler {
    /// Sends a typing notification to every other node that holds the room. Each node wakes its own
    /// clients.
    mutating func broadcast(
        _ typing: PeerTyping,
        about partition: PartitionID,
        _ output: inout SchedulerOutput
    ) {
        let others = with(partition) { replica in
            replica.raft.configuration.members.filter { $0 != replica.raft.id }
        }
        for other in others ?? [] { output.peerMessages.append((other.node, .typing(typing))) }
    }
}
