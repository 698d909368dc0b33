package import Primitives

/// A table of the latest `ServingReport` of each node, which determines the degraded nodes.
///
/// A node is *degraded* while an available node has less severe problems. The severities are totally
/// ordered, so at least one available node is not degraded.
package struct ServingTable: Sendable {
    /// The time after which a silent peer no longer counts as available, if other peers report.
    private static let silenceMilliseconds: UInt64 = 2_000
    /// The same time if no peer reports. This node's own network is then the likely cause, and the
    /// node must stay degraded until it notices the loss of its quorum.
    private static let isolationMilliseconds: UInt64 = 10_000
    /// The time after which a silent peer's problems are forgotten.
    private static let retentionMilliseconds: UInt64 = 30_000
    /// The surplus of failed over successful probes at which the data counts as stale.
    private static let staleProbes = 6

    private var own: NodeID?
    private var reports: [NodeID: (report: ServingReport, time: MonotonicTime)] = [:]
    private var lastReceivedAt = MonotonicTime.zero
    private var observed: [NodeID: Degradation] = [:]
    private var failedProbes = 0
    private var isStale = false

    package init() {}

    /// Stores the report of a peer.
    package mutating func receive(_ report: ServingReport, from node: NodeID, now: MonotonicTime) {
        reports[node] = (report, now)
        lastReceivedAt = now
    }

    /// Stores this node's own state after a probe, and returns the report to send to the peers.
    ///
    /// - Parameter observed: The nodes that the failure detector finds slow. Such a node may be
    ///   unable to report.
    package mutating func update(
        _ state: ServingReport,
        of node: NodeID,
        observed: [NodeID: Degradation],
        now: MonotonicTime
    ) -> ServingReport {
        (own, self.observed) = (node, observed)
        reports = reports.filter {
            now.milliseconds(since: $0.value.time) < Self.retentionMilliseconds
        }
        // During an election or an outage, the probes of all nodes fail. A peer with a faulty
        // replica does not probe that partition, which may be the one without a quorum.
        let isPeerCurrent = reports.contains {
            $0.key != node && $0.value.report.isAvailable && $0.value.report.isCurrent
                && $0.value.report.severity & Degradation.faultyReplica.rawValue == 0
                && now.milliseconds(since: $0.value.time) < Self.silenceMilliseconds
        }
        let change = !state.isCurrent && isPeerCurrent ? 1 : -1
        failedProbes = min(max(failedProbes + change, 0), Self.staleProbes)
        isStale = failedProbes >= (isStale ? 1 : Self.staleProbes)
        var report = state
        if isStale { report.insert(.staleData) }
        if let problem = observed[node] { report.insert(problem) }
        reports[node] = (report, now)
        return report
    }

    /// Returns all problems of a node, even those that all nodes share, with the most severe last.
    package func problems(of node: NodeID) -> [Degradation] {
        Degradation.allCases.filter { severity(of: node) & $0.rawValue != 0 }
    }

    /// Returns the most severe problem that makes `node` serve worse than `other`, or nil if it
    /// serves at least as well.
    package func degradation(of node: NodeID, comparedWith other: NodeID) -> Degradation? {
        guard rank(of: node) > rank(of: other) else { return nil }
        return problems(of: node).last { severity(of: other) & $0.rawValue == 0 }
    }

    /// Returns why a node is degraded, or nil if it is not.
    ///
    /// - Parameter isAlternative: Whether a node can take over the clients of `node`.
    package func degradation(
        of node: NodeID,
        now: MonotonicTime,
        among isAlternative: (NodeID) -> Bool = { _ in true }
    ) -> Degradation? {
        let available = reports.keys.filter { isAlternative($0) && isAvailable($0, now: now) }
        let best = available.min { rank(of: $0) < rank(of: $1) }
        let cause = best.flatMap { degradation(of: node, comparedWith: $0) }
        guard cause == .outOfSpace else { return cause }
        // The load balancer does not know the first larger nodes that join a full cluster yet.
        let full = available.count { problems(of: $0).contains(.outOfSpace) }
        return 2 * full < available.count ? cause : nil
    }

    /// Returns a number that is lower for a node that serves better. The problems that two nodes
    /// share do not affect their order. The highest bit stands for the mildest problem.
    private func rank(of node: NodeID) -> UInt8 {
        severity(of: node) << 1 | severity(of: node) >> 7
    }

    /// The nodes that cannot use a directory or a service that most nodes can use.
    package var nodesWithFailedProbes: Set<NodeID> {
        let bits = Degradation.failingService.rawValue | Degradation.failingDirectory.rawValue
        return Set(reports.keys.filter { severity(of: $0) & bits != 0 })
    }

    private func severity(of node: NodeID) -> UInt8 {
        (reports[node]?.report.severity ?? 0) | (observed[node]?.rawValue ?? 0)
    }

    private func isAvailable(_ node: NodeID, now: MonotonicTime) -> Bool {
        guard let (report, time) = reports[node], report.isAvailable else { return false }
        return node == own
            || (lastReceivedAt.milliseconds(since: time) < Self.silenceMilliseconds
                && now.milliseconds(since: time) < Self.isolationMilliseconds)
    }
}
