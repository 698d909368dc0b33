package import Primitives

/// A replica's request to its own node to download a Raft snapshot. The replica repeats the request
/// with every offer, and the node abandons a download that is no longer requested.
package struct SnapshotDemand: Sendable {
    package let partition: PartitionID
    package let replica: ReplicaID
    package let offer: SnapshotOffer
    /// The nodes that may have the snapshot, starting with the leader's.
    package let sources: [NodeID]
}
