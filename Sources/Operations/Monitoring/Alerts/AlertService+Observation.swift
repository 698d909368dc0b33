import Alerting
import ClusterReports
import ClusterService
import Configuration
import GatewayCore
import Homeserver
import MultiRaft
import Partitions
import Platform
import NodeStorage
import Primitives
import Projections
import Queries
import Synchronization

/// The inputs of the alerts that a node can read at one moment without a quorum.
struct ClusterSnapshot: Sendable {
    let nodes: [(id: NodeID, facts: NodeFacts)]
    let names: [NodeID: String]
    let ownName: String
    let isDegraded: Bool
    let hasQuorum: Bool?
    /// Whether this node of a multi-region cluster reaches the control partition.
    let reachesHomeRegion: Bool
    let upgrade: UpgradeStatus
    let silences: AlertSilences
    let time: WallTime
    let takenAt = MonotonicTime.now
    let level: FeatureLevel
    /// The number of users whose removal waits for a confirmation, or nil if it is unknown.
    let heldUserCount: Int?

    init(_ view: ClusterView, _ health: Health) throws {
        let cluster = try view.health()
        let topology = view.node.topology
        let quorum = view.node.lockQueue
        let working = quorum == nil ? nil : topology.region(of: view.node.number)
        nodes = cluster.nodes.map { member in
            var node = NodeFacts(name: member.name)
            node.isUp = member.isUp
            node.isInWorkingRegion = working != nil && topology.region(of: member.id) == working
            // A full disk has its own alert, and a node names its failed probes itself.
            let omitted: [Degradation?] = [.outOfSpace, .failingService, .failingDirectory]
            if !omitted.contains(member.degradation) { node.degradation = member.degradation?.text }
            node.isBelowReserve = member.isDiskLow
            node.disk = member.report.map { ($0.diskFreeBytes, $0.diskTotalBytes) }
            node.certificateExpiresAt = member.report?.certificateExpiresAt
            node.clockOffsetMilliseconds = member.clockOffsetMilliseconds
            node.auditDivergence = member.auditDivergence
            return (member.id, node)
        }
        names = Dictionary(cluster.nodes.map { ($0.id, $0.name) }) { first, _ in first }
        ownName = names[view.node.number] ?? ""
        isDegraded = cluster.nodes.contains { $0.isOwn && $0.degradation != nil }
        hasQuorum = health.lacksQuorum ? false : cluster.hasQuorum
        reachesHomeRegion = quorum == .control
        upgrade = view.upgradeStatus(of: cluster)
        // Unreadable silences must not suppress all alerts.
        silences = (try? view.node.storedView().reader(.control).alertSilences()) ?? AlertSilences()
        level = view.node.featureLevel
        heldUserCount = try? view.node.storedView().reader(.control).heldUserCount()
        time = view.node.agreedMilliseconds(at: .now)
    }
}

extension AlertService {
    /// Returns the conditions of all kinds that this node can check.
    func observe(_ cluster: ClusterSnapshot) -> AlertObservation {
        let firing = Set(engine.withLock { $0.ledger.firing }.map(\.key))
        let reports = local.withLock { $0 }
        let recent = reports.filter { Self.isRecent($0.value.time) }
        let lowBytes = UInt64(configuration.storage.reserveLowBytes)
        let nodes = cluster.nodes.map { id, known in
            var node = known
            node.exitReason = reports[id]?.alerts[.nodeDown]
            if node.isUp, let cause = recent[id]?.alerts[.nodeDegraded] {
                node.degradation = ([node.degradation, cause].compactMap { $0 }).joined(
                    separator: "; "
                )
            }
            if let (free, total) = node.disk {
                let reserve = DiskReserve.uploadReserve(lowBytes: lowBytes, totalBytes: total)
                node.refusesUploads = free < reserve
            }
            return node
        }
        var observation = AlertObservation(
            nodes: nodes,
            hasQuorum: cluster.hasQuorum,
            firing: firing,
            now: cluster.time
        )
        observation.add(AlertObservation(upgrade: cluster.upgrade))
        let members = cluster.names.sorted { $0.key < $1.key }
        observation.add(AlertObservation(local: members.map { ($0.value, recent[$0.key]?.alerts) }))
        for found in checked.withLock({ $0 }).values { observation.add(found) }
        // Only the notifying node needs the detections, because their alerts have no hold time.
        if engine.withLock({ $0.isNotifier }),
            let reading = started.withLock({ $0?.gateway.reading }),
            let open = try? reading.openDetections(at: cluster.time)
        {
            let detections = open.map { (id: "\($0.row.id)", kind: $0.row.kind.name) }
            observation.add(AlertObservation(detections: detections, firing: firing))
        }
        if let count = cluster.heldUserCount {
            observation.add(AlertObservation(from: .removals))
            if count > 0 {
                observation.add(.removalsHeld, "", "Users who still have access: \(count).")
            }
        }
        observation.restrict(to: cluster.level)
        return observation
    }
}
