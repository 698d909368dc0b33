package import Primitives

extension ShippedEnds {
    package var lane: PeerLane { .requests }
    /// Any node may ship the backups.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
