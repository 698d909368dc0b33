import Dispatch
package import MessageLog
import Partitions
package import Primitives
import Synchronization

/// A client that fetches log entries from the surviving nodes during quorum loss recovery, one
/// range at a time.
package final class QuorumLossRecoveryClient: Sendable {
    struct NoResponse: Error, CustomStringConvertible {
        let node: NodeID
        var description: String {
            "Node \(node) is running but did not report its log entries. Try again, or "
                + "stop that node to recover without it."
        }
    }

    private struct PendingRequest {
        let node: NodeID
        let partition: PartitionID
        let first: LogIndex
        var response: RepairResponse?
    }

    private static let timeoutSeconds = 10

    private let pending = Mutex<PendingRequest?>(nil)
    private let responded = DispatchSemaphore(value: 0)

    /// Accepts a response and returns whether this object requested it. Replicas that repair
    /// corrupt entries receive the same kind of message.
    func receive(_ copies: RepairResponse, from node: NodeID) -> Bool {
        let isResponse = pending.withLock { pending in
            guard let request = pending, request.response == nil, request.node == node,
                request.partition == copies.partition,
                copies.first ?? request.first == request.first
            else { return false }
            pending?.response = copies
            return true
        }
        if isResponse { responded.signal() }
        return isResponse
    }

    /// Returns all entries of a partition that a node has after `last`, committed or not.
    ///
    /// - Parameter last: A committed entry, which is therefore the same on every node.
    /// - Parameter bytesMax: The size limit. Above it the result is nil, and the recovery should
    ///   run on that node instead. The same applies if a Raft snapshot has replaced the entries.
    package func entries(
        of partition: PartitionID,
        after last: (index: LogIndex, clock: HybridTimestamp),
        at node: NodeID,
        requester own: NodeID,
        by links: ClusterLinks,
        bytesMax: Int
    ) throws -> [LogEntry]? {
        var (found, last, bytes) = ([LogEntry](), last, 0)
        while true {
            pending.withLock {
                $0 = PendingRequest(node: node, partition: partition, first: last.index.next)
            }
            defer { pending.withLock { $0 = nil } }
            let wanted = RepairRequest(
                partition,
                from: own,
                first: last.index.next,
                last: RepairRequest.end
            )
            links.send([(node, .repairRequest(wanted))])
            guard responded.wait(timeout: .now() + .seconds(Self.timeoutSeconds)) == .success,
                let copies = pending.withLock({ $0?.response })
            else { throw NoResponse(node: node) }
            if copies.isTruncated, partition != .keys { return nil }
            let more = try copies.records(after: last.clock)
            guard let end = more.last else { return found }
            found += more
            last = (end.index, end.clock)
            bytes += more.reduce(0) { $0 + $1.byteSize }
            guard bytes <= bytesMax else { return nil }
        }
    }
}
