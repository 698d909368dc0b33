import ClusterReports
package import Configuration
import Dispatch
import Encryption
import Glibc
import Homeserver
package import KeyFiles
package import Logging
import MatrixModel
package import MultiRaft
package import NodeStorage
import Observability
package import Partitions
package import PeerLinks
import Platform
package import Primitives
import Projections
import Synchronization

/// The receiver of the join requests that arrive on the cluster port. It is called on an event loop.
package protocol JoinHandler: Sendable {
    /// Decides on a join request. It may reply from any thread.
    func admit(
        _ request: JoinRequest,
        _ machine: PeerKey,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    )
    /// Records that a join request was rejected.
    func recordRefusedJoin(from host: String, reason: String)
}

/// A node's connections to the other nodes of the cluster, and its list of those nodes.
///
/// A single-node server opens no cluster port and has no peers file until a second node is added.
package final class ClusterLinks: Sendable {
    struct State: Sendable {
        var file: PeersFile?
        var links: PeerLinks?
        var node: RocksNode?
        var joins: (any JoinHandler)?
        var connectionHandlers: [@Sendable (NodeID) -> Void] = []
        /// The node that was sent the confirmation that this node's keys are destroyed.
        var destructionAckRecipient: NodeID?
        /// The peers that have refused this node as fenced.
        var fenceReporters: Set<NodeID> = []
        /// Nodes that cannot be reached.
        var unreachable: [NodeID: Outage] = [:]
        /// The settings that each peer sent when it last connected.
        var settings: [NodeID: SharedSettings] = [:]
        /// Addresses that an administrator overrode. An override applies while the control
        /// partition still lists the old address, which is nil until a quorum has confirmed it.
        var moved: [NodeID: (from: PeerAddress?, to: PeerAddress)] = [:]
        var freshness = Freshness.unconfirmed
        /// The time at which a rejected connection was last logged. Logging is rate-limited because
        /// anyone can connect.
        var refusedAt = WallTime.zero
    }

    struct Outage {
        var since: WallTime
        /// Whether the outage has been logged.
        var isReported = false
    }

    /// A new address for a node. A nil name means this node.
    struct AddressChange {
        var name: String?
        var host: String
        var port: UInt16?
    }

    /// The time for which a peer must be unreachable before that is logged, so that restarts are
    /// not reported.
    private static let outageReportMilliseconds: UInt64 = 5_000
    private static let destructionAckMilliseconds: UInt64 = 30_000

    /// The port for peer connections, unless another process uses it.
    static let defaultPort = Configuration.Cluster.defaultPort

    package let survivors = QuorumLossRecoveryClient()
    let directory: String
    package let seal: DirectorySeal
    package var auditSpool: AuditSpool { AuditSpool(seal) }
    let serverName: String
    private let settings: SharedSettings
    /// The names of the settings that should be equal on all nodes, in alphabetical order.
    private let sharedNames: [ByteString]
    let clusterRing: KeyRingService<ClusterKeyRing>
    let key: NodeKey
    let logger: Logger
    let state: Mutex<State>
    /// The queue that serialises updates of the member list.
    let queue = DispatchQueue(label: "wbl-cluster")
    let publisher: NodeDescriptionPublisher
    private let handlers: PeerHandlers

    /// - Parameter services: The types of the messages that services exchange.
    package init(
        _ files: NodeFiles,
        _ configuration: Configuration,
        _ logger: Logger,
        services: [any PeerPayload.Type]
    ) throws {
        directory = files.directory
        seal = files.keyRings.seal
        serverName = configuration.server.name
        settings = SharedSettings(configuration)
        sharedNames = configuration.shared.keys.sorted().map { ByteString($0) }
        handlers = PeerHandlers(services)
        publisher = NodeDescriptionPublisher(configuration.cluster)
        clusterRing = files.clusterRing
        key = Self.key(of: files.nodeRing.ring)
        self.logger = logger
        state = Mutex(State(file: try PeersFile.read(files.keyRings.seal)))
        handle(SharedSettings.self) { [weak self] settings, sender in
            self?.state.withLock { $0.settings[sender] = settings.withoutFormerDefaults }
        }
    }

    /// Derives the node identity key, which never changes, even when the root key is rotated.
    static func key(of ring: KeyRing) -> NodeKey {
        NodeKey(Cipher.derive(from: ring.current(.node).secret, for: .peerKey))
    }

    /// Sets this node's ID, its peers and the conditions for new voters in `settings`.
    package func fill(_ settings: inout NodeSettings) {
        settings.scheduler.requiresFilesToVote = true
        guard let file = state.withLock({ $0.file }) else { return }
        settings.node = file.own
        settings.peers = file.others.map(\.peer.node)
    }

    /// Connects a node that has been created but not started, because it may first need data from
    /// its peers.
    package func connect(_ node: RocksNode, joins: any JoinHandler) throws {
        let file = state.withLock { state in
            state.node = node
            state.joins = joins
            return state.file
        }
        if let file { try listen(file) }
    }

    /// Registers the only handler for a service's messages of one type. Earlier messages are lost.
    ///
    /// The handler runs on the event loop that also receives Raft messages, so it must not block.
    package func handle<Payload: PeerPayload>(
        _ type: Payload.Type,
        _ handler: @escaping @Sendable (Payload, _ from: NodeID) -> Void
    ) {
        handlers.handle(type, handler)
    }

    /// Registers a handler that runs on an event loop whenever the requests lane to a peer connects.
    package func onConnection(_ handler: @escaping @Sendable (NodeID) -> Void) {
        state.withLock { $0.connectionHandlers.append(handler) }
    }

    package func stop() {
        queue.sync {
            state.withLock { $0.node = nil }
            disconnect()
        }
    }

    /// Whether the node may still be used. False after `stop`.
    var isRunning: Bool { state.withLock { $0.node != nil } }

    private func disconnect() {
        let links = state.withLock { state in
            defer { state.links = nil }
            return state.links
        }
        if let links { try? blocking { await links.stop() } }
    }

    /// The other members, according to the peers file.
    var members: [Peer] { state.withLock { $0.file?.others.map(\.peer) } ?? [] }

    /// Sends a service's message to one node.
    package func send(_ payload: some PeerPayload, to node: NodeID) {
        send([(node, .service(ServiceMessage(payload)))])
    }

    /// Sends a service's message to all other members.
    package func broadcast(_ payload: some PeerPayload) {
        let message = PeerMessage.service(ServiceMessage(payload))
        send(members.map { ($0.node, message) })
    }

    /// Sends messages to other nodes. Safe to call from any thread.
    ///
    /// A message that needs a higher feature level than the cluster's is dropped, because a node
    /// of the previous release could not decode it.
    package func send(_ messages: [(to: NodeID, message: PeerMessage)]) {
        let (current, level) = state.withLock { ($0.links, $0.node?.featureLevel ?? .lowest) }
        guard let links = current else { return }
        var messages = messages
        messages.removeAll { $0.message.requiredLevel > level }
        guard let last = messages.first(where: { $0.message.isKeyDestructionConfirmation }) else {
            return links.send(messages)
        }
        // Check that the confirmation was queued. Without a connection it is dropped, and the peer
        // requests it again.
        let before = links.counters[last.to]?[.requests]?.dropped
        links.send(messages)
        let isQueued = before != nil && before == links.counters[last.to]?[.requests]?.dropped
        if isQueued { state.withLock { $0.destructionAckRecipient = last.to } }
    }

    /// This node as its peers know it, or nil on a single-node server.
    package var own: NamedPeer? {
        state.withLock { state in
            state.file.flatMap { file in file.nodes.first { $0.peer.node == file.own } }
        }
    }

    // MARK: Statistics

    /// The other members in ID order, and whether each is reachable.
    package var reachable: [(node: NodeID, isUp: Bool)] {
        state.withLock { state in
            guard let file = state.file else { return [] }
            return file.others.map { ($0.peer.node, state.unreachable[$0.peer.node] == nil) }
        }
    }

    /// Returns descriptions of the settings in which other nodes differ from this node, and the
    /// names of nodes that have not sent their settings.
    package func compareSettings() -> (differences: [String], unreported: [String]) {
        state.withLock { state in
            var differences: [String] = []
            var unreported: [String] = []
            for node in state.file?.others ?? [] {
                guard let theirs = state.settings[node.peer.node] else {
                    unreported.append(node.name)
                    continue
                }
                for name in sharedNames {
                    let value = settings.value(of: name)
                    let other = theirs.value(of: name)
                    guard other != value else { continue }
                    differences.append(
                        "\(name) is \(value) on this node and \(other) on \(node.name)"
                    )
                }
            }
            return (differences, unreported)
        }
    }

    var counters: [NodeID: [PeerLane: SendQueueCounters]] {
        state.withLock { $0.links }?.counters ?? [:]
    }

    /// Waits until the confirmation that this node's keys are destroyed has been sent. Otherwise
    /// the peer would wait for it indefinitely.
    package func awaitDestructionAck() {
        let end = WallTime.now.adding(milliseconds: Self.destructionAckMilliseconds)
        while WallTime.now < end {
            let recipient = state.withLock { $0.destructionAckRecipient }
            if let recipient, counters[recipient]?[.requests]?.waitingBytes == 0 { return }
            // Poll, because there is no notification for connections here, and they are established
            // within a second.
            usleep(50_000)
        }
    }

    // MARK: Listening

    /// Starts listening for other nodes and returns the peer description to register in the control
    /// partition. Does nothing if the node already listens at that address.
    package func open(name: String, host: String, port: UInt16?) throws -> NamedPeer {
        try queue.sync { try reopen(name: name, host: host, port: port) }
    }

    private func reopen(name: String, host: String, port: UInt16?) throws -> NamedPeer {
        let known = state.withLock { $0.file }
        if let own, own.peer.address?.host == host, port == nil || port == known?.port {
            return own
        }
        // The node that bootstrapped the cluster or restored it from a snapshot.
        let number = known?.own ?? state.withLock { $0.node }?.number ?? NodeID(1)
        let address = PeerAddress(host: host, port: port ?? known?.port ?? Self.freePort())
        let peer = Peer(number, key.peerKey, at: address)
        let this = NamedPeer(name: own?.name ?? name, peer: peer)
        let others = known?.nodes.filter { $0.peer.node != number } ?? []
        let hasRemoteMembers = others.contains { other in
            guard other.peer.membership == .member, let address = other.peer.address else {
                return false
            }
            return !IPAddress.isLoopback(host: address.host)
        }
        guard !IPAddress.isLoopback(host: host) || !hasRemoteMembers else {
            throw StartFailure(
                .clusterAddress,
                "\(host) is a loopback address, which the nodes on other machines cannot "
                    + "reach. Specify an address that all nodes can reach."
            )
        }
        let file = PeersFile(
            own: number,
            port: address.port,
            nodes: (others + [this]).sorted { $0.peer.node < $1.peer.node }
        )
        disconnect()
        do {
            try listen(file)
            try file.write(seal)
        } catch {
            // The other nodes still have the previous address.
            disconnect()
            if let known { try listen(known) }
            throw error
        }
        state.withLock { $0.file = file }
        return this
    }

    private var joins: (any JoinHandler)? { state.withLock { $0.joins } }

    private func receive(_ message: PeerMessage, from sender: NodeID, arrival: PeerArrival) {
        switch message {
        case .raft: break
        case .service(let message): return handlers.dispatch(message.payload, from: sender)
        case .repairResponse(let copies): if survivors.receive(copies, from: sender) { return }
        default: break
        }
        state.withLock { $0.node }?.receive(message, arrival: arrival)
    }

    private func listen(_ file: PeersFile) throws {
        var linkSettings = LinkSettings()
        linkSettings.serviceMessages = handlers.types
        let links = try PeerLinks(
            of: file.own,
            in: ClusterID(bytes: clusterRing.ring.clusterID),
            key: key,
            settings: linkSettings,
            receive: { [weak self] in self?.receive($0, from: $1, arrival: $2) },
            admit: { [weak self] in self?.joins?.admit($0, $1, $2) },
            event: { [weak self] in self?.note($0) }
        )
        links.setPeers(file.nodes.map(\.peer))
        let advertised = file.nodes.first { $0.peer.node == file.own }?.peer.address
        // Peers must authenticate with a known key. Even so, a cluster on one machine listens only
        // on loopback.
        let host = Self.listeningHost(for: advertised?.host ?? "")
        let bound: PeerAddress
        do {
            bound = try blocking {
                try await links.start(
                    listeningOn: PeerAddress(host: host, port: file.port),
                    advertised: advertised
                )
            }
        } catch {
            throw StartFailure(
                .listen,
                "Cannot listen on cluster port \(file.port): \(error)"
            )
        }
        state.withLock { $0.links = links }
        // Peers that connected before `links` was stored have not received the settings.
        for other in file.others { send(settings, to: other.peer.node) }
        logger.log(
            .notice,
            "listening for peer connections",
            [.address: LogValue((advertised ?? bound).description)]
        )
    }

    /// Returns the address to bind for an advertised host.
    static func listeningHost(for advertised: String) -> String {
        guard IPAddress.isLoopback(host: advertised) else { return PortProbe.anyAddress }
        return advertised.contains(":") ? advertised : "127.0.0.1"
    }

    /// Returns the first free port, starting at the default port.
    static func freePort() -> UInt16 {
        (defaultPort..<defaultPort + 100).first {
            PortProbe.problem(with: PortProbe.anyAddress, port: Int($0)) == nil
        } ?? defaultPort
    }

    // MARK: Address changes

    /// Applies changed machine addresses. Other nodes learn this node's address from its handshake
    /// once it reaches one of them. Its row in the control partition is updated when there is a
    /// quorum.
    func move(_ changes: [AddressChange]) throws {
        try queue.sync {
            for item in changes { try move(item) }
        }
        membersMayHaveChanged()
    }

    private func move(_ item: AddressChange) throws {
        guard var file = state.withLock({ $0.file }), let own else {
            throw StartFailure(
                .clusterAddress,
                "This node is not part of a cluster, so it has no cluster address. To add "
                    + "a second node, run `warbler cluster add NAME`."
            )
        }
        let names = file.nodes.filter { $0.peer.membership == .member }.map {
            (id: $0.peer.node, name: $0.name)
        }
        let found = item.name.map { NodeName.find($0, among: names) } ?? file.own
        guard let id = found, let index = file.nodes.firstIndex(where: { $0.peer.node == id })
        else {
            throw StartFailure(
                .clusterAddress,
                "The cluster has no node named \(item.name ?? ""). Its nodes are: "
                    + names.map(\.name).joined(separator: ", ")
            )
        }
        guard id != file.own else {
            _ = try reopen(name: own.name, host: item.host, port: item.port)
            return
        }
        let port = item.port ?? file.nodes[index].peer.address?.port ?? Self.defaultPort
        let address = PeerAddress(host: item.host, port: port)
        file.nodes[index].peer.address = address
        try file.write(seal)
        state.withLock { [file] state in
            state.file = file
            state.moved[id] = (nil, address)
            if state.freshness == .confirmed { state.freshness = .unconfirmed }
        }
        state.withLock { $0.links }?.setPeers(file.nodes.map(\.peer))
    }

    // MARK: Connection events

    private func note(_ event: LinkEvent) {
        switch event {
        case .connected(let peer, .liveness):
            guard state.withLock({ $0.unreachable.removeValue(forKey: peer) })?.isReported == true
            else {
                return
            }
            logger.log(.notice, "peer reachable again", [.node: LogValue(peer)])
        case .failed(let peer, .liveness, let failure):
            if failure == .connectionRefused { state.withLock { $0.node }?.recordExit(of: peer) }
            if failure == .refused(.fenced) { recordFenceReport(from: peer) }
            guard shouldReportOutage(peer) else { return }
            logger.log(
                .warning,
                "peer unreachable",
                [.node: LogValue(peer), .reason: LogValue(failure.description)]
            )
        case .connected(let peer, .requests):
            send(settings, to: peer)
            for handler in state.withLock({ $0.connectionHandlers }) { handler(peer) }
        case .connected, .failed: break
        case .refused(let refusal, let caller):
            guard mayLogRejection() else { return }
            logger.log(
                .warning,
                "rejected peer connection",
                [.node: LogValue(caller), .reason: LogValue(refusal.inboundDescription)]
            )
        case .joinRefused(let host, let reason):
            joins?.recordRefusedJoin(from: host, reason: reason)
        case .dropped(let peer, let reason):
            guard mayLogRejection() else { return }
            logger.log(
                .warning,
                "dropped peer message",
                [.node: LogValue(peer), .reason: LogValue(reason)]
            )
        }
    }

    /// Returns true once per outage, when it has lasted long enough to be logged. Links retry
    /// continuously.
    private func shouldReportOutage(_ peer: NodeID) -> Bool {
        let now = WallTime.now
        return state.withLock { state in
            var outage = state.unreachable[peer] ?? Outage(since: now)
            defer { state.unreachable[peer] = outage }
            let due = outage.since.adding(milliseconds: Self.outageReportMilliseconds)
            guard !outage.isReported, now >= due else { return false }
            outage.isReported = true
            return true
        }
    }

    /// Returns true at most once per second, so that unauthenticated callers cannot flood the
    /// diagnostic log.
    func mayLogRejection() -> Bool {
        let now = WallTime.now
        return state.withLock { state in
            guard now >= state.refusedAt.adding(milliseconds: 1_000) || now < state.refusedAt else {
                return false
            }
            state.refusedAt = now
            return true
        }
    }
}
