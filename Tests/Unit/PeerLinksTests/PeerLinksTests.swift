import Encryption
import NIOCore
import Partitions
import PeerLinks
import Primitives
import Raft
import Testing

/// Tests of message delivery and peer authentication on the links between nodes.
@Suite("Peer links", .timeLimit(.minutes(5)))
struct PeerLinksTests {
    /// The lanes of an append, a heartbeat and a typing notification.
    private static let lanes: [PeerLane] = [.log, .liveness, .requests]

    @Test("Messages on each lane arrive in order, in both directions")
    func order() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            let count: UInt64 = 2_000
            try await a.recorder.wait { $1.areConnected(Self.lanes, to: b) }
            try await b.recorder.wait { $1.areConnected(Self.lanes, to: a) }
            for number in 0..<count {
                for (from, to) in [(a, b), (b, a)] {
                    from.links.send([
                        (to.id, from.append(number, bytes: Int(number % 7) * 300)),
                        (to.id, from.heartbeat(number)), (to.id, from.typing(number)),
                    ])
                }
            }
            for (from, to) in [(a, b), (b, a)] {
                try await to.recorder.wait { received, _ in received.count == 3 * Int(count) }
                let received = to.recorder.received
                #expect(received.allSatisfy { $0.from == from.id })
                for lane in Self.lanes {
                    let numbers = received.filter { $0.message.lane == lane }.map(\.message.number)
                    #expect(numbers == (0..<count).map { $0 })
                }
            }
        }
    }

    @Test("Each received message indicates whether it arrived alone or in a batch")
    func alone() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.contains { $0.isConnected(to: b, .log) } }
            a.send(a.append(1), to: b)
            try await b.recorder.wait { received, _ in received.count == 1 }
            // Messages that are sent in one call leave in one batch.
            a.links.send((2...4).map { (b.id, a.append($0)) })
            try await b.recorder.wait { received, _ in received.count == 4 }
            #expect(b.recorder.received.map(\.message.number) == [1, 2, 3, 4])
            let arrivals = b.recorder.received.map(\.arrival)
            #expect(arrivals == [.alone, .beforeInput, .beforeInput, .batched])
        }
    }

    @Test("A message of the maximum size arrives intact, as does the message before it")
    func largest() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.contains { $0.isConnected(to: b, .log) } }
            a.links.send([(b.id, a.append(1)), (b.id, a.append(2, bytes: 32 << 20))])
            try await b.recorder.wait { received, _ in received.count == 2 }
            #expect(b.recorder.received[1].message == a.append(2, bytes: 32 << 20))
        }
    }

    @Test("A peer whose key does not match its node ID is refused with a specific reason")
    func wrongKey() async throws {
        let node = try LinkedNode(1)
        let impostorNode = try LinkedNode(2, key: NodeKey(LinkedNode.secret(66)))
        try await LinkedNode.with([node, impostorNode]) {
            // Node 1 knows node 2 by node 2's real key.
            let known = Peer(
                NodeID(2),
                NodeKey(LinkedNode.secret(2)).peerKey,
                at: impostorNode.address
            )
            node.links.setPeers([known])
            try await impostorNode.recorder.wait {
                $1.contains { $0.isFailure(.refused(.wrongKey)) }
            }
            try await node.recorder.wait { $1.contains { $0.isRefusal(.wrongKey) } }
            // Node 1 does not send anything to the impostor either.
            try await node.recorder.wait { $1.contains { $0.isFailure(.keyMismatch) } }
            node.recorder.clear()
            impostorNode.send(impostorNode.heartbeat(1), to: node)
            try await node.recorder.wait { $1.contains { $0.isFailure(.keyMismatch) } }
            #expect(node.recorder.received.isEmpty)
        }
    }

    @Test("A node of another cluster or an unknown node is refused with a specific reason")
    func wrongCluster() async throws {
        let node = try LinkedNode(1)
        let outsider = try LinkedNode(2, in: ClusterID(high: 1, low: 1))
        let unknown = try LinkedNode(3)
        try await LinkedNode.with([node, outsider, unknown]) {
            node.links.setPeers([outsider.peer])
            try await outsider.recorder.wait {
                $1.contains { $0.isFailure(.refused(.otherCluster)) }
            }
            try await unknown.recorder.wait { $1.contains { $0.isFailure(.refused(.unknownNode)) } }
        }
    }

    @Test("Dialling a node at another node's address is refused with a specific reason")
    func wrongNode() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            // Use node 2's key so that only the node ID is wrong.
            a.links.setPeers([Peer(NodeID(5), b.key.peerKey, at: b.address)])
            try await a.recorder.wait { $1.contains { $0.isFailure(.refused(.otherNode)) } }
        }
    }

    @Test("Nodes with expired certificates can communicate")
    func expired() async throws {
        let past = PeerCertificate.Validity(notBefore: "200101000000Z", notAfter: "210101000000Z")
        let nodes = try (1...2).map { try LinkedNode($0, validity: past) }
        try await LinkedNode.with(nodes) {
            try await nodes[0].recorder.wait { $1.contains { $0.isConnected(to: nodes[1], .log) } }
            nodes[0].send(nodes[0].append(1), to: nodes[1])
            try await nodes[1].recorder.wait { received, _ in !received.isEmpty }
        }
    }

    @Test("A message with a forged sender is dropped and closes the connection")
    func otherName() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.contains { $0.isConnected(to: b, .liveness) } }
            a.send(b.heartbeat(1), to: b)
            try await b.recorder.wait {
                $1.contains { if case .dropped = $0 { true } else { false } }
            }
            try await a.recorder.wait { $1.contains(where: \.isFailure) }
            #expect(b.recorder.received.isEmpty)
        }
    }

    @Test("A fenced node is disconnected, and its next connection is refused as fenced")
    func fenced() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await b.recorder.wait { $1.areConnected(PeerLane.allCases, to: a) }
            var gone = b.peer
            gone.membership = .fenced
            a.links.setPeers([gone])
            try await b.recorder.wait { $1.contains { $0.isFailure(.refused(.fenced)) } }
            #expect(a.links.counters[b.id]?.isEmpty == true)
        }
    }

    @Test("A removed node is disconnected at once and may send only key destruction messages")
    func removed() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await b.recorder.wait { $1.areConnected(PeerLane.allCases, to: a) }
            b.send(b.append(1), to: a)
            try await a.recorder.wait { received, _ in !received.isEmpty }
            var gone = b.peer
            gone.membership = .removed
            let start = ContinuousClock.now
            a.links.setPeers([gone])
            try await b.recorder.wait { $1.contains { $0.isFailure(.refused(.removed)) } }
            // This normally takes milliseconds, but can take seconds when other tests occupy all
            // cores.
            #expect(ContinuousClock.now - start < .seconds(10))
            a.recorder.clear()
            b.links.send([(a.id, b.append(2)), (a.id, b.typing(3))])
            let destruction = KeyDestructionRequest(
                [UInt8](repeating: 1, count: 16),
                from: ReplicaID(of: b.id),
                to: ReplicaID(of: a.id),
                isDone: true
            )
            while a.recorder.received.isEmpty {
                b.send(.keyDestruction(destruction), to: a)
                try Task.checkCancellation()
                await Task.yield()
            }
            #expect(a.recorder.received.allSatisfy { $0.message == .keyDestruction(destruction) })
            // Once the removed node is dropped from the peer list, it is refused as unknown.
            a.links.setPeers([])
            try await b.recorder.wait { $1.contains { $0.isFailure(.refused(.unknownNode)) } }
        }
    }

    @Test("Nodes with an older or newer protocol version are refused", arguments: [UInt16(8), 10])
    func otherVersion(version: UInt16) async throws {
        let (now, later) = (try LinkedNode(1), try LinkedNode(2, version: version))
        try await LinkedNode.with([now, later]) {
            let theirs = Refusal.otherVersion(version)
            try await now.recorder.wait { $1.contains { $0.isFailure(.refused(theirs)) } }
            let ours = Refusal.otherVersion(LinkProtocol.version)
            try await later.recorder.wait { $1.contains { $0.isFailure(.refused(ours)) } }
            // The error message names the protocol version that the refusing node requires.
            #expect(
                ours.inboundDescription.contains("version \(LinkProtocol.version), which this node")
            )
        }
    }

    @Test("A join request of protocol version 7 is refused")
    func olderJoinRequest() {
        let error = #expect(throws: LinkFailure.self) {
            try JoinRequest(Frame(kind: .join, body: [0, 7]), by: LinkProtocol.version)
        }
        #expect(error == .refused(.otherVersion(LinkProtocol.version)))
    }

    @Test(
        "Peer addresses are parsed in their usual notations",
        arguments: [
            ("a.example", "a.example", nil), ("10.0.0.1:8450", "10.0.0.1", 8_450),
            ("fd00::2", "fd00::2", nil), ("[fd00::2]", "fd00::2", nil),
            ("[::1]:8450", "::1", 8_450), ("10.0.0.1:0", nil, nil), ("10.0.0.1:x", nil, nil),
            ("a b", nil, nil), ("", nil, nil), ("[::1", nil, nil),
        ] as [(String, String?, UInt16?)]
    )
    func addresses(text: String, host: String?, port: UInt16?) {
        let parts = PeerAddress.parts(of: text)
        #expect(parts?.host == host && parts?.port == port)
    }

    @Test("A joining machine is dialled back and must present the key that requested the join")
    func joinCallback() async throws {
        let (member, machine) = (
            NodeKey(SecretKey([UInt8](repeating: 1, count: 32))),
            NodeKey(SecretKey([UInt8](repeating: 2, count: 32)))
        )
        let listener = try PeerLinks(
            of: NodeID(0),
            in: ClusterID(high: 0, low: 0),
            key: machine,
            receive: { _, _, _ in }
        )
        let address = try await listener.start(listeningOn: PeerAddress(host: "127.0.0.1", port: 0))
        #expect(await JoinClient.probe(at: address, of: machine.peerKey, with: member) == nil)
        #expect(
            await JoinClient.probe(at: address, of: member.peerKey, with: member) == .keyMismatch
        )
        await listener.stop()
        #expect(await JoinClient.probe(at: address, of: machine.peerKey, with: member) != nil)
    }

    @Test("A message with keys is delivered, and wiping a buffer clears its shared storage")
    func secrets() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.contains { $0.isConnected(to: b, .requests) } }
            let keyMessage = a.messageWithKeys(to: b)
            #expect(keyMessage.isSecret)
            a.links.send([(b.id, a.typing(1)), (b.id, keyMessage), (b.id, a.typing(2))])
            try await b.recorder.wait { received, _ in received.count == 3 }
            #expect(b.recorder.received[1].message == keyMessage)
        }
        var buffer = ByteBuffer(bytes: [1, 2, 3])
        let other = buffer
        buffer.moveReaderIndex(forwardBy: 2)
        buffer.wipeStorage(upTo: buffer.readerIndex)
        #expect(Array(other.readableBytesView) == [0, 0, 3])
    }
}
