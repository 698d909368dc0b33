package import Primitives

extension BackupErrors {
    package var lane: PeerLane { .requests }
    /// The errors are displayed with the node that sent them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    static let targetsMax = 1_024
}
