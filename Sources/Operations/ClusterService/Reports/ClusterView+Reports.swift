import NodeStorage
import PeerLinks
package import AdminProtocol
import ClusterReports
package import Configuration
import Homeserver
import Partitions
import Primitives
import Synchronization

/// The parts of administrative queries that come from the reports of the nodes.
extension ClusterView {
    /// Adds the values from a node's latest report to its line in the cluster status.
    func addReport(of node: NodeID, to line: inout NodeResponse) {
        guard let report = reports.latest[node] else { return }
        line.version = report.version
        line.diskFreeBytes = Int64(clamping: report.diskFreeBytes)
        line.diskTotalBytes = Int64(clamping: report.diskTotalBytes)
        line.certificateExpiresAt = report.certificateExpiresAt.map {
            Int64(clamping: $0.milliseconds)
        }
        guard line.up else { return }
        line.clockOffsetMs = report.clockOffsetMilliseconds
        line.uptimeSeconds = Int64(report.sentAt.milliseconds(since: report.startedAt) / 1_000)
        guard let resources = report.resources else { return }
        line.cpuPercent = resources.cpuPermille.map { Double($0) / 10 }
        line.diskLatencyMs = resources.diskLatencyMicroseconds.map { Double($0) / 1_000 }
        line.memoryBytes = resources.residentBytes
        line.storageGrowthBytesPerDay = resources.storageGrowthBytesPerDay
    }

    /// Returns whether a node's disk is nearly full.
    ///
    /// The heartbeats alone do not show this. A node with a skewed clock or a stalled disk also
    /// claims a lack of space, so that it receives no leaderships.
    func isDiskLow(_ node: ClusterStatus.Node) -> Bool {
        guard let report = reports.latest[node.id] else { return false }
        return report.diskLevel != .enough
    }

    /// Returns the round-trip times between the given nodes, as each of them has reported.
    func latency(between nodes: [KnownNode]) -> [ClusterStatusResponse.Link] {
        let reports = self.reports.latest
        return nodes.flatMap { from in
            nodes.compactMap { to -> ClusterStatusResponse.Link? in
                guard let milliseconds = reports[from.id]?.roundTripMilliseconds[to.id] else {
                    return nil
                }
                return .init(from: from.name, to: to.name, roundTripMs: Int64(max(1, milliseconds)))
            }
        }
    }

    /// Returns the usage of the cluster in the last 24 hours.
    package func history() -> HistoryResponse {
        let buckets = reports.history.buckets(at: reports.time).map { bucket in
            let hasRequests = bucket.requests > 0
            return HistoryResponse.Bucket(
                startsAt: Int64(bucket.number) * Int64(UsageHistory.bucketMilliseconds),
                messages: Int64(bucket.messages),
                activeUsers: Int64(bucket.activeUsers),
                latencyP50Ms: hasRequests ? Double(bucket.latencyP50Tenths) / 10 : nil,
                latencyP99Ms: hasRequests ? Double(bucket.latencyP99Tenths) / 10 : nil
            )
        }
        return HistoryResponse(
            bucketSeconds: Int64(UsageHistory.bucketMilliseconds / 1_000),
            buckets: buckets
        )
    }

    /// Returns the names of the other nodes that are known to lock a policy.
    package func peers(locking policy: Policy) -> [String] {
        links.state.withLock { state in
            (state.file?.others ?? []).filter {
                state.settings[$0.peer.node]?.locks(policy) == true
            }
            .map(\.name)
        }
    }

    /// Returns the settings of this node, and the values that differ on other nodes.
    package func settings(
        of configuration: Configuration,
        _ stored: [Policy: [String]]
    ) throws(AdminFailure) -> SettingsResponse {
        let status = try clusterStatus()
        let members = try nodes(status).filter { $0.row?.state != .removed }
        let peers = members.filter { $0.id != status.own }
        let received = links.state.withLock { $0.settings }
        let (own, shared) = (SharedSettings(configuration), configuration.shared)
        // Another node may have more entries in a list, or another release.
        let others = peers.flatMap { received[$0.id]?.values.keys.map(\.raw) ?? [] }
        let names = Set(own.values.keys.map(\.raw) + others).subtracting([
            SharedSettings.locksName.raw
        ])
        let effective = SharedSettings(configuration.applying(stored))
        let settings = names.sorted().map { name in
            let value = own.value(of: ByteString(name))
            let differences = peers.compactMap { peer -> SettingsResponse.Difference? in
                guard let other = received[peer.id]?.value(of: ByteString(name)) else { return nil }
                return other == value ? nil : .init(node: peer.name, value: other)
            }
            let shown = effective.value(of: ByteString(name))
            return SettingsResponse.Setting(
                name: name,
                value: shown,
                origin: shown != value ? "policy" : configuration.origin(of: name).rawValue,
                shared: shared[name] != nil,
                differences: differences
            )
        }
        return SettingsResponse(
            reportedBy: members.first { $0.id == status.own }?.name ?? "node-\(status.own)",
            unreportedNodes: peers.filter { received[$0.id] == nil }.map(\.name),
            settings: settings
        )
    }
}
