import Glibc
import NIOCore
import NIOPosix
package import Partitions
package import Primitives
import Synchronization

/// The transport between cluster nodes, which uses mutual TLS 1.3 and one connection for each lane
/// and direction.
///
/// Messages may be lost (`Specs/Formats/PeerMessages.md`). Messages on one lane arrive in
/// order while the connection lasts. Sending never blocks.
///
/// Call `start` once, and then `stop`.
package final class PeerLinks: Sendable {
    /// A callback that decides on a join request. It is called on an event loop and may reply from
    /// any thread.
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
    private let receive: @Sendable (PeerMessage, _ from: NodeID, PeerArrival) -> Void
    private let event: @Sendable (LinkEvent) -> Void
    private let admit: Admit
    private let registry = PeerRegistry()
    private let group: MultiThreadedEventLoopGroup
    private let state = Mutex(State())

    /// Creates the transport.
    ///
    /// - Parameter receive: Called on an event loop, in order for each lane. Blocking it applies
    ///   backpressure to the sender.
    /// - Parameter event: Called on an event loop. It must not block.
    package convenience init(
        of node: NodeID,
        in cluster: ClusterID,
        key: NodeKey,
        settings: LinkSettings = LinkSettings(),
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, PeerArrival) -> Void,
        admit: @escaping Admit = { $2(.rejected("This node does not accept join requests")) },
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
        receive: @escaping @Sendable (PeerMessage, _ from: NodeID, PeerArrival) -> Void,
        admit: @escaping Admit = { $2(.rejected("This node does not accept join requests")) },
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
        // One loop serves the liveness lane, and the other serves the lanes with large messages.
        group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    }

    /// Starts listening, dials the peers and returns the bound address.
    ///
    /// - Parameter advertised: The address at which peers reach this node. The default is the bound
    ///   address.
    package func start(
        listeningOn address: PeerAddress,
        advertised: PeerAddress? = nil
    ) async throws -> PeerAddress {
        // The resolver rejects "::" if IPv6 is disabled, but a socket can still bind to it.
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

    /// Permanently closes all connections and stops the threads.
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
        registry.set([])
        if let listener {
            try? await listener.close()
            // A newly accepted connection passes from one loop to the other and back, so both must
            // keep running until then.
            for _ in 0..<2 {
                for loop in group.makeIterator() { try? await loop.submit {}.get() }
            }
        }
        try? await group.shutdownGracefully()
    }

    /// Replaces the list of peers. A node that is no longer listed is disconnected immediately, as
    /// is a node whose key changed until it reconnects with the new key.
    package func setPeers(_ peers: [Peer]) {
        let ended = state.withLock { state in
            let old = state.peers
            state.peers = Dictionary(
                peers.filter { $0.node != node }.map { ($0.node, $0) }
            ) { $1 }
            // The registry is updated first, because the links look up their peers in it.
            registry.set(Array(state.peers.values))
            var ended: [Link] = []
            for (node, links) in state.links {
                let (before, now) = (old[node], state.peers[node])
                if now == nil || before?.key != now?.key || before?.membership != now?.membership {
                    ended += links
                    state.links[node] = nil
                } else if before?.address != now?.address {
                    for link in links { link.retryNow() }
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

    /// Queues messages for other nodes, from any thread. This never blocks, and drops messages that
    /// do not fit.
    package func send(_ messages: [(to: NodeID, message: PeerMessage)]) {
        let all = state.withLock { $0.links }
        var woken: [Link] = []
        for (node, message) in messages {
            guard let links = all[node] else { continue }
            // A removed node has a single link and receives only the request to destroy its keys.
            guard links.count > 1 || message.isKeyDestructionMessage else { continue }
            guard let link = links.first(where: { $0.lane == message.lane }) else { continue }
            if link.sendQueue.put(message) { woken.append(link) }
        }
        // The links are woken after all messages are queued, so that they are sent together.
        for link in woken { link.wake() }
    }

    /// The send queue statistics for each node and lane.
    package var counters: [NodeID: [PeerLane: SendQueueCounters]] {
        state.withLock { $0.links }.mapValues { links in
            Dictionary(uniqueKeysWithValues: links.map { ($0.lane, $0.sendQueue.counters) })
        }
    }

    private func context(_ address: PeerAddress?) -> LinkContext {
        LinkContext(
            node: node,
            cluster: cluster,
            version: version,
            tls: tls,
            registry: registry,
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
        let onHandshake: @Sendable (NodeID) -> Void = { [weak self] node in
            // The peer is evidently running, so outbound links to it can skip their backoff.
            self?.state.withLock { $0.links[node] }?.forEach { $0.retryNow() }
        }
        // Inbound connections use the log lane's loop, which also sends the responses to appends.
        return ServerBootstrap(group: group, childGroup: loop(of: .log))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // This side only receives, so it needs keep-alive probes to detect a dead peer.
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE)), value: 10)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPINTVL)), value: 5)
            .childChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPCNT)), value: 3)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let host = channel.remoteAddress?.ipAddress
                    let handshakeID = context.registry.addPendingHandshake(from: host) {
                        channel.close(promise: nil)
                    }
                    let handler = context.tls.acceptor()
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(handler)
                    try pipeline.addHandler(
                        InboundHandler(
                            context,
                            handler,
                            pendingHandshake: handshakeID,
                            receive: receive,
                            onHandshake: onHandshake
                        )
                    )
                }
            }
    }
}
