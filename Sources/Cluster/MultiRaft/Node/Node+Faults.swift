package import Partitions
package import Primitives

/// Fault isolation: a partition can be out of service on this node while the node serves the
/// others. See `PartitionFault`.
extension Node {
    /// The current faults, sorted by partition.
    package var faults: [PartitionFault] {
        shared.faults.values.sorted { $0.partition < $1.partition }
    }

    /// Records when a node's process started. A restart ends that node's stop lease, for which the
    /// repair of a diverged replica waits.
    package func recordStart(of node: NodeID, at time: WallTime) {
        scheduler.inbox.put(.control { $0.recordStart(of: node, at: time) })
    }

    func isServed(_ partition: PartitionID) -> Bool { shared.faults[partition] == nil }

    /// Takes partitions out of service whose logs have lost acknowledged writes.
    ///
    /// - Throws: `NodeError.logsLost` if the node cannot run without one of them and no other node
    ///   can restore it.
    func takeOutOfService(
        _ lost: [LogFinding],
        servedCount served: Int,
        awaiting awaited: AwaitedReplicas
    )
        throws
    {
        let lost = awaited.replicas.isEmpty ? lost : awaited.tolerable(lost, servedCount: served)
        guard !lost.contains(where: { PartitionFault.isVital($0.partition) }) else {
            throw NodeError.logsLost(lost)
        }
        for finding in lost {
            let isShared = awaited.replicas.contains { $0.partition == finding.partition }
            try isolatingFaults(finding.partition, isShared: isShared) {
                throw NodeError.logsLost([finding])
            }
        }
    }

    /// Runs `body` for one partition. If the error is specific to that partition, the partition is
    /// taken out of service; any other error is rethrown.
    func isolatingFaults(
        _ partition: PartitionID,
        isShared: Bool = false,
        _ body: () throws -> Void
    ) throws {
        do { try body() } catch {
            guard let fault = PartitionFault(error, in: partition, isShared: isShared) else {
                throw error
            }
            shared.record([fault])
            scheduler.inbox.put(.control { $0.refuse(fault) })
        }
    }
}
