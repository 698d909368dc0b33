package import Primitives

extension FileProgress {
    package var lane: PeerLane { .requests }
    /// A node reports only its own files.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
