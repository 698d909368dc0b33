package import Primitives

extension PeerTyping {
    package var lane: PeerLane { .requests }
    /// Any node may report that one of its clients is typing.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
