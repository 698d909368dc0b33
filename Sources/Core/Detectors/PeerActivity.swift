package import Primitives

extension PeerActivity {
    package var lane: PeerLane { .requests }
    /// Any node may report the activity of its clients.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
