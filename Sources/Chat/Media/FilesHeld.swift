package import Primitives

extension FilesHeld {
    package var lane: PeerLane { .requests }
    /// A node counts only its own files.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
