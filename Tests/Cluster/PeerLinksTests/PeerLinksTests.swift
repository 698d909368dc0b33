import Encryption
import NIOCore
import Partitions
import PeerLinks
import Primitives
import Raft
import Testing

@Suite("Links between nodes", .timeLimit(.minutes(5)))
struct PeerLinksTests {
    /// Of an append, a heartbeat, and what is typed.
    private static let lanes: [PeerLane] = [.log, .liveness, .requests]

    @Test("Messages of each lane arrive in order, both ways")
    func order() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            let count: UInt64 = 2_000
            try await a.desk.wait { $1.areConnected(Self.lanes, to: b) }
            try await b.desk.wait { $1.areConnected(Self.lanes, to: a) }
            for number in 0..<count {
                for (from, to) in [(a, b), (b, a)] {
                    from.links.send([
                        (to.id, from.append(number, bytes: Int(number % 7) * 300)),
                        (to.id, from.heartbeat(number)), (to.id, from.typing(number)),
                    ])
                }
            }
            for (from, to) in [(a, b), (b, a)] {
                try await to.desk.wait { received, _ in received.count == 3 * Int(count) }
                let received = to.desk.received
                #expect(received.allSatisfy { $0.from == from.id })
                for lane in Self.lanes {
                    let numbers = received.filter { $0.message.lane == lane }.map(\.message.number)
                    #expect(numbers == (0..<count).map { $0 })
                }
            }
        }
    }

    @Test("Whether others came with a message is told with each of them")
    func alone() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.desk.wait { $1.contains { $0.isConnected(to: b, .log) } }
            a.send(a.append(1), to: b)
            try await b.desk.wait { received, _ in received.count == 1 }
            // What is sent together leaves together.
            a.links.send((2...4).map { (b.id, a.append($0)) })
            try await b.desk.wait { received, _ in received.count == 4 }
            #expect(b.desk.received.map(\.message.number) == [1, 2, 3, 4])
            #expect(b.desk.received.map(\.isAlone) == [true, false, false, false])
        }
    }

    @Test("A message of the largest size arrives whole, and one in front of it as well")
    func largest() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.desk.wait { $1.contains { $0.isConnected(to: b, .log) } }
            a.links.send([(b.id, a.append(1)), (b.id, a.append(2, bytes: 32 << 20))])
            try await b.desk.wait { received, _ in received.count == 2 }
            #expect(b.desk.received[1].message == a.append(2, bytes: 32 << 20))
        }
    }

    @Test("Whoever has another key than the node it calls itself is refused by name")
    func wrongKey() async throws {
        let node = try LinkedNode(1)
        let thief = try LinkedNode(2, key: NodeKey(LinkedNode.secret(66)))
        try await LinkedNode.with([node, thief]) {
            // The node knows 2 by its own key.
            let known = Peer(NodeID(2), NodeKey(LinkedNode.secret(2)).peerKey, at: thief.address)
            node.links.setPeers([known])
            try await thief.desk.wait { $1.contains { $0.isFailure(.refused(.wrongKey)) } }
            try await node.desk.wait { $1.contains { $0.isRefusal(.wrongKey) } }
            // Nor does the node tell it anything.
            try await node.desk.wait { $1.contains { $0.isFailure(.impostor) } }
            node.desk.clear()
            thief.send(thief.heartbeat(1), to: node)
            try await node.desk.wait { $1.contains { $0.isFailure(.impostor) } }
            #expect(node.desk.received.isEmpty)
        }
    }

    @Test("A node of another cluster, or one that nobody knows, is refused by name")
    func wrongCluster() async throws {
        let node = try LinkedNode(1)
        let foreign = try LinkedNode(2, in: ClusterID(high: 1, low: 1))
        let unknown = try LinkedNode(3)
        try await LinkedNode.with([node, foreign, unknown]) {
            node.links.setPeers([foreign.peer])
            try await foreign.desk.wait { $1.contains { $0.isFailure(.refused(.otherCluster)) } }
            try await unknown.desk.wait { $1.contains { $0.isFailure(.refused(.unknownNode)) } }
        }
    }

    @Test("Who calls a node at the address of another one is told so")
    func wrongNode() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            // With the key of 2, so that only the number is wrong.
            a.links.setPeers([Peer(NodeID(5), b.key.peerKey, at: b.address)])
            try await a.desk.wait { $1.contains { $0.isFailure(.refused(.otherNode)) } }
        }
    }

    @Test("Dates do not count: nodes with expired certificates talk")
    func expired() async throws {
        let past = PeerCertificate.Validity(notBefore: "200101000000Z", notAfter: "210101000000Z")
        let nodes = try (1...2).map { try LinkedNode($0, validity: past) }
        try await LinkedNode.with(nodes) {
            try await nodes[0].desk.wait { $1.contains { $0.isConnected(to: nodes[1], .log) } }
            nodes[0].send(nodes[0].append(1), to: nodes[1])
            try await nodes[1].desk.wait { received, _ in !received.isEmpty }
        }
    }

    @Test("A message in another node's name ends the connection, and goes nowhere")
    func otherName() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.desk.wait { $1.contains { $0.isConnected(to: b, .liveness) } }
            a.send(b.heartbeat(1), to: b)
            try await b.desk.wait { $1.contains { if case .dropped = $0 { true } else { false } } }
            try await a.desk.wait { $1.contains(where: \.isFailure) }
            #expect(b.desk.received.isEmpty)
        }
    }

    @Test("A node that was removed is cut off at once, but for its farewell")
    func removed() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await b.desk.wait { $1.count { $0.isConnected(to: a) } >= 3 }
            b.send(b.append(1), to: a)
            try await a.desk.wait { received, _ in !received.isEmpty }
            var gone = b.peer
            gone.standing = .removed
            let start = ContinuousClock.now
            a.links.setPeers([gone])
            try await b.desk.wait { $1.contains { $0.isFailure(.refused(.removed)) } }
            // Milliseconds, and seconds where other tests have all cores.
            #expect(ContinuousClock.now - start < .seconds(10))
            a.desk.clear()
            b.links.send([(a.id, b.append(2)), (a.id, b.typing(3))])
            let farewell = RingFarewell(
                [UInt8](repeating: 1, count: 16),
                from: ReplicaID(of: b.id),
                to: ReplicaID(of: a.id),
                isDone: true
            )
            while a.desk.received.isEmpty {
                b.send(.ringFarewell(farewell), to: a)
                try Task.checkCancellation()
                await Task.yield()
            }
            #expect(a.desk.received.allSatisfy { $0.message == .ringFarewell(farewell) })
            // Then the owner has heard enough of it.
            a.links.setPeers([])
            try await b.desk.wait { $1.contains { $0.isFailure(.refused(.unknownNode)) } }
        }
    }

    @Test("Nodes with an older or newer protocol version are refused", arguments: [UInt16(3), 7])
    func otherVersion(version: UInt16) async throws {
        let (now, later) = (try LinkedNode(1), try LinkedNode(2, version: version))
        try await LinkedNode.with([now, later]) {
            let theirs = Refusal.otherVersion(version)
            try await now.desk.wait { $1.contains { $0.isFailure(.refused(theirs)) } }
            let ours = Refusal.otherVersion(LinkProtocol.version)
            try await later.desk.wait { $1.contains { $0.isFailure(.refused(ours)) } }
            // The one that refuses does not say its own version of the other.
            #expect(ours.complaint.contains("version \(LinkProtocol.version), which this node"))
        }
    }

    @Test("A join request of protocol version 3 is refused")
    func olderJoinRequest() {
        let error = #expect(throws: LinkFailure.self) {
            try JoinRequest(Frame(kind: .join, body: [0, 3]), by: LinkProtocol.version)
        }
        #expect(error == .refused(.otherVersion(4)))
    }

    @Test(
        "An address is taken as people write it",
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

    @Test("A machine that wants to join is called first, and has to be the one that asked")
    func knocking() async throws {
        let (member, machine) = (
            NodeKey(SecretKey([UInt8](repeating: 1, count: 32))),
            NodeKey(SecretKey([UInt8](repeating: 2, count: 32)))
        )
        let door = try PeerLinks(
            of: NodeID(0),
            in: ClusterID(high: 0, low: 0),
            key: machine,
            receive: { _, _, _ in }
        )
        let place = try await door.start(listeningOn: PeerAddress(host: "127.0.0.1", port: 0))
        #expect(await JoinCall.knock(at: place, of: machine.peerKey, with: member) == nil)
        #expect(await JoinCall.knock(at: place, of: member.peerKey, with: member) == .impostor)
        await door.stop()
        #expect(await JoinCall.knock(at: place, of: machine.peerKey, with: member) != nil)
    }

    @Test("Keys in a letter arrive, and its bytes are wiped where they were")
    func secrets() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.desk.wait { $1.contains { $0.isConnected(to: b, .requests) } }
            let letter = a.letterWithKeys(to: b)
            #expect(letter.isSecret)
            a.links.send([(b.id, a.typing(1)), (b.id, letter), (b.id, a.typing(2))])
            try await b.desk.wait { received, _ in received.count == 3 }
            #expect(b.desk.received[1].message == letter)
        }
        var buffer = ByteBuffer(bytes: [1, 2, 3])
        let other = buffer
        buffer.moveReaderIndex(forwardBy: 2)
        buffer.wipeStorage(upTo: buffer.readerIndex)
        #expect(Array(other.readableBytesView) == [0, 0, 3])
    }
}
