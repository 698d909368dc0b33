package import Primitives

extension PeerRequest {
    package var lane: PeerLane { .requests }
    package var reservedBytes: Int { 1_024 }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    package var requiredLevel: FeatureLevel { request.requiredLevel }
}

extension PeerOutcome {
    package var lane: PeerLane { .requests }
    /// An outcome carries an ID that only the recipient of the request knew.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
