package import Partitions
import Primitives

/// Partitions that are out of service on this node while it goes on with the others
/// (`PartitionFault`).
extension Node {
    /// What is damaged, by partition.
    package var faults: [PartitionFault] {
        shared.faults.values.sorted { $0.partition < $1.partition }
    }

    func isServed(_ partition: PartitionID) -> Bool { shared.faults[partition] == nil }

    /// Leaves partitions alone whose logs are not what was promised. Throws where one of them is
    /// needed for anything at all, and nobody brings it.
    func goOnWithout(
        _ lost: [LogFinding],
        beside served: Int,
        awaiting awaited: AwaitedReplicas
    )
        throws
    {
        let lost = awaited.replicas.isEmpty ? lost : awaited.bearable(lost, beside: served)
        guard !lost.contains(where: { PartitionFault.isVital($0.partition) }) else {
            throw NodeError.logsLost(lost)
        }
        for finding in lost {
            let isShared = awaited.replicas.contains { $0.partition == finding.partition }
            try serving(finding.partition, isShared: isShared) {
                throw NodeError.logsLost([finding])
            }
        }
    }

    /// Does something for one partition. If that fails for its own reasons, it goes out of service.
    func serving(_ partition: PartitionID, isShared: Bool = false, _ body: () throws -> Void) throws
    {
        do { try body() } catch {
            guard let fault = PartitionFault(error, in: partition, isShared: isShared) else {
                throw error
            }
            shared.note([fault])
            host.inbox.put(.control { $0.refuse(fault) })
        }
    }
}
