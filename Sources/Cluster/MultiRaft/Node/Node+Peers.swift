package import Partitions
package import Primitives
import Raft

extension Node {
    /// Another node's process has ended, as its machine says: nobody has to wait until what was promised to it
    /// is over, and nobody is told that another node may stop as well.
    package func noteEnd(of peer: NodeID) {
        liveness.inbox.put(.ended(peer))
        host.inbox.put(.input(.ended(peer)))
    }

    /// Takes what another node says.
    ///
    /// - Parameter isAlone: nothing else came with it, and this thread has the time for a turn.
    package func receive(_ message: PeerMessage, isAlone: Bool = false) {
        if let input = HostInput.peer(message) {
            if isAlone, message.isAboutEntries {
                host.bring(.input(input))
            } else {
                host.inbox.put(.input(input))
            }
        }
        switch message {
        case .support(let message): liveness.inbox.put(.message(message))
        // Rings are files: no turn waits for them.
        case .ring, .ringFarewell: shared.ringMailCame(message)
        case .spent(let spent): shared.note(spent)
        case .presence(let letter): shared.note(letter)
        default: break
        }
    }
}

extension PeerMessage {
    fileprivate var isAboutEntries: Bool {
        guard case .raft(_, let message) = self else { return false }
        return message.kind == .append || message.kind == .appendResponse
    }
}
