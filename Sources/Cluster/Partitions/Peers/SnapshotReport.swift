package import Primitives

extension SnapshotReport {
    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }
}
