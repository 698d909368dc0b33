import NIOCore
package import Primitives
import Synchronization

/// The identity, address and membership of another node.
package struct Peer: Hashable, Sendable {
    /// The state of a peer in the cluster.
    package enum MembershipState: UInt8, CaseIterable, Sendable {
        case member = 1
        /// A removed node, which may only receive the request to destroy its keys and confirm it.
        case removed = 0
        /// A node of a region that was recovered as lost. It may not connect, and keeps its keys.
        case fenced = 2
    }

    package var node: NodeID
    package var key: PeerKey
    /// The address, or nil if it is unknown until the node connects.
    package var address: PeerAddress?
    package var membership: MembershipState

    package init(
        _ node: NodeID,
        _ key: PeerKey,
        at address: PeerAddress?,
        _ membership: MembershipState = .member
    ) {
        self.node = node
        self.key = key
        self.address = address
        self.membership = membership
    }

    var lanes: [PeerLane] {
        switch membership {
        case .member: PeerLane.allCases
        case .removed: [.requests]
        case .fenced: []
        }
    }
}

/// A thread-safe registry of the authorised peers and their inbound connections.
final class PeerRegistry: Sendable {
    /// An authenticated inbound connection and the callback that closes it.
    struct InboundConnection: Sendable {
        let node: NodeID
        let lane: PeerLane
        let cut: @Sendable () -> Void
    }

    private struct State: Sendable {
        var peers: [NodeID: Peer] = [:]
        /// The addresses that peers advertised in their handshakes.
        var addresses: [NodeID: PeerAddress] = [:]
        var connections: [UInt64: InboundConnection] = [:]
        var nextConnectionID: UInt64 = 0
        var handshakes = HandshakeLimiter()
    }

    private let state = Mutex(State())

    func peer(_ node: NodeID) -> Peer? { state.withLock { $0.peers[node] } }

    /// Returns the address that a node advertised, or else its configured address.
    func address(of node: NodeID) -> PeerAddress? {
        state.withLock { $0.addresses[node] ?? $0.peers[node]?.address }
    }

    /// Returns the reason to reject a connection with this node ID, key and lane, or nil if it is
    /// allowed.
    func refusalReason(to node: NodeID, _ key: PeerKey?, _ lane: PeerLane) -> Refusal? {
        state.withLock { Self.refusalReason($0.peers[node], key, lane) }
    }

    private static func refusalReason(_ peer: Peer?, _ key: PeerKey?, _ lane: PeerLane) -> Refusal?
    {
        guard let peer else { return .unknownNode }
        guard peer.key == key else { return .wrongKey }
        guard peer.membership != .fenced else { return .fenced }
        return peer.lanes.contains(lane) ? nil : .removed
    }

    /// Replaces the peers, and closes the connections of those that are no longer listed or whose
    /// key or membership changed.
    func set(_ peers: [Peer]) {
        let cut = state.withLock { state in
            let old = state.peers
            state.peers = Dictionary(peers.map { ($0.node, $0) }) { $1 }
            let connected = Set(state.connections.values.map(\.node))
            for (node, peer) in state.peers where old[node]?.address != peer.address {
                // A changed address is newer than the advertised one, unless the peer is still
                // connected: a node that moves connects again.
                if !connected.contains(node) { state.addresses[node] = nil }
            }
            state.handshakes.peers = Set(
                peers.compactMap(\.address).map { HandshakeLimiter.Source(host: $0.host) }
            )
            state.addresses = state.addresses.filter { state.peers[$0.key] != nil }
            let gone = state.connections.filter { _, connection in
                let (before, now) = (old[connection.node], state.peers[connection.node])
                return before?.key != now?.key || before?.membership != now?.membership
            }
            for number in gone.keys { state.connections[number] = nil }
            return Array(gone.values)
        }
        for connection in cut { connection.cut() }
    }

    // MARK: Inbound connections

    /// Registers a new connection and returns its ID. Closes this or another pending connection if
    /// there are too many.
    func addPendingHandshake(from host: String?, _ cut: @escaping @Sendable () -> Void) -> UInt64 {
        let source = HandshakeLimiter.Source(host: host)
        let (number, excess) = state.withLock { state in
            state.nextConnectionID += 1
            let number = state.nextConnectionID
            return (number, state.handshakes.add(number, from: source, now: .now(), close: cut))
        }
        excess?()
        return number
    }

    /// Removes a pending handshake, or the join request that it has become.
    func removePendingHandshake(_ number: UInt64) {
        state.withLock { $0.handshakes.remove(number) }
    }

    /// Converts a pending handshake to a join request. Returns false if too many are in progress.
    func becomeCandidate(_ handshakeID: UInt64) -> Bool {
        state.withLock { $0.handshakes.becomeCandidate(handshakeID) }
    }

    /// Authorises and registers a connection after its handshake, replacing any older one for the
    /// same node and lane. The check and the registration are atomic, so a later `set` can close
    /// the connection.
    func enter(
        _ connection: InboundConnection,
        key: PeerKey?,
        at address: PeerAddress?
    ) -> Result<UInt64, RejectedConnection> {
        let (result, replaced) = state.withLock { state in
            if let refusal = Self.refusalReason(state.peers[connection.node], key, connection.lane)
            {
                return (
                    Result<UInt64, RejectedConnection>.failure(RejectedConnection(refusal)),
                    [InboundConnection]()
                )
            }
            if let address { state.addresses[connection.node] = address }
            let old = state.connections.filter {
                $1.node == connection.node && $1.lane == connection.lane
            }
            for number in old.keys { state.connections[number] = nil }
            state.nextConnectionID += 1
            state.connections[state.nextConnectionID] = connection
            return (.success(state.nextConnectionID), Array(old.values))
        }
        for connection in replaced { connection.cut() }
        return result
    }

    func leave(_ number: UInt64) { state.withLock { $0.connections[number] = nil } }
}

struct RejectedConnection: Error {
    let refusal: Refusal
    init(_ refusal: Refusal) { self.refusal = refusal }
}
