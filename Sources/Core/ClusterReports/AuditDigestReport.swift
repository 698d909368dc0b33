package import Primitives

extension AuditDigestReport {
    package var lane: PeerLane { .requests }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }
}
