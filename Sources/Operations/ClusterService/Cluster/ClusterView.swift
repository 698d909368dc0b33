package import AdminProtocol
import ClusterReports
package import Homeserver
import MatrixModel
package import Media
import MultiRaft
package import NodeStorage
package import Partitions
import PeerLinks
package import Platform
package import Primitives
import Projections

/// A handler for administrative queries about the cluster. It uses this node's local state, because
/// the queries matter most when the cluster has no quorum.
package struct ClusterView: Sendable {
    package let node: RocksNode
    package let admission: NodeAdmission
    package let reports: NodeReports
    package let upgrades: UpgradeCoordinator
    package let auditMonitor: AuditDivergenceMonitor
    /// The blob inventory, or nil while this node is starting.
    package let inventory = Shared<BlobInventory?>(nil)

    package init(
        node: RocksNode,
        admission: NodeAdmission,
        reports: NodeReports,
        upgrades: UpgradeCoordinator,
        auditMonitor: AuditDivergenceMonitor
    ) {
        self.node = node
        self.admission = admission
        self.reports = reports
        self.upgrades = upgrades
        self.auditMonitor = auditMonitor
    }

    package var links: ClusterLinks { admission.links }
    package var splitBrain: SplitBrainMonitor { admission.splitBrain }

    /// The rate of the ticks in `ClusterStatus`.
    package static var ticksPerSecond: UInt64 { 10 }

    /// A node and its row in the control partition. The node of a single-node server has no row.
    package struct KnownNode {
        package var id: NodeID
        package var row: NodeRow?
        package var name: String { row.map(\.description.name) ?? "node-\(id)" }
    }

    package func clusterStatus() throws(AdminFailure) -> ClusterStatus {
        guard let clusterStatus = node.cluster() else {
            throw AdminFailure(
                .nodeReplay,
                "The node is still starting and has not loaded the cluster membership. Try again shortly."
            )
        }
        return clusterStatus
    }

    func nodes(_ clusterStatus: ClusterStatus) throws(AdminFailure) -> [KnownNode] {
        let rows: [(id: NodeID, row: NodeRow)]
        do { rows = try node.storedView().reader(.control).nodes() } catch {
            throw AdminFailure(.diskCorrupt, "\(error)")
        }
        let others = clusterStatus.nodes.filter { seen in !rows.contains { $0.id == seen.id } }
        return
            (rows.filter { $0.row.state != .erased }.map { KnownNode(id: $0.id, row: $0.row) }
            + others.map { KnownNode(id: $0.id) }).sorted { $0.id < $1.id }
    }

    /// Finds a node by name or by ID.
    package func find(
        _ name: String,
        _ clusterStatus: ClusterStatus
    ) throws(AdminFailure) -> KnownNode {
        let nodes = try nodes(clusterStatus).filter { $0.row?.state != .removed }
        let id = NodeName.find(name, among: nodes.map { ($0.id, $0.name) })
        guard let found = nodes.first(where: { $0.id == id }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "Node \(name) does not exist. The cluster has these nodes: "
                    + nodes.map(\.name).joined(separator: ", ") + "."
            )
        }
        return found
    }

    /// Returns the `cluster` section of `warbler status`, without contacting other nodes.
    package func summary() throws(AdminFailure) -> StatusResponse.Cluster {
        let clusterStatus = try clusterStatus()
        let members = try nodes(clusterStatus).filter { $0.row?.state != .removed }
        let own = members.first { $0.id == clusterStatus.own } ?? KnownNode(id: clusterStatus.own)
        // The quorums are unknown until this node has received all its replicas.
        func ifKnown(_ count: Int) -> Int64? { clusterStatus.awaited == 0 ? Int64(count) : nil }
        var summary = StatusResponse.Cluster(
            node: own.name,
            nodes: Int64(members.count),
            nodesUp: Int64(members.count { clusterStatus.isUp($0.id) }),
            partitions: Int64(node.map.groups.count),
            partitionsAvailable: ifKnown(
                clusterStatus.groups.count - clusterStatus.withoutQuorum.count
            ),
            partitionsLed: Int64(clusterStatus.nodes.first { $0.id == own.id }?.leads ?? 0),
            failureTolerance: ifKnown(failureTolerance(clusterStatus))
        )
        let regions = regionsWithoutQuorum(clusterStatus)
        summary.regionsWithoutQuorum = regions.isEmpty ? nil : regions
        let degraded = members.filter {
            $0.id != own.id && clusterStatus.isUp($0.id) && degradation(of: $0.id) != nil
        }
        summary.degradedPeers = degraded.isEmpty ? nil : degraded.map(\.name)
        summary.placement = placement(clusterStatus)
        return summary
    }

    /// Returns the result of `cluster.status`.
    ///
    /// - Parameter isQuick: Whether to omit the missing files, which requires a query to each peer.
    package func status(isQuick: Bool = false) throws(AdminFailure) -> ClusterStatusResponse {
        let clusterStatus = try clusterStatus()
        let nodes = try nodes(clusterStatus)
        let own = nodes.first { $0.id == clusterStatus.own }?.name ?? "node-\(clusterStatus.own)"
        let members = nodes.filter { $0.row?.state != .removed }
        let up = members.count { clusterStatus.isUp($0.id) }
        let lost = clusterStatus.withoutQuorum.count
        let settings = links.compareSettings()
        let missing = isQuick ? [:] : filesMissing(clusterStatus)
        let auditLog = auditLogStatus(members, clusterStatus)
        let upgrade = try upgradeStatus()
        let next =
            missing.values.contains { $0 > 0 } && members.count > 2 && members.count == up
            ? "Wait until no media files are missing before you remove a node."
            : advice(clusterStatus, members, upgrade)
        var response = ClusterStatusResponse(
            reportedBy: own,
            nodesUp: "\(up) of \(members.count)",
            quorum: quorumText(clusterStatus),
            failureTolerance: clusterStatus.awaited > 0
                ? "unknown" : .integer(Int64(failureTolerance(clusterStatus))),
            auditLog: auditLog.text,
            nextStep: splitBrain.alarm ?? (lost > 0 ? next : auditLog.advice ?? next),
            configDifferences: settings.differences.isEmpty
                ? .string(
                    settings.unreported.isEmpty
                        ? "none"
                        : "unknown: \(settings.unreported.joined(separator: ", ")) did not respond"
                ) : .array(settings.differences.map { .string($0) }),
            placement: placement(clusterStatus),
            upgrade: upgrades.describe(upgrade, isQuick: isQuick),
            nodes: nodes.map { node in
                let files = missing[node.id].map { JSONValue.integer(Int64($0)) } ?? "unknown"
                return line(node, clusterStatus, filesMissing: isQuick ? .none : .some(files))
            }
        )
        response.hasQuorum = clusterStatus.awaited == 0 ? lost == 0 : nil
        response.auditVerification = auditVerification(members, clusterStatus)
        response.latency = latency(between: members.filter { clusterStatus.isUp($0.id) })
        return response
    }

    package func show(_ request: NameRequest) throws(AdminFailure) -> NodeResponse {
        let clusterStatus = try clusterStatus()
        return line(try find(request.name, clusterStatus), clusterStatus)
    }

    /// Changes the address of this node, or of another node if the address is prefixed with
    /// `NAME=`. The change is local and needs no consensus, because there may be no quorum until
    /// the addresses are corrected.
    package func move(_ request: NodeAddressRequest) throws(AdminFailure) -> NodeChangeResponse {
        var changes: [ClusterLinks.AddressChange] = []
        for text in request.addresses {
            let words = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { String($0) }
            guard !words.contains(""), let last = words.last,
                let (host, port) = PeerAddress.parts(of: last), HostAndPort.isWellFormed(host)
            else {
                throw .badArgument("Invalid address \(text). Use the form [NAME=]HOST[:PORT].")
            }
            changes.append(
                ClusterLinks.AddressChange(
                    name: words.count > 1 ? words[0] : nil,
                    host: host,
                    port: port
                )
            )
        }
        guard !changes.isEmpty else { throw .badArgument("Specify at least one address.") }
        do { try links.move(changes) } catch {
            let failure = StartFailure(error)
            throw AdminFailure(failure.code, failure.message)
        }
        return NodeChangeResponse(
            address: links.own?.peer.address?.description ?? "",
            nextStep: "Wait a few seconds, then run `warbler cluster status`."
        )
    }

    private func line(
        _ node: KnownNode,
        _ clusterStatus: ClusterStatus,
        filesMissing: JSONValue? = nil
    ) -> NodeResponse {
        let seen = clusterStatus.nodes.first { $0.id == node.id }
        let downSeconds = seen?.silentTicks.map { $0 / Self.ticksPerSecond }
        let state =
            switch node.row?.state {
            case .removed: "removed"
            case _ where clusterStatus.isUp(node.id):
                node.row?.state == .draining ? "draining" : "up"
            default: downSeconds.map { "down for \($0)s" } ?? "unknown"
            }
        var line = NodeResponse(
            name: node.name,
            id: Int64(node.id.raw),
            state: state,
            voterCount: Int64(seen?.votes ?? 0),
            leaderCount: Int64(seen?.leads ?? 0),
            lagEntries: node.id == clusterStatus.own
                ? 0 : seen?.behind.map { .integer(Int64($0)) } ?? "unknown",
            disk: seen.map { isDiskLow($0) ? "nearly full" : "ok" } ?? "unknown",
            address: node.row.map { $0.description.address },
            filesMissing: filesMissing
        )
        if let description = node.row?.description {
            line.region = description.region.isEmpty ? nil : description.region
            line.zone = description.zone.isEmpty ? nil : description.zone
        }
        if node.id != clusterStatus.own, clusterStatus.isUp(node.id) {
            line.roundTripMs = seen?.roundTripMilliseconds.map { Int64(max(1, $0)) }
        }
        line.up = node.row?.state != .removed && clusterStatus.isUp(node.id)
        line.degraded = line.up ? degradation(of: node.id)?.name : nil
        addReport(of: node.id, to: &line)
        return line
    }

    private func advice(
        _ clusterStatus: ClusterStatus,
        _ nodes: [KnownNode],
        _ upgrade: UpgradeStatus
    ) -> String {
        if let recovery = try? node.storedView().reader(.control).regionRecovery(),
            recovery.phase != .complete
        {
            let absent = nodes.first {
                recovery.awaited.contains($0.id) && !clusterStatus.isUp($0.id)
            }
            return absent.map {
                "The recovery of region \(recovery.region) waits for node \($0.name). Start the "
                    + "node, or remove it if it is permanently lost."
            } ?? "Wait until the recovery of region \(recovery.region) is complete."
        }
        if let link = clusterStatus.brokenLink,
            let from = nodes.first(where: { $0.id == link.from }),
            let to = nodes.first(where: { $0.id == link.to })
        {
            return "Repair the network between nodes \(from.name) and \(to.name). "
                + "Both are running, but they cannot reach each other."
        }
        let down = nodes.filter { !clusterStatus.isUp($0.id) }
        if !down.isEmpty, let region = regionsWithoutQuorum(clusterStatus).first {
            return "Check the network to region \(region), where the nodes may still be running, "
                + "and start the nodes that are down. "
                + "See `warbler guide Regions#work-during-a-network-cut`. "
                + "If the region is permanently lost, "
                + "see `warbler guide Failures#recover-from-region-loss`."
        }
        if !down.isEmpty, clusterStatus.withoutQuorum.contains(.control),
            let quorum = node.lockQueue, quorum != .control
        {
            return "This region is cut off, probably by a network partition. Repair the network, "
                + "and see `warbler guide Regions#work-during-a-network-cut`. If the other nodes "
                + "are permanently lost, see `warbler guide Failures#recover-from-region-loss`."
        }
        if let first = down.first {
            // A node that has not received its own replicas cannot reliably assess the other nodes.
            guard clusterStatus.awaited == 0 else {
                return
                    "Check that node \(first.name) is running and that it and this node can connect to each other."
            }
            return clusterStatus.withoutQuorum.isEmpty
                ? "Start node \(first.name). If it is permanently lost, run `warbler cluster "
                    + "replace`. See `warbler guide Nodes#replace-a-failed-node`."
                : "Node \(first.name) is unreachable. The likely cause is a network partition, so "
                    + "it may still be running. Repair the network, or start the nodes that are "
                    + "down. Run `warbler cluster recover` only if a majority of the voters is "
                    + "permanently lost and switched off. See "
                    + (node.topology.isMultiRegion
                        ? "`warbler guide Failures#recover-from-region-loss`."
                        : "`warbler guide Failures#recover-from-quorum-loss`.")
        }
        // All nodes are up, but some have lost acknowledged writes.
        if !clusterStatus.withoutQuorum.isEmpty {
            return "Too few intact replicas remain for a quorum. Run `warbler cluster recover`."
        }
        guard clusterStatus.awaited == 0 else {
            return "Wait until this node has received its replicas. If it makes no progress, run "
                + "`warbler cluster status` on another node."
        }
        let fullIDs = clusterStatus.nodes.filter(isDiskLow).map(\.id)
        let full = nodes.filter { fullIDs.contains($0.id) }.map(\.name)
        if !full.isEmpty {
            let names = (full.count == 1 ? "node " : "nodes ") + full.joined(separator: ", ")
            return "Free disk space on \(names). A full node stores no new messages. To delete old "
                + "messages or move to larger nodes, see `warbler guide Disk#free-disk-space`."
        }
        for node in nodes {
            guard let problem = degradation(of: node.id) else { continue }
            return "Node \(node.name) is degraded: \(problem.text). \(problem.remedy)"
        }
        if let advice = placementAdvice(clusterStatus) ?? upgrade.advice { return advice }
        switch nodes.count {
        case 1: return "For high availability, add two nodes with `warbler cluster add NAME`."
        case 2:
            return "To tolerate a node failure, add a third node with `warbler cluster add NAME`."
        default:
            // A new or returning node becomes a voter once it has the log.
            let staying = nodes.count { $0.row?.state == .member }
            return staying > 2 && clusterStatus.failuresLeft < 1
                ? "Wait until the new nodes have caught up and become voters." : "none"
        }
    }
}
