import Partitions
import PeerLinks
import Primitives
import Synchronization
import Testing
import Platform

/// Tests of back-pressure, reconnection and unauthenticated connections on peer links.
@Suite("Slow, broken and moved peer links", .timeLimit(.minutes(5)))
struct BrokenLinkTests {
    @Test("A stalled reader does not block the sender or exceed the send queue's limit")
    func slowReader() async throws {
        var settings = LinkSettings()
        settings.waitingBytesMax = 8 << 20
        let isHeld = Semaphore()
        let a = try LinkedNode(1, settings: settings)
        let b = try LinkedNode(
            2,
            receiving: { if $0.number == 0 { isHeld.wait() } }
        )
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.contains { $0.isConnected(to: b, .log) } }
            a.send(a.append(0), to: b)
            var most = 0
            for number in 1...200 {
                a.send(a.append(UInt64(number), bytes: 512 << 10), to: b)
                most = max(most, a.links.counters[b.id]?[.log]?.waitingBytes ?? 0)
            }
            #expect(most <= settings.waitingBytesMax(.log))
            #expect(most > settings.waitingBytesMax(.log) / 2)
            let counters = try #require(a.links.counters[b.id]?[.log])
            #expect(counters.dropped > 0)
            isHeld.signal()
            // The queued messages arrive in order, followed by later ones.
            while b.recorder.received.last?.message.number != 1_000 {
                a.send(a.append(1_000), to: b)
                try Task.checkCancellation()
                await Task.yield()
            }
            let numbers = b.recorder.received.compactMap(\.message.number)
            #expect(numbers == numbers.sorted())
        }
    }

    @Test("A node reconnects to a restarted peer, even at a new address")
    func reconnects() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.recorder.wait { $1.areConnected(PeerLane.allCases, to: b) }
            a.recorder.clear()
            await b.links.stop()
            try await a.recorder.wait { $1.haveAllLanesFailed }
            // While the peer is down, messages to it are dropped rather than queued.
            a.recorder.clear()
            try await a.recorder.wait { _, events in
                events.contains { event in
                    if case .failed(b.id, .liveness, .connectionRefused) = event {
                        true
                    } else {
                        false
                    }
                }
            }
            a.recorder.clear()
            let again = try LinkedNode(2)
            try await again.start(at: try #require(b.address))
            again.links.setPeers([a.peer])
            try await a.recorder.wait { $1.areConnected(PeerLane.allCases, to: b) }
            a.send(a.append(1), to: again)
            try await again.recorder.wait { received, _ in !received.isEmpty }
            await again.links.stop()
            // Node `a` is not given the new address. The moved node announces it when it connects.
            a.recorder.clear()
            let moved = try LinkedNode(2)
            try await moved.start()
            #expect(moved.address != b.address)
            moved.links.setPeers([a.peer])
            try await a.recorder.wait { $1.areConnected(PeerLane.allCases, to: b) }
            a.send(a.append(2), to: moved)
            try await moved.recorder.wait { received, _ in !received.isEmpty }
            await moved.links.stop()
        }
    }

    @Test("A stale configured address does not replace the one that a connected peer announced")
    func keepsAnnouncedAddress() async throws {
        // Node 2 is split in two, so that its connections stay open while it refuses those of `a`.
        let (a, listener, dialer) = (try LinkedNode(1), try LinkedNode(2), try LinkedNode(2))
        try await LinkedNode.with([a]) {
            try await listener.start()
            _ = try await dialer.links.start(
                listeningOn: .ownLoopback,
                advertised: listener.address
            )
            var peer = dialer.peer
            a.links.setPeers([peer])
            dialer.links.setPeers([a.peer])
            try await dialer.recorder.wait { $1.areConnected(PeerLane.allCases, to: a) }
            peer.address = PeerAddress(host: "127.0.0.1", port: 1)
            a.links.setPeers([peer])
            listener.links.setPeers([Peer(a.id, a.key.peerKey, at: nil)])
            try await a.recorder.wait { $1.areConnected(PeerLane.allCases, to: listener) }
            for node in [listener, dialer] { await node.links.stop() }
        }
    }

    @Test("A broken connection is re-established automatically")
    func cut() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            for round in 1...3 {
                try await a.recorder.wait { $1.areConnected(PeerLane.allCases, to: b) }
                a.send(a.append(UInt64(round)), to: b)
                try await b.recorder.wait { received, _ in
                    received.last?.message.number == UInt64(round)
                }
                a.recorder.clear()
                b.links.setPeers([])
                try await a.recorder.wait { $1.haveAllLanesFailed }
                b.links.setPeers([a.peer])
            }
        }
    }

    @Test("Connections that send nothing or invalid data are closed")
    func rawClients() async throws {
        var settings = LinkSettings()
        settings.handshakeMilliseconds = 100
        let node = try LinkedNode(1, settings: settings)
        let peerNode = try LinkedNode(2)
        try await LinkedNode.with([node, peerNode]) {
            let address = try #require(node.address)
            // Open more connections than may wait for a handshake at once.
            var rawClients: [RawPeerSocket] = []
            for round in 0..<100 {
                let rawClient = try RawPeerSocket(address)
                rawClients.append(rawClient)
                if round % 2 == 0 { rawClient.sendBytes([UInt8](repeating: 0xFF, count: 100)) }
                if round % 10 == 0 { #expect(rawClient.isClosed()) }
            }
            #expect(rawClients.allSatisfy { $0.isClosed() })
            try await peerNode.recorder.wait { $1.areConnected(PeerLane.allCases, to: node) }
        }
    }
}
