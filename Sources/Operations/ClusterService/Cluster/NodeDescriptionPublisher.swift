import Configuration
import Dispatch
import Homeserver
import MultiRaft
import NodeStorage
import Partitions
import PeerLinks
import Primitives
import Synchronization

/// A task that stores this node's address, region and zone in the control partition. It retries
/// indefinitely, because there may be no quorum without this node.
final class NodeDescriptionPublisher: Sendable {
    private let region: String
    private let zone: String
    private let isPublishing = Mutex(false)

    init(_ cluster: Configuration.Cluster) {
        region = cluster.region ?? ""
        zone = cluster.zone ?? ""
    }

    /// Publishes the values in which the node's row differs, without waiting for the result. Does
    /// nothing while earlier values are being published; `links` checks the row again afterwards.
    ///
    /// - Parameter address: The node's address, or nil if the row's address is correct.
    func publish(
        _ address: PeerAddress?,
        of own: NodeID,
        _ node: RocksNode,
        for links: ClusterLinks
    ) {
        guard let row = try? node.view().reader(.control).node(own), !row.state.isRemoved else {
            return
        }
        var changes: [ChangeNode.Change] = []
        if let address {
            var description = row.description
            description.address = address.description
            // The `join` change cancels a drain, so the drain must be repeated.
            changes = [.join(description)] + (row.state == .draining ? [.drain] : [])
        }
        if row.description.region != region || row.description.zone != zone {
            changes.append(.label(region: region, zone: zone))
        }
        guard !changes.isEmpty else { return }
        let isBusy = isPublishing.withLock { isPublishing in
            defer { isPublishing = true }
            return isPublishing
        }
        guard !isBusy else { return }
        submit(changes[...], of: own, node, for: links)
    }

    private func submit(
        _ changes: ArraySlice<ChangeNode.Change>,
        of own: NodeID,
        _ node: RocksNode,
        for links: ClusterLinks
    ) {
        guard let change = changes.first else {
            // The local state store may apply the change slightly later.
            return DispatchQueue.global().asyncAfter(deadline: .now() + 1) { [self] in
                isPublishing.withLock { $0 = false }
                links.membersMayHaveChanged()
            }
        }
        let command = Command(
            id: node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: .changeNode(ChangeNode(own, change))
        )
        node.submit(command, to: .control) { [self] outcome in
            switch outcome {
            case .completed: return submit(changes.dropFirst(), of: own, node, for: links)
            case .rejected: return isPublishing.withLock { $0 = false }
            case .unavailable, .outcomeUnknown: break
            }
            DispatchQueue.global().asyncAfter(deadline: .now() + 1) { [self] in
                if links.isRunning { submit(changes, of: own, node, for: links) }
            }
        }
    }
}
