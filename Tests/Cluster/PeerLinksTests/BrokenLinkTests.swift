import Partitions
import PeerLinks
import Primitives
import Synchronization
import Testing
import Platform

@Suite("Links that are slow, cut or moved", .timeLimit(.minutes(5)))
struct BrokenLinkTests {
    @Test("A reader that stands still costs no more than the budget, and holds up nobody")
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
            try await a.desk.wait { $1.contains { $0.isConnected(to: b, .log) } }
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
            // What was taken arrives, in order, and what is said later as well.
            while b.desk.received.last?.message.number != 1_000 {
                a.send(a.append(1_000), to: b)
                try Task.checkCancellation()
                await Task.yield()
            }
            let numbers = b.desk.received.compactMap(\.message.number)
            #expect(numbers == numbers.sorted())
        }
    }

    @Test("A node that comes back is talked to again, also at another address")
    func comesBack() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            try await a.desk.wait { $1.count { $0.isConnected(to: b) } >= 3 }
            a.desk.clear()
            await b.links.stop()
            try await a.desk.wait { $1.count(where: \.isFailure) >= 3 }
            // Nobody is there: what is sent is gone, and does not wait.
            a.desk.clear()
            try await a.desk.wait { _, events in
                events.contains { event in
                    if case .failed(b.id, .liveness, .ended) = event { true } else { false }
                }
            }
            a.desk.clear()
            let again = try LinkedNode(2)
            try await again.start(at: try #require(b.address))
            again.links.setPeers([a.peer])
            try await a.desk.wait { $1.count { $0.isConnected(to: b) } >= 3 }
            a.send(a.append(1), to: again)
            try await again.desk.wait { received, _ in !received.isEmpty }
            await again.links.stop()
            // Its owner has not told anybody where it is now: it says so itself.
            a.desk.clear()
            let moved = try LinkedNode(2)
            try await moved.start()
            #expect(moved.address != b.address)
            moved.links.setPeers([a.peer])
            try await a.desk.wait { $1.count { $0.isConnected(to: b) } >= 3 }
            a.send(a.append(2), to: moved)
            try await moved.desk.wait { received, _ in !received.isEmpty }
            await moved.links.stop()
        }
    }

    @Test("A connection that is cut comes back by itself")
    func cut() async throws {
        let (a, b) = (try LinkedNode(1), try LinkedNode(2))
        try await LinkedNode.with([a, b]) {
            for round in 1...3 {
                try await a.desk.wait { $1.count { $0.isConnected(to: b) } >= 3 }
                a.send(a.append(UInt64(round)), to: b)
                try await b.desk.wait { received, _ in
                    received.last?.message.number == UInt64(round)
                }
                a.desk.clear()
                b.links.setPeers([])
                try await a.desk.wait { $1.count(where: \.isFailure) >= 3 }
                b.links.setPeers([a.peer])
            }
        }
    }

    @Test("Strangers who say nothing, or nonsense, are sent away")
    func strangers() async throws {
        var settings = LinkSettings()
        settings.greetingMilliseconds = 100
        let node = try LinkedNode(1, settings: settings)
        let friend = try LinkedNode(2)
        try await LinkedNode.with([node, friend]) {
            let address = try #require(node.address)
            // More than may wait at once.
            var strangers: [Stranger] = []
            for round in 0..<100 {
                let stranger = try Stranger(address)
                strangers.append(stranger)
                if round % 2 == 0 { stranger.say([UInt8](repeating: 0xFF, count: 100)) }
                if round % 10 == 0 { #expect(stranger.isClosed()) }
            }
            #expect(strangers.allSatisfy { $0.isClosed() })
            try await friend.desk.wait { $1.count { $0.isConnected(to: node) } >= 3 }
        }
    }
}
