import Glibc
import NIOCore
import NIOPosix
package import Partitions
package import Primitives
import Synchronization

/// What carries messages between this node and the others of its cluster: mutual TLS 1.3, a connection for
/// each lane and direction. Messages may be lost, as they always may (`Specs/Reference/Formats/PeerMessages.md`);
/// those of one lane come in order while a connection holds. Nobody who sends ever waits.
///
/// `start` once, then `stop`.
package final class PeerLinks: Sendable {
    /// Decides about a machine that wants to become a node. Called on an event loop, and answered from anywhere.
    package typealias Admit =
        @Sendable (
            JoinRequest, _ machine: PeerKey, _ reply: @escaping @Sendable (JoinReply) -> Void
        ) -> Void

    private struct State: Sendable {
        var links: [NodeID: [Link]] = [:]
        var peers: [NodeID: Peer] = [:]
        var context: LinkContext?
        var listener: (any Channel)?
    }

    private let node: NodeID
    private let cluster: ClusterID
    private let version: UInt16
    private let tls: PeerTLS
    private let settings: LinkSettings
    private let receive: @Sendable (PeerMessage, _ from: NodeID, _ isAlone: Bool) -> Void
    private let event: @Sendable (LinkEvent) -> Void
    private let admit: Admit
    private let roster = Roster()
    private let group: MultiThreadedEventLoopGroup
    private let state = Mutex(State())

    /// - Parameters:
    ///   - receive: called on event loops, in the order of each lane. While it is held up, that connection's
    ///     sender is, too. A message is alone if no other one came with it.
    ///   - event: called on event loops: must not block.
    package convenience init(
        of node: NodeID,
        in cluster: ClusterID,
        key: NodeKey,
        settings: LinkSettings = LinkSettings(),
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, _ isAlone: Bool) -> Void,
        admit: @escaping Admit = { $2(.turnedAway("This node does not accept join requests")) },
        event: @escaping @Sendable (LinkEvent) -> Void = { _ in }
    ) throws {
        try self.init(
            of: node,
            in: cluster,
            tls: PeerTLS(key, PeerCertificate.Validity()),
            settings: settings,
            receive: receive,
            admit: admit,
            event: event
        )
    }

    package init(
        of node: NodeID,
        in cluster: ClusterID,
        version: UInt16 = LinkProtocol.version,
        tls: PeerTLS,
        settings: LinkSettings,
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, _ isAlone: Bool) -> Void,
        admit: @escaping Admit = { $2(.turnedAway("This node does not accept join requests")) },
        event: @escaping @Sendable (LinkEvent) -> Void
    ) {
        self.node = node
        self.cluster = cluster
        self.version = version
        self.tls = tls
        self.settings = settings
        self.receive = receive
        self.event = event
        self.admit = admit
        // One for who is alive, one for all that is large.
        group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    }

    /// Listens, and calls the peers. Returns where it listens.
    ///
    /// - Parameter advertised: as others reach this node; what it listens on unless said otherwise.
    package func start(
        listeningOn address: PeerAddress,
        advertised: PeerAddress? = nil
    ) async throws -> PeerAddress {
        // Looking an address up refuses "::" where IPv6 is turned off; a socket takes it all the same.
        let literal = try? SocketAddress(ipAddress: address.host, port: Int(address.port))
        let binding =
            if let literal { bootstrap().bind(to: literal) } else {
                bootstrap().bind(host: address.host, port: Int(address.port))
            }
        let listener = try await binding.get()
        let port = listener.localAddress?.port.flatMap { UInt16(exactly: $0) } ?? address.port
        let bound = PeerAddress(host: address.host, port: port)
        let isAnywhere = ["0.0.0.0", "::"].contains(address.host)
        let peers = state.withLock { state in
            state.listener = listener
            state.context = context(advertised ?? (isAnywhere ? nil : bound))
            return Array(state.peers.values)
        }
        setPeers(peers)
        return bound
    }

    /// Ends all connections and threads, for good.
    package func stop() async {
        let (links, listener) = state.withLock { state in
            defer {
                state.links = [:]
                state.peers = [:]
                state.context = nil
                state.listener = nil
            }
            return (state.links.values.flatMap(\.self), state.listener)
        }
        for link in links { link.end() }
        roster.set([])
        if let listener {
            try? await listener.close()
            // A connection that was just accepted goes from one loop to the other, and back: both must still be there.
            for _ in 0..<2 {
                for loop in group.makeIterator() { try? await loop.submit {}.get() }
            }
        }
        try? await group.shutdownGracefully()
    }

    /// Says who the other nodes are. Whoever is none of them any more is cut off at once; so is one whose key
    /// changed, until it calls with the new one.
    package func setPeers(_ peers: [Peer]) {
        let ended = state.withLock { state in
            let old = state.peers
            state.peers = Dictionary(
                peers.filter { $0.node != node }.map { ($0.node, $0) }
            ) { $1 }
            // Before the links: they look themselves up in it.
            roster.set(Array(state.peers.values))
            var ended: [Link] = []
            for (node, links) in state.links {
                let (before, now) = (old[node], state.peers[node])
                if now == nil || before?.key != now?.key || before?.standing != now?.standing {
                    ended += links
                    state.links[node] = nil
                } else if before?.address != now?.address {
                    for link in links { link.hurry() }
                }
            }
            guard let context = state.context else { return ended }
            for peer in state.peers.values where state.links[peer.node] == nil {
                state.links[peer.node] = peer.lanes.map { lane in
                    Link(to: peer.node, lane, context, on: loop(of: lane))
                }
            }
            return ended
        }
        for link in ended { link.end() }
    }

    /// Takes what leaves for other nodes, from any thread. Never waits; what does not fit is dropped.
    package func send(_ parcels: [(to: NodeID, message: PeerMessage)]) {
        let all = state.withLock { $0.links }
        var woken: [Link] = []
        for (node, message) in parcels {
            guard let links = all[node] else { continue }
            // One who was removed has a single link, and hears nothing else.
            guard links.count > 1 || message.isFarewell else { continue }
            guard let link = links.first(where: { $0.lane == message.lane }) else { continue }
            if link.outbox.put(message) { woken.append(link) }
        }
        // Not before the last message is there: they leave together.
        for link in woken { link.wake() }
    }

    /// What went to each node, and what waits.
    package var counters: [NodeID: [PeerLane: OutboxCounters]] {
        state.withLock { $0.links }.mapValues { links in
            Dictionary(uniqueKeysWithValues: links.map { ($0.lane, $0.outbox.counters) })
        }
    }

    private func context(_ address: PeerAddress?) -> LinkContext {
        LinkContext(
            node: node,
            cluster: cluster,
            version: version,
            tls: tls,
            roster: roster,
            settings: settings,
            address: address,
            event: event,
            admit: admit
        )
    }

    private func loop(of lane: PeerLane) -> any EventLoop {
        let loops = Array(group.makeIterator())
        return loops[lane == .liveness ? 0 : 1]
    }

    private func bootstrap() -> ServerBootstrap {
        let context = context(nil)
        let receive = self.receive
        let greeted: @Sendable (NodeID) -> Void = { [weak self] node in
            // It is alive: whatever waits before it tries that node again need not.
            self?.state.withLock { $0.links[node] }?.forEach { $0.hurry() }
        }
        // What others say of entries is answered on the loop that sends the answer.
        return ServerBootstrap(group: group, childGroup: loop(of: .log))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // This end only listens: of a machine that vanished it learns by asking.
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE)), value: 10)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPINTVL)), value: 5)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPCNT)), value: 3)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let stranger = context.roster.letIn { channel.close(promise: nil) }
                    let handler = context.tls.acceptor()
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(handler)
                    try pipeline.addHandler(
                        AnsweringHandler(
                            context,
                            handler,
                            stranger: stranger,
                            receive: receive,
                            greeted: greeted
                        )
                    )
                }
            }
    }
}
