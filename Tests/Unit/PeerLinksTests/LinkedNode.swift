import Encryption
import Partitions
import PeerLinks
import Primitives
import Raft
import Synchronization
import TestLiterals

/// One endpoint of the peer links, which records the messages and events that it receives.
final class LinkedNode: Sendable {
    /// A recorder of messages and link events on which tests can wait for a condition.
    final class LinkRecorder: Sendable {
        private struct Waiter: Sendable {
            let condition: @Sendable ([Received], [LinkEvent]) -> Bool
            let resume: CheckedContinuation<Void, Never>
        }
        private struct Contents: Sendable {
            var received: [Received] = []
            var events: [LinkEvent] = []
            var waiters: [Waiter] = []
            var isCancelled = false
        }
        private let contents = Mutex(Contents())

        fileprivate func add(_ received: Received) { change { $0.received.append(received) } }
        fileprivate func add(_ event: LinkEvent) { change { $0.events.append(event) } }

        private func change(_ body: (inout Contents) -> Void) {
            let woken = contents.withLock { contents in
                body(&contents)
                let (received, events) = (contents.received, contents.events)
                let woken = contents.waiters.filter { $0.condition(received, events) }
                if !woken.isEmpty { contents.waiters.removeAll { $0.condition(received, events) } }
                return woken
            }
            for waiter in woken { waiter.resume.resume() }
        }

        /// Waits until a condition holds. Throws if the test's time limit cancels the task.
        func wait(_ condition: @escaping @Sendable ([Received], [LinkEvent]) -> Bool) async throws {
            await withTaskCancellationHandler {
                await withCheckedContinuation { resume in
                    let isDone = contents.withLock { contents in
                        if contents.isCancelled || condition(contents.received, contents.events) {
                            return true
                        }
                        contents.waiters.append(Waiter(condition: condition, resume: resume))
                        return false
                    }
                    if isDone { resume.resume() }
                }
            } onCancel: {
                let waiters = contents.withLock { contents in
                    defer { contents.waiters = [] }
                    contents.isCancelled = true
                    return contents.waiters
                }
                for waiter in waiters { waiter.resume.resume() }
            }
            try Task.checkCancellation()
        }

        var received: [Received] { contents.withLock { $0.received } }
        var events: [LinkEvent] { contents.withLock { $0.events } }
        func clear() {
            contents.withLock { contents in
                contents.received = []
                contents.events = []
            }
        }
    }

    struct Received: Sendable {
        let message: PeerMessage
        let from: NodeID
        let arrival: PeerArrival
    }

    static let cluster = ClusterID(high: 7, low: 8)
    let id: NodeID
    let key: NodeKey
    let links: PeerLinks
    let recorder = LinkRecorder()
    private let boundAddress = Mutex<PeerAddress?>(nil)
    var address: PeerAddress? { boundAddress.withLock { $0 } }
    var peer: Peer { Peer(id, key.peerKey, at: address) }

    init(
        _ id: UInt32,
        in cluster: ClusterID = LinkedNode.cluster,
        version: UInt16 = LinkProtocol.version,
        key: NodeKey? = nil,
        validity: PeerCertificate.Validity = PeerCertificate.Validity(),
        settings: LinkSettings = LinkSettings(),
        receiving: @escaping @Sendable (PeerMessage) -> Void = { _ in }
    ) throws {
        self.id = NodeID(id)
        self.key = key ?? NodeKey(Self.secret(id))
        let recorder = self.recorder
        links = PeerLinks(
            of: self.id,
            in: cluster,
            version: version,
            tls: try PeerTLS(self.key, validity),
            settings: settings,
            receive: { message, from, arrival in
                receiving(message)
                recorder.add(Received(message: message, from: from, arrival: arrival))
            },
            event: { recorder.add($0) }
        )
    }

    static func secret(_ seed: UInt32) -> SecretKey {
        SecretKey([UInt8](repeating: UInt8(truncatingIfNeeded: seed), count: 32))
    }

    func start(at address: PeerAddress = .ownLoopback) async throws {
        let bound = try await links.start(listeningOn: address)
        boundAddress.withLock { $0 = bound }
    }

    func send(_ message: PeerMessage, to node: LinkedNode) { links.send([(node.id, message)]) }

    /// The start of every payload. It is incompressible, so that messages fill the socket buffers
    /// of a stalled peer.
    private static let noise: [UInt8] = {
        var random = SeededGenerator(seed: 1)
        return (0..<512 << 10).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }()

    /// Returns an append message from this node's replica, identified by its index.
    func append(_ index: UInt64, bytes: Int = 0) -> PeerMessage {
        var message = Message(.append, from: ReplicaID(of: id), to: ReplicaID(of: NodeID(9)))
        message.index = LogIndex(index)
        if bytes > 0 {
            message.entries = [
                Entry(
                    term: Term(1),
                    index: LogIndex(index + 1),
                    payload: Array(Self.noise.prefix(bytes))
                        + [UInt8](repeating: 7, count: max(0, bytes - Self.noise.count))
                )
            ]
        }
        return .raft(PartitionID(1), message)
    }

    func heartbeat(_ index: UInt64) -> PeerMessage {
        var message = Message(.heartbeat, from: ReplicaID(of: id), to: ReplicaID(of: NodeID(9)))
        message.index = LogIndex(index)
        return .raft(PartitionID(1), message)
    }

    func typing(_ number: UInt64) -> PeerMessage {
        .typing(PeerTyping(roomID: "!r", userID: "@u", milliseconds: number))
    }

    /// Returns the key ring sync message that a member sends to a node that lacks an epoch.
    func messageWithKeys(to node: LinkedNode) -> PeerMessage {
        let ring = ClusterKeyRing.create(root: Self.secret(1), milliseconds: 1) { count in
            [UInt8](repeating: 5, count: count)
        }
        let report = KeyRingReport(
            clusterID: ring.clusterID,
            edition: .none,
            floor: ring.floor,
            epochs: []
        )
        let message = KeyRingSyncMessage(
            from: ReplicaID(of: id),
            to: ReplicaID(of: node.id),
            report: report,
            acknowledged: .none,
            needsReply: false,
            handover: ring.handover
        )
        return .keyRingSync(message)
    }

    /// Runs a scenario with started nodes that know each other and stops them afterwards, even if
    /// it throws.
    static func with(_ nodes: [LinkedNode], _ scenario: () async throws -> Void) async throws {
        do {
            for node in nodes { try await node.start() }
            let peers = nodes.map(\.peer)
            for node in nodes { node.links.setPeers(peers) }
            try await scenario()
        } catch {
            for node in nodes { await node.links.stop() }
            throw error
        }
        for node in nodes { await node.links.stop() }
    }
}

extension LinkEvent {
    func isConnected(to node: LinkedNode, _ lane: PeerLane? = nil) -> Bool {
        if case .connected(node.id, let other) = self {
            lane == nil || lane == other
        } else {
            false
        }
    }

    var isFailure: Bool { if case .failed = self { true } else { false } }

    func isFailure(_ failure: LinkFailure) -> Bool {
        if case .failed(_, _, failure) = self { true } else { false }
    }

    func isRefusal(_ refusal: Refusal) -> Bool {
        if case .refused(refusal, _) = self { true } else { false }
    }
}

extension [LinkEvent] {
    var haveAllLanesFailed: Bool {
        var lanes: Set<PeerLane> = []
        for case .failed(_, let lane, _) in self { lanes.insert(lane) }
        return lanes.count == PeerLane.allCases.count
    }

    func areConnected(_ lanes: [PeerLane], to node: LinkedNode) -> Bool {
        lanes.allSatisfy { lane in contains { $0.isConnected(to: node, lane) } }
    }
}

extension PeerMessage {
    /// The number that identifies a message in these tests.
    var number: UInt64? {
        switch self {
        case .raft(_, let message): message.index.raw
        case .typing(let typing): typing.milliseconds
        default: nil
        }
    }
}

extension PeerAddress {
    /// A random loopback address that no other test uses, so that its port is still free when a
    /// node restarts.
    static var ownLoopback: PeerAddress {
        let numbers = (0..<3).map { _ in String(UInt8.random(in: 1...254)) }
        return PeerAddress(host: "127." + numbers.joined(separator: "."), port: 0)
    }
}
