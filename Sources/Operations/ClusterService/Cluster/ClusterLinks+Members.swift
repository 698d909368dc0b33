import Dispatch
import Homeserver
import Logging
import MultiRaft
import NodeStorage
import Observability
import PeerLinks
import Primitives
import Projections
import Synchronization

/// Copies the member list from the control partition to the links and the peers file.
extension ClusterLinks {
    /// Whether a quorum has confirmed that the control partition's replica is current.
    ///
    /// Until then, the peers file may be newer: after a crash, the state store lacks what was not
    /// flushed, and the last entries are applied again only when there is a quorum. A joining node
    /// and `warbler cluster address` also write the file first.
    enum Freshness {
        case unconfirmed, pending, confirmed
    }

    private static let barrierPause = DispatchTimeInterval.milliseconds(200)

    /// Schedules an update of the member list from the control partition.
    package func membersMayHaveChanged() {
        queue.async { [self] in
            do { try syncMembers() } catch {
                logger.log(
                    .error,
                    "cannot save the cluster member list",
                    [.reason: LogValue("\(error)")]
                )
            }
        }
    }

    /// Records that this node is removed and is about to destroy its keys, so that the next start
    /// can explain why they are missing.
    package func noteRemoval() throws {
        try queue.sync {
            guard var file = state.withLock({ $0.file }) else { return }
            for item in file.nodes.indices where file.nodes[item].peer.node == file.own {
                file.nodes[item].peer.membership = .removed
            }
            try file.write(seal)
            state.withLock { [file] in $0.file = file }
        }
    }

    private func syncMembers() throws {
        let (node, file, freshness) = state.withLock { ($0.node, $0.file, $0.freshness) }
        guard let node, var file, !file.isRemoved else { return }
        if freshness == .unconfirmed { confirmFreshness() }
        var nodes = try Self.registeredPeers(of: node)
        if freshness != .confirmed { nodes = file.nodes(withRemovalsFrom: nodes) }
        guard let own = nodes.firstIndex(where: { $0.peer.node == file.own }) else { return }
        if nodes[own].peer.membership == .fenced { exitAsFenced() }
        if freshness == .confirmed {
            let listed = nodes[own].peer.address
            let here = self.own?.peer.address ?? listed
            nodes[own].peer.address = here
            publisher.publish(here == listed ? nil : here, of: file.own, node, for: self)
            for item in nodes.indices { applyOverride(to: &nodes[item].peer) }
        }
        guard nodes != file.nodes else { return }
        // Update the links before the file, so that a removed node is disconnected even if the disk
        // is full.
        state.withLock { $0.links }?.setPeers(nodes.map(\.peer))
        file.nodes = nodes
        try file.write(seal)
        state.withLock { $0.file = file }
    }

    /// Repeats a read barrier until it succeeds, and then updates the member list.
    private func confirmFreshness() {
        state.withLock { $0.freshness = .pending }
        state.withLock { $0.node }?.readBarrier([.control]) { [self] error in
            guard error == nil else {
                return queue.asyncAfter(deadline: .now() + Self.barrierPause) { [self] in
                    confirmFreshness()
                }
            }
            queue.async { [self] in state.withLock { $0.freshness = .confirmed } }
            membersMayHaveChanged()
        }
    }

    private func applyOverride(to peer: inout Peer) {
        state.withLock { state in
            guard let moved = state.moved[peer.node] else { return }
            guard moved.from == nil || moved.from == peer.address else {
                return state.moved[peer.node] = nil
            }
            state.moved[peer.node] = (peer.address, moved.to)
            peer.address = moved.to
        }
    }

    /// Returns all nodes that have a key in the control partition, in ID order.
    static func registeredPeers(of node: RocksNode) throws -> [NamedPeer] {
        let control = node.view().reader(.control)
        let fenced = try control.regionRecovery()?.fenced ?? []
        return try control.nodes().compactMap { id, row in
            guard row.state != .erased else { return nil }
            let state: Peer.MembershipState =
                fenced.contains(id) ? .fenced : row.state.isRemoved ? .removed : .member
            return NamedPeer(id, row.description, state)
        }
    }
}

extension NamedPeer {
    /// Returns nil if the node has no key.
    init?(_ id: NodeID, _ description: NodeDescription, _ state: Peer.MembershipState) {
        guard let key = PeerKey(description.key) else { return nil }
        self.init(
            name: description.name,
            peer: Peer(id, key, at: PeerAddress(description.address), state)
        )
    }
}
