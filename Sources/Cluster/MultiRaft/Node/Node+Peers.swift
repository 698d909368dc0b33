package import Partitions
package import Primitives
import Raft

/// Handles messages from other nodes and reports that a peer has exited.
extension Node {
    /// Reports that a peer's process has exited, according to the peer's machine. This node then
    /// need not wait for the support that it granted to expire, and does not report that another
    /// node can safely be stopped too.
    package func recordExit(of peer: NodeID) {
        liveness.inbox.put(.ended(peer))
        scheduler.inbox.put(.input(.ended(peer)))
    }

    /// Handles a message from another node.
    ///
    /// - Parameter arrival: If the message arrived alone, the calling thread may run a scheduler
    ///   iteration.
    package func receive(_ message: PeerMessage, arrival: PeerArrival = .batched) {
        if let input = SchedulerInput.peer(message) {
            if arrival == .alone, message.isAppendOrResponse {
                scheduler.submitInline(.input(input))
            } else {
                scheduler.inbox.put(.input(input), wakes: arrival != .beforeInput)
            }
        }
        switch message {
        case .support(let message): liveness.inbox.put(.message(message))
        case .latency(let report): liveness.inbox.put(.latency(report))
        // Key ring messages cause file I/O, which must not block the scheduler.
        case .keyRingSync, .keyDestruction: shared.receiveKeyRingMessage(message)
        case .spent(let spent): shared.record(spent)
        case .presence(let update): shared.record(update)
        case .snapshotTransfer(let message): transfers.inbox.put(.message(message))
        default: break
        }
    }
}

extension PeerMessage {
    fileprivate var isAppendOrResponse: Bool {
        guard case .raft(_, let message) = self else { return false }
        return message.kind == .append || message.kind == .appendResponse
    }
}
