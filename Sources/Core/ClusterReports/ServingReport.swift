package import Primitives

extension ServingReport {
    /// Forwarded client requests must not delay a report.
    package var lane: PeerLane { .liveness }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package init(isAvailable: Bool, isCurrent: Bool, problems: [Degradation]) {
        (self.isAvailable, self.isCurrent) = (isAvailable, isCurrent)
        severity = problems.reduce(0) { $0 | $1.rawValue }
    }

    mutating func insert(_ problem: Degradation) { severity |= problem.rawValue }
}
