import Dispatch
import Homeserver
import MultiRaft
import Partitions
import PeerLinks
import Primitives
import Synchronization

/// Has the control plane know where this node is, however long that takes: without it, there may be no quorum.
final class OwnRow: Sendable {
    private let isTelling = Mutex(false)

    /// Does nothing while the last address is still being told: `links` look at the row again after that.
    func tell(
        _ address: PeerAddress,
        of own: NodeID,
        _ node: RocksNode,
        for links: ClusterLinks
    ) {
        guard let row = try? node.view().reader(.control).node(own) else { return }
        let isBusy = isTelling.withLock { isTelling in
            defer { isTelling = true }
            return isTelling
        }
        guard !isBusy else { return }
        var description = row.description
        description.address = address.description
        // Saying where it is takes a drain back.
        let changes: [ChangeNode.Change] =
            [.join(description)] + (row.standing == .draining ? [.drain] : [])
        submit(changes[...], of: own, node, for: links)
    }

    private func submit(
        _ changes: ArraySlice<ChangeNode.Change>,
        of own: NodeID,
        _ node: RocksNode,
        for links: ClusterLinks
    ) {
        guard let change = changes.first else {
            // The rows here may say so a moment later.
            return DispatchQueue.global().asyncAfter(deadline: .now() + 1) { [self] in
                isTelling.withLock { $0 = false }
                links.rosterMayHaveChanged()
            }
        }
        let command = Command(
            id: node.mintCommandID(),
            answerLifetime: Command.mintedLifetime,
            action: .changeNode(ChangeNode(own, change))
        )
        node.submit(command, to: .control) { [self] outcome in
            switch outcome {
            case .answered: return submit(changes.dropFirst(), of: own, node, for: links)
            case .rejected: return isTelling.withLock { $0 = false }
            case .unavailable, .outcomeUnknown: break
            }
            DispatchQueue.global().asyncAfter(deadline: .now() + 1) { [self] in
                if links.isRunning { submit(changes, of: own, node, for: links) }
            }
        }
    }
}
