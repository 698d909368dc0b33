package import Primitives

extension AddReplicaRequest {
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { replicas.allSatisfy { $0.id.node == node } }
}
