import MultiRaft
package import Observability
import Partitions
import PeerLinks
import Primitives

/// The metrics for each peer connection, as seen from this node, and for each partition.
package struct ClusterMetrics {
    let cluster: ClusterLinks
    let maintenance: NodeMaintenance

    package init(cluster: ClusterLinks, maintenance: NodeMaintenance) {
        self.cluster = cluster
        self.maintenance = maintenance
    }

    package func register(with metrics: Metrics) {
        metrics.family(.peerUp) { [cluster] in
            cluster.reachable.map { Metrics.Sample($0.isUp ? 1 : 0, "\($0.node)") }
        }
        metrics.family(.peerRoundTripSeconds) { [maintenance] in
            maintenance.nodes.compactMap { node in
                node.roundTripMilliseconds.map { Metrics.Sample(Double($0) / 1_000, "\(node.id)") }
            }
        }
        metrics.gauge(.auditDivergentNodes) { [cluster] in
            Double(cluster.auditMonitor.result.findings.count)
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
        metrics.gauge(.splitBrain) { [cluster] in cluster.splitBrain.alarm == nil ? 0 : 1 }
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

    private func family(
        _ name: MetricName,
        of metrics: Metrics,
        _ value: @escaping @Sendable (SendQueueCounters) -> Double
    ) {
        metrics.family(name) { [cluster] in
            cluster.counters.sorted { $0.key < $1.key }.flatMap { node, lanes in
                lanes.sorted { $0.key.rawValue < $1.key.rawValue }.map { lane, counters in
                    Metrics.Sample(value(counters), "\(node)", "\(lane)")
                }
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
