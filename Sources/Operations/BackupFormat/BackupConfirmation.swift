package import Primitives

extension BackupConfirmation {
    package var lane: PeerLane { .requests }
    /// The message does not name its sender.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
