import MultiRaft
package import Observability
import Partitions
import PeerLinks
import Primitives

/// Figures of each pair of nodes, from this one's side, and of each partition.
package struct ClusterMetrics {
    let cluster: ClusterLinks
    let upkeep: Upkeep

    package init(cluster: ClusterLinks, upkeep: Upkeep) {
        self.cluster = cluster
        self.upkeep = upkeep
    }

    package func register(with metrics: Metrics) {
        metrics.family(.peerUp) { [cluster] in
            cluster.reachable.map { Metrics.Sample($0.isUp ? 1 : 0, "\($0.node)") }
        }
        metrics.gauge(.auditDivergentNodes) { [cluster] in
            Double(cluster.record.verdict.findings.count)
        }
        family(.peerSentBytes, of: metrics) { (one: OutboxCounters) in Double(one.sentBytes) }
        family(.peerSendQueueBytes, of: metrics) { (one: OutboxCounters) in Double(one.waitingBytes)
        }
        family(.peerDroppedMessages, of: metrics) { (one: OutboxCounters) in Double(one.dropped) }
        family(.partitionIsLeader, of: metrics) { (one: PartitionPicture) in one.isLeader ? 1 : 0 }
        family(.partitionTerm, of: metrics) { (one: PartitionPicture) in Double(one.term.raw) }
        family(.partitionCommitted, of: metrics) { (one: PartitionPicture) in
            Double(one.committed.raw)
        }
        family(.partitionApplied, of: metrics) { (one: PartitionPicture) in Double(one.applied.raw)
        }
    }

    private func family(
        _ name: MetricName,
        of metrics: Metrics,
        _ value: @escaping @Sendable (OutboxCounters) -> Double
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
        _ value: @escaping @Sendable (PartitionPicture) -> Double
    ) {
        metrics.family(name) { [upkeep] in
            upkeep.partitions.map { Metrics.Sample(value($0), $0.partition.description) }
        }
    }
}
