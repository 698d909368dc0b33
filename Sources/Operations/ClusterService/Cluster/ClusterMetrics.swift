import ClusterReports
import Homeserver
import MultiRaft
package import Observability
import Partitions
import PeerLinks
import Primitives

/// The metrics of the quorum, of each peer and of each partition, as seen from this node.
package struct ClusterMetrics: Sendable {
    private let view: ClusterView
    private let maintenance: NodeMaintenance
    private var cluster: ClusterLinks { view.links }

    package init(view: ClusterView, maintenance: NodeMaintenance) {
        self.view = view
        self.maintenance = maintenance
    }

    package func register(with metrics: Metrics) {
        registerQuorum(with: metrics)
        metrics.gauge(.featureLevel) { Double(view.node.featureLevel.raw) }
        metrics.family(.nodeDegraded) {
            let cause = view.degradation(of: view.node.number)
            return Degradation.allCases.map { Metrics.Sample($0 == cause ? 1 : 0, $0.name) }
        }
        metrics.family(.peerUp) {
            let reachable = cluster.reachable
            return peers.compactMap { id, name in
                reachable.first { $0.node == id }.map { Metrics.Sample($0.isUp ? 1 : 0, name) }
            }
        }
        metrics.family(.peerRoundTripSeconds) {
            samplesByPeer { $0.roundTripMilliseconds.map { Double($0) / 1_000 } }
        }
        metrics.family(.peerLagEntries) { samplesByPeer { $0.behind.map { Double($0) } } }
        metrics.gauge(.auditDivergentNodes) { [view] in
            Double(view.auditMonitor.result.findings.count)
        }
        metrics.counter(.snapshotsInstalled) { [maintenance] in
            Double(maintenance.transferStatistics.installed)
        }
        metrics.counter(.snapshotSentBytes) { [maintenance] in
            Double(maintenance.transferStatistics.bytesSent)
        }
        metrics.counter(.snapshotReceivedBytes) { [maintenance] in
            Double(maintenance.transferStatistics.bytesReceived)
        }
        metrics.gauge(.placementGoalMet) { [maintenance] in maintenance.isGoalMet ? 1 : 0 }
        metrics.gauge(.splitBrain) { [view] in view.splitBrain.alarm == nil ? 0 : 1 }
        family(.peerSentBytes, of: metrics) { (one: SendQueueCounters) in Double(one.sentBytes) }
        family(.peerSendQueueBytes, of: metrics) { (one: SendQueueCounters) in
            Double(one.waitingBytes)
        }
        family(.peerDroppedMessages, of: metrics) { (one: SendQueueCounters) in Double(one.dropped)
        }
        family(.partitionIsLeader, of: metrics) { (one: PartitionStatus) in one.isLeader ? 1 : 0 }
        family(.partitionSnapshot, of: metrics) { (one: PartitionStatus) in
            Double(one.snapshot.snapshotIndex.raw)
        }
        family(.partitionCompacted, of: metrics) { (one: PartitionStatus) in
            Double(one.snapshot.compactedIndex.raw)
        }
        metrics.counter(.raftSnapshots) { [maintenance] in
            Double(maintenance.partitions.reduce(0) { $0 + $1.snapshot.completedCount })
        }
        metrics.gauge(.raftSnapshotBytes) { [maintenance] in
            Double(maintenance.partitions.reduce(0) { $0 + $1.snapshot.byteCount })
        }
        metrics.gauge(.raftSnapshotProblems) { [maintenance] in
            Double(maintenance.partitions.count { $0.snapshot.problem != nil })
        }
        family(.partitionTerm, of: metrics) { (one: PartitionStatus) in Double(one.term.raw) }
        family(.partitionCommitted, of: metrics) { (one: PartitionStatus) in
            Double(one.committed.raw)
        }
        family(.partitionApplied, of: metrics) { (one: PartitionStatus) in Double(one.applied.raw)
        }
    }

    private func registerQuorum(with metrics: Metrics) {
        metrics.gauge(.clusterNodes) { Double(peers.count + 1) }
        metrics.family(.failuresTolerated) { quorumSample { view.failureTolerance($0) } }
        metrics.family(.partitionsWithoutQuorum) { quorumSample { $0.withoutQuorum.count } }
        metrics.counter(.leaderChanges) { Double(maintenance.leaderChanges) }
        metrics.gauge(.clockSkewSeconds) {
            Double(maintenance.cluster?.clockSkewMilliseconds ?? 0) / 1_000
        }
    }

    /// Returns one sample, which is 0 on a single node. Returns none while this node awaits
    /// replicas, because it does not know their voters.
    private func quorumSample(_ value: (ClusterStatus) -> Int) -> [Metrics.Sample] {
        guard let status = maintenance.cluster else { return [Metrics.Sample(0)] }
        return status.awaited == 0 ? [Metrics.Sample(Double(value(status)))] : []
    }

    /// The other members of the cluster. Removed nodes are omitted, because a new node may have the
    /// same name.
    private var peers: [(id: NodeID, name: String)] {
        guard let status = maintenance.cluster, let nodes = try? view.nodes(status) else {
            return []
        }
        return nodes.filter { $0.id != status.own && $0.row?.state.isRemoved != true }
            .map { ($0.id, $0.name) }
    }

    private func samplesByPeer(_ value: (ClusterStatus.Node) -> Double?) -> [Metrics.Sample] {
        let nodes = maintenance.cluster?.nodes ?? []
        return peers.compactMap { id, name in
            nodes.first { $0.id == id }.flatMap(value).map { Metrics.Sample($0, name) }
        }
    }

    private func family(
        _ name: MetricName,
        of metrics: Metrics,
        _ value: @escaping @Sendable (SendQueueCounters) -> Double
    ) {
        metrics.family(name) {
            let counters = cluster.counters
            return peers.flatMap { id, peer -> [Metrics.Sample] in
                let lanes = (counters[id] ?? [:]).sorted { $0.key.rawValue < $1.key.rawValue }
                return lanes.map { Metrics.Sample(value($0.value), peer, "\($0.key)") }
            }
        }
    }

    private func family(
        _ name: MetricName,
        of metrics: Metrics,
        _ value: @escaping @Sendable (PartitionStatus) -> Double
    ) {
        metrics.family(name) { [maintenance] in
            maintenance.partitions.map { Metrics.Sample(value($0), $0.partition.description) }
        }
    }
}
