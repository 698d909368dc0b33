package import AdminProtocol
package import ClusterReports
import Homeserver
import Partitions
package import Primitives

/// The state of all nodes as one node knows it from heartbeats and reports.
package struct ClusterHealth: Sendable {
    /// The state of one node.
    package struct Member: Sendable {
        package let id: NodeID
        package let name: String
        package let region: String?
        package let isOwn, isUp: Bool
        /// The time since the last contact, or nil if the node is up or has not made contact since
        /// this node started.
        package let downSeconds: UInt64?
        /// The number of committed entries that the node lacks, or nil if it has not reported.
        package let lagEntries: UInt64?
        /// Whether the free disk space is below the reserve.
        package let isDiskLow: Bool
        /// The problem that makes the node serve worse than a peer, if there is one.
        package let degradation: Degradation?
        /// The node's latest report, which remains while the node is down.
        package let report: NodeReport?
        /// A description of how the node's audit log differs from the others, if it does.
        package let auditDivergence: String?

        /// How far the node's clock is ahead of the median clock, or nil if the node is down.
        package var clockOffsetMilliseconds: Int64? { isUp ? report?.clockOffsetMilliseconds : nil }
    }

    /// The nodes that have not been removed, sorted by ID.
    package let nodes: [Member]
    /// Whether every partition has a quorum, or nil while this node awaits replicas.
    package let hasQuorum: Bool?
    /// The number of further nodes that may fail, or nil while this node awaits replicas.
    package let failureTolerance: Int?
    /// Descriptions of the settings that should be equal on all nodes but are not.
    package let configDifferences: [String]
}

extension ClusterView {
    /// Returns the state of all nodes. It needs no quorum and does not wait for peers.
    package func health() throws(AdminFailure) -> ClusterHealth {
        let status = try clusterStatus()
        let (reports, findings) = (self.reports.latest, auditMonitor.result.findings)
        let members = try nodes(status).filter { $0.row?.state != .removed }.map { node in
            let seen = status.nodes.first { $0.id == node.id }
            let (isOwn, isUp) = (node.id == status.own, status.isUp(node.id))
            let region = node.row?.description.region
            return ClusterHealth.Member(
                id: node.id,
                name: node.name,
                region: region == "" ? nil : region,
                isOwn: isOwn,
                isUp: isUp,
                downSeconds: isUp ? nil : seen?.silentTicks.map { $0 / Self.ticksPerSecond },
                lagEntries: isOwn ? 0 : seen?.behind,
                isDiskLow: seen.map(isDiskLow) ?? false,
                degradation: degradation(of: node.id),
                report: reports[node.id],
                auditDivergence: findings[node.id]?.text(node.name)
            )
        }
        let isKnown = status.awaited == 0
        return ClusterHealth(
            nodes: members,
            hasQuorum: isKnown ? status.withoutQuorum.isEmpty : nil,
            failureTolerance: isKnown ? failureTolerance(status) : nil,
            configDifferences: links.compareSettings().differences
        )
    }
}
