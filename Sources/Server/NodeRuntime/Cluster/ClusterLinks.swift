package import Configuration
import Dispatch
import Encryption
package import GatewayCore
import Glibc
import Homeserver
import Keyspace
package import Logging
import MatrixModel
package import Media
package import MultiRaft
import Observability
package import Partitions
package import PeerLinks
package import Primitives
import Synchronization
import Platform

/// A node's side of the cluster: the connections to the others, and who they are. Nothing listens, and no
/// file is there, before somebody wants a second node.
package final class ClusterLinks: Sendable {
    private struct State: Sendable {
        var file: PeersFile?
        var links: PeerLinks?
        var node: RocksNode?
        var blobs: BlobExchange?
        var census: FileCensus?
        /// Who hears how the backups go on.
        var backups: (@Sendable (BackupTroubles, _ from: NodeID) -> Void)?
        /// Who hears that this node's keys are destroyed.
        var lastWordTo: NodeID?
        /// Nodes that cannot be reached.
        var silent: [NodeID: Silence] = [:]
        /// What the others' settings say, as they told this node when it last reached them.
        var settings: [NodeID: SharedSettings] = [:]
        /// Nodes that somebody found elsewhere than the control plane's rows say, for as long as those say so.
        var moved: [NodeID: (from: PeerAddress?, to: PeerAddress)] = [:]
        /// When a refused caller was last named: anybody can call.
        var refusedAt = WallTime.zero
    }

    private struct Silence {
        var since: WallTime
        /// Somebody was told.
        var isKnown = false
    }

    /// Where a node is now. Without a name, this one.
    struct Place {
        var name: String?
        var host: String
        var port: UInt16?
    }

    /// A node that starts again is no news.
    private static let silenceMilliseconds: UInt64 = 5_000
    private static let lastWordMilliseconds: UInt64 = 30_000

    /// A port of its own for the nodes among themselves, unless another process has it.
    static let usualPort: UInt16 = 8_449

    package let survivors = Survivors()
    package let record = RecordWatch()
    private let directory: String
    private let serverName: String
    private let settings: SharedSettings
    private let clusterRing: RingKeeper<ClusterRing>
    private let key: NodeKey
    private let logger: Logger
    private let state: Mutex<State>
    /// What rows say of the nodes is taken over one after another.
    private let queue = DispatchQueue(label: "wbl-cluster")
    private let ownRow = OwnRow()
    /// Writes who joins into the record, once the node serves.
    package let recorder = Shared<Gateway?>(nil)

    package init(_ files: NodeFiles, _ configuration: Configuration, _ logger: Logger) throws {
        directory = files.directory
        serverName = configuration.server.name
        settings = SharedSettings(configuration)
        clusterRing = files.clusterRing
        key = Self.key(of: files.nodeRing.ring)
        self.logger = logger
        state = Mutex(State(file: try PeersFile.read(in: files.directory)))
    }

    /// The same for as long as the node exists: no change of the root key touches it.
    static func key(of ring: KeyRing) -> NodeKey {
        NodeKey(Cipher.derive(from: ring.current(.node).secret, for: .peerKey))
    }

    /// What the node's settings say of the others.
    package func fill(_ settings: inout NodeSettings) {
        guard let file = state.withLock({ $0.file }) else { return }
        settings.node = file.own
        settings.peers = file.others.map(\.peer.node)
    }

    /// Connects a node that was made and has not started: others may have to hand over what it needs first.
    package func connect(_ node: RocksNode) throws {
        let file = state.withLock { state in
            state.node = node
            return state.file
        }
        if let file { try listen(file) }
    }

    /// Has the other nodes' word about uploaded files taken by these. What they say before is lost, and said again.
    package func use(_ blobs: BlobExchange, _ census: FileCensus) {
        state.withLock { state in
            state.blobs = blobs
            state.census = census
        }
    }

    /// Has somebody hear how the backups go on, as the node says that ships them.
    package func hearBackups(_ body: @escaping @Sendable (BackupTroubles, _ from: NodeID) -> Void) {
        state.withLock { $0.backups = body }
    }

    /// Nil while this node is still starting.
    var census: FileCensus? { state.withLock { $0.census } }

    package func stop() {
        queue.sync {
            state.withLock { $0.node = nil }
            hangUp()
        }
    }

    /// False once the node must not be asked any more.
    var isRunning: Bool { state.withLock { $0.node != nil } }

    private func hangUp() {
        let links = state.withLock { state in
            defer { state.links = nil }
            return state.links
        }
        if let links { try? blocking { await links.stop() } }
    }

    /// Takes what leaves for other nodes, from any thread.
    package func send(_ letters: [(to: NodeID, message: PeerMessage)]) {
        guard let links = state.withLock({ $0.links }) else { return }
        guard let last = letters.first(where: { $0.message.isLastWord }) else {
            return links.send(letters)
        }
        // Whether it waits to leave: without a connection it is lost, and asked for once more.
        let before = links.counters[last.to]?[.requests]?.dropped
        links.send(letters)
        let isKept = before != nil && before == links.counters[last.to]?[.requests]?.dropped
        if isKept { state.withLock { $0.lastWordTo = last.to } }
    }

    /// This node as the others know it; nil while it is by itself.
    package var own: NamedPeer? {
        state.withLock { state in
            state.file.flatMap { file in file.nodes.first { $0.peer.node == file.own } }
        }
    }

    // MARK: Figures

    /// The other nodes that belong, in order, and whether they can be reached.
    package var reachable: [(node: NodeID, isUp: Bool)] {
        state.withLock { state in
            guard let file = state.file else { return [] }
            return file.others.map { ($0.peer.node, state.silent[$0.peer.node] == nil) }
        }
    }

    /// Settings in which another node differs from this one, in words; and nodes that did not say.
    func compareSettings() -> (differences: [String], unheard: [String]) {
        state.withLock { state in
            var differences: [String] = []
            var unheard: [String] = []
            for node in state.file?.others ?? [] {
                guard let theirs = state.settings[node.peer.node]?.values else {
                    unheard.append(node.name)
                    continue
                }
                for (name, value) in settings.values.sorted(by: { $0.key < $1.key }) {
                    let other = theirs[name] ?? "not set"
                    guard other != value else { continue }
                    differences.append(
                        "\(name) is \(value) on this node and \(other) on \(node.name)"
                    )
                }
            }
            return (differences, unheard)
        }
    }

    var counters: [NodeID: [PeerLane: OutboxCounters]] {
        state.withLock { $0.links }?.counters ?? [:]
    }

    /// Waits until another node was told that this one's keys are destroyed: it would wait for that for ever.
    package func awaitLastWord() {
        let end = WallTime.now.adding(milliseconds: Self.lastWordMilliseconds)
        while WallTime.now < end {
            let hearer = state.withLock { $0.lastWordTo }
            if let hearer, counters[hearer]?[.requests]?.waitingBytes == 0 { return }
            // Connections ring nobody here, and come within a second.
            usleep(50_000)
        }
    }

    // MARK: Listening

    /// Begins to listen for other nodes, and has the control plane know where; does nothing where it does
    /// already, unless another host is given.
    package func open(name: String, host: String, port: UInt16?) throws -> NamedPeer {
        try queue.sync { try reopen(name: name, host: host, port: port) }
    }

    private func reopen(name: String, host: String, port: UInt16?) throws -> NamedPeer {
        let known = state.withLock { $0.file }
        if let own, own.peer.address?.host == host, port == nil || port == known?.port {
            return own
        }
        // Who founded the cluster, or went on with it from a snapshot.
        let number = known?.own ?? state.withLock { $0.node }?.number ?? NodeID(1)
        let address = PeerAddress(host: host, port: port ?? known?.port ?? Self.freePort())
        let peer = Peer(number, key.peerKey, at: address)
        let this = NamedPeer(name: own?.name ?? name, peer: peer)
        let others = known?.nodes.filter { $0.peer.node != number } ?? []
        let isApart = others.contains { other in
            guard other.peer.standing == .member, let address = other.peer.address else {
                return false
            }
            return !IPAddress.isLoopback(host: address.host)
        }
        guard !IPAddress.isLoopback(host: host) || !isApart else {
            throw StartFailure(
                "E-CLUSTER-ADDRESS",
                "\(host) is a loopback address, which the nodes on other machines cannot "
                    + "reach. Specify an address that all nodes can reach.",
                exitStatus: 64
            )
        }
        let file = PeersFile(
            own: number,
            port: address.port,
            nodes: (others + [this]).sorted { $0.peer.node < $1.peer.node }
        )
        hangUp()
        do {
            try listen(file)
            try file.write(in: directory)
        } catch {
            // The others still know it as it was.
            hangUp()
            if let known { try listen(known) }
            throw error
        }
        state.withLock { $0.file = file }
        return this
    }

    private func listen(_ file: PeersFile) throws {
        let links = try PeerLinks(
            of: file.own,
            in: ClusterID(bytes: clusterRing.ring.clusterID),
            key: key,
            receive: { [weak self] message, sender, isAlone in
                if case .settings(let settings) = message {
                    self?.state.withLock { $0.settings[sender] = settings }
                } else if case .recordCopies(let copies) = message,
                    self?.survivors.take(copies, from: sender) == true
                {
                    return
                } else if case .blob(let message) = message {
                    self?.state.withLock { $0.blobs }?.take(message, from: sender)
                } else if case .filesHeld(let message) = message {
                    self?.census?.take(message, from: sender)
                } else if case .recordHeld(let word) = message {
                    self?.record.hear(word, from: sender)
                } else if case .backupTroubles(let message) = message {
                    self?.state.withLock { $0.backups }?(message, sender)
                } else {
                    self?.state.withLock { $0.node }?.receive(message, isAlone: isAlone)
                }
            },
            admit: { [weak self] in self?.admit($0, $1, $2) },
            event: { [weak self] in self?.note($0) }
        )
        links.setPeers(file.nodes.map(\.peer))
        let advertised = file.nodes.first { $0.peer.node == file.own }?.peer.address
        // Whoever calls has to prove a key that is known. Still, nodes that are all on this machine have no
        // business with others.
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
                "E-LISTEN",
                "Cannot listen on cluster port \(file.port): \(error)",
                exitStatus: 78
            )
        }
        state.withLock { $0.links = links }
        // Whoever connected before that was told nothing.
        send(file.others.map { ($0.peer.node, .settings(settings)) })
        logger.record(
            .notice,
            "listening for peer connections",
            [.address: LogValue((advertised ?? bound).description)]
        )
    }

    /// Where to listen for those who call a host's address.
    static func listeningHost(for advertised: String) -> String {
        guard IPAddress.isLoopback(host: advertised) else { return PortProbe.anyAddress }
        return advertised.contains(":") ? advertised : "127.0.0.1"
    }

    /// The first from the usual one on that nobody listens on.
    static func freePort() -> UInt16 {
        (usualPort..<usualPort + 100).first { PortProbe.isFree($0) } ?? usualPort
    }

    // MARK: Who the nodes are

    /// The control plane's rows may say something new.
    package func rosterMayHaveChanged() {
        queue.async { [self] in
            do { try takeRoster() } catch {
                logger.record(
                    .error,
                    "cannot save the cluster member list",
                    [.reason: LogValue("\(error)")]
                )
            }
        }
    }

    /// This node is about to destroy its keys. The next start says why there are none.
    package func noteRemoval() throws {
        try queue.sync {
            guard var file = state.withLock({ $0.file }) else { return }
            for place in file.nodes.indices where file.nodes[place].peer.node == file.own {
                file.nodes[place].peer.standing = .removed
            }
            try file.write(in: directory)
            state.withLock { [file] in $0.file = file }
        }
    }

    private func takeRoster() throws {
        let (node, file) = state.withLock { ($0.node, $0.file) }
        guard let node, var file, !file.isRemoved else { return }
        var nodes = try Self.roster(of: node)
        // Rows of a newcomer that has not caught up know less than the file.
        guard let own = nodes.firstIndex(where: { $0.peer.node == file.own }) else { return }
        if let here = self.own?.peer.address, here != nodes[own].peer.address {
            nodes[own].peer.address = here
            ownRow.tell(here, of: file.own, node, for: self)
        }
        for place in nodes.indices {
            let moved = state.withLock { $0.moved[nodes[place].peer.node] }
            guard let moved, moved.from == nodes[place].peer.address else { continue }
            nodes[place].peer.address = moved.to
        }
        guard nodes != file.nodes else { return }
        // Before the file: whoever was removed is cut off also where the disk is full.
        state.withLock { $0.links }?.setPeers(nodes.map(\.peer))
        file.nodes = nodes
        try file.write(in: directory)
        state.withLock { $0.file = file }
    }

    // MARK: Other addresses than before

    /// Machines have other addresses now. The others of a cluster find this node by its greeting, once it reaches
    /// one of them; its row follows when there is a quorum.
    func move(_ places: [Place]) throws {
        try queue.sync {
            for place in places { try move(place) }
        }
        rosterMayHaveChanged()
    }

    private func move(_ place: Place) throws {
        guard var file = state.withLock({ $0.file }), let own else {
            throw StartFailure(
                "E-CLUSTER-ADDRESS",
                "This node is not part of a cluster, so it has no cluster address. To add "
                    + "a second node, run `warbler cluster add NAME`.",
                exitStatus: 64
            )
        }
        let names = file.nodes.filter { $0.peer.standing == .member }.map {
            (id: $0.peer.node, name: $0.name)
        }
        let found = place.name.map { NodeName.find($0, among: names) } ?? file.own
        guard let id = found, let index = file.nodes.firstIndex(where: { $0.peer.node == id })
        else {
            throw StartFailure(
                "E-CLUSTER-ADDRESS",
                "The cluster has no node named \(place.name ?? ""). Its nodes are: "
                    + names.map(\.name).joined(separator: ", "),
                exitStatus: 64
            )
        }
        guard id != file.own else {
            _ = try reopen(name: own.name, host: place.host, port: place.port)
            return
        }
        let known = file.nodes[index].peer.address
        let port = place.port ?? known?.port ?? Self.usualPort
        let address = PeerAddress(host: place.host, port: port)
        file.nodes[index].peer.address = address
        try file.write(in: directory)
        let rows = state.withLock { $0.node }.flatMap { try? Self.roster(of: $0) }
        let told = rows?.first { $0.peer.node == id }?.peer.address
        state.withLock { [file] state in
            state.file = file
            state.moved[id] = (told ?? known, address)
        }
        state.withLock { $0.links }?.setPeers(file.nodes.map(\.peer))
    }

    /// All nodes that the control plane's rows name with a key, in order.
    private static func roster(of node: RocksNode) throws -> [NamedPeer] {
        try node.view().reader(.control).nodes().compactMap { id, row in
            guard row.standing != .erased, let key = PeerKey(row.description.key) else {
                return nil
            }
            let peer = Peer(
                id,
                key,
                at: PeerAddress(row.description.address),
                row.standing.isGone ? .removed : .member
            )
            return NamedPeer(name: row.description.name, peer: peer)
        }
    }

    // MARK: Newcomers

    /// Called on an event loop.
    private func admit(
        _ request: JoinRequest,
        _ machine: PeerKey,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    ) {
        guard let node = state.withLock({ $0.node }) else {
            return reply(.notYet("the node is still starting"))
        }
        let (token, address) = (Cipher.sha256(request.secret), request.address)
        queue.async { [self] in
            let tokens = try? node.view().reader(.control).joinTokens()
            // Whoever has no token must not have this node call anybody; it is turned away below.
            guard tokens?.contains(where: { $0.token.hash == token }) == true else {
                return admit(token, machine, at: address, node, reply)
            }
            Task { [self] in
                guard let failure = await JoinCall.knock(at: address, of: machine, with: key)
                else { return admit(token, machine, at: address, node, reply) }
                reply(
                    .turnedAway(
                        "The cluster cannot connect to this machine at \(address) "
                            + "(\(failure)). Open that port in the firewall, or specify a "
                            + "reachable address with `Deploy/run --join TOKEN --address HOST`."
                    )
                )
            }
        }
    }

    private func admit(
        _ token: [UInt8],
        _ machine: PeerKey,
        at address: PeerAddress,
        _ node: RocksNode,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    ) {
        let admission = AdmitNode(
            tokenHash: token,
            key: machine.bytes,
            address: address.description
        )
        guard let recorder = recorder.withLock({ $0 }) else {
            return reply(.notYet("the node is still starting"))
        }
        let act = AuditAct("cluster.join", address: address.description)
        recorder.submit(.admitNode(admission), as: act) { [self] outcome in
            switch outcome {
            case .answered(.text(let number), _):
                node.readBarrier([.control]) { [self] trouble in
                    queue.async { [self] in
                        reply(trouble == nil ? welcome(number, node) : .notYet("\(trouble!)"))
                    }
                }
            case .rejected(let error): reply(.turnedAway(error.message))
            case .unavailable(let reason): reply(.notYet(reason))
            case .outcomeUnknown, .answered: reply(.notYet("the cluster is electing a leader"))
            }
        }
    }

    private func welcome(_ number: String, _ node: RocksNode) -> JoinReply {
        guard let id = UInt32(number), let peers = try? Self.roster(of: node),
            let history = try? node.history()
        else {
            return .notYet("the node cannot read its state store")
        }
        // A newcomer that knew nobody would found a cluster of its own.
        let members = peers.filter { $0.peer.standing == .member }.map(\.peer)
        guard members.contains(where: { $0.node == NodeID(id) }),
            members.contains(where: { $0.key == key.peerKey && $0.address != nil })
        else {
            return .notYet(
                "the member list is incomplete; if this persists, run `warbler cluster add NAME` again"
            )
        }
        logger.record(.notice, "node joined the cluster", [.node: LogValue(id)])
        return .admitted(
            JoinAnswer(
                node: NodeID(id),
                serverName: serverName,
                partitions: UInt16(node.map.count),
                history: history,
                peers: peers,
                ring: clusterRing.ring.handover
            )
        )
    }

    // MARK: What happens to connections

    private func note(_ event: LinkEvent) {
        switch event {
        case .connected(let peer, .liveness):
            guard state.withLock({ $0.silent.removeValue(forKey: peer) })?.isKnown == true else {
                return
            }
            logger.record(.notice, "peer reachable again", [.node: LogValue(peer)])
        case .failed(let peer, .liveness, let failure):
            if failure == .ended { state.withLock { $0.node }?.noteEnd(of: peer) }
            guard isNews(peer) else { return }
            logger.record(
                .warning,
                "peer unreachable",
                [.node: LogValue(peer), .reason: LogValue(failure.description)]
            )
        case .connected(let peer, .requests): send([(peer, .settings(settings))])
        case .connected, .failed: break
        case .refused(let refusal, let caller):
            guard mayNameCaller() else { return }
            logger.record(
                .warning,
                "rejected peer connection",
                [.node: LogValue(caller), .reason: LogValue(refusal.complaint)]
            )
        case .dropped(let peer, let reason):
            guard mayNameCaller() else { return }
            logger.record(
                .warning,
                "dropped peer message",
                [.node: LogValue(peer), .reason: LogValue(reason)]
            )
        }
    }

    /// Links try again and again: whether it is time to say that they fail.
    private func isNews(_ peer: NodeID) -> Bool {
        let now = WallTime.now
        return state.withLock { state in
            var silence = state.silent[peer] ?? Silence(since: now)
            defer { state.silent[peer] = silence }
            let due = silence.since.adding(milliseconds: Self.silenceMilliseconds)
            guard !silence.isKnown, now >= due else { return false }
            silence.isKnown = true
            return true
        }
    }

    /// Once a second at most: the log is not for strangers to fill.
    private func mayNameCaller() -> Bool {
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
