package import Primitives

extension AlertGossip {
    package var lane: PeerLane { .requests }
    /// Any node may raise an alert.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
