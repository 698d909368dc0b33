package import Primitives

extension SpentLimit {
    package var lane: PeerLane { .requests }
    /// Any node may report rate limit usage.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
