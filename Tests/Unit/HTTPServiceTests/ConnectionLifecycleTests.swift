import Configuration
import Primitives
import Synchronization
import Testing

import HTTPService

/// Tests of the life cycle of HTTP connections: timeouts, disconnections, resource limits and
/// shutdown.
@Suite(
    "HTTP connections: timeouts, disconnections and limits",
    .serialized,
    .timeLimit(.minutes(5))
)
struct ConnectionLifecycleTests {
    private static let park = "GET /park HTTP/1.1\r\nHost: a\r\n\r\n"

    /// A flag that a callback raises and a test waits for.
    private final class Signal: Sendable {
        private let stream: AsyncStream<Void>
        private let continuation: AsyncStream<Void>.Continuation

        init() { (stream, continuation) = AsyncStream.makeStream() }

        func raise() { continuation.yield() }

        func raised() async {
            for await _ in stream { return }
        }
    }

    @Test("A request head that arrives too slowly gets 408")
    func slowHead() async throws {
        try await TestServer.with({ $0.headTimeoutMilliseconds = 100 }) { test in
            let client = try test.client()
            try client.send("GET /hello HT")
            #expect(try client.response()?.status == 408)
            client.shutdownSending()
            #expect(try client.closes())
        }
    }

    @Test("A connection that sends nothing is closed")
    func silent() async throws {
        try await TestServer.with({ $0.headTimeoutMilliseconds = 100 }) { test in
            let client = try test.client()
            #expect(try client.closes())
        }
    }

    @Test("A request body below the minimum transfer rate gets 408")
    func slowBody() async throws {
        try await TestServer.with({
            $0.bodyGraceMilliseconds = 100
            $0.limits.bodyBytesPerSecond = 100
        }) { test in
            let client = try test.client()
            try client.send("POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\nab")
            #expect(try client.response()?.status == 408)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A body that stalls after a fast start gets 408 at the stall timeout")
    func stalledBody() async throws {
        try await TestServer.with({
            $0.bodyStallMilliseconds = 200
            $0.bodyGraceMilliseconds = 100
            $0.limits.bodyBytesPerSecond = 100
        }) { test in
            let client = try test.client()
            let head = "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n"
            // At the minimum rate, these bytes would allow ten minutes.
            try client.send(head + String(repeating: "a", count: 60_000))
            #expect(try client.response()?.status == 408)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test(
        "A large response that is read below the minimum rate is aborted, even if it is read steadily"
    )
    func slowReader() async throws {
        try await TestServer.with({
            $0.writeStallMilliseconds = 40
            $0.responseBytesPerSecondMin = 1 << 40
        }) { test in
            let client = try RawClient(port: test.port, receiveBufferBytes: 4096)
            try client.send("GET /big/60000000 HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response() == nil)
            #expect(test.server.statistics.timeouts == 1)
            while test.server.statistics.responseBytesInFlight > 0 { await Task.yield() }
        }
    }

    @Test("An idle connection is closed, but one with a pending request is not")
    func idle() async throws {
        try await TestServer.with({
            $0.idleTimeoutMilliseconds = 100
            $0.headTimeoutMilliseconds = 100
        }) { test in
            let waiting = try test.client()
            try waiting.send(Self.park)
            let idle = try test.client()
            try idle.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try idle.response()?.text == "hello")
            #expect(try idle.closes())
            await test.recorder.parked(1)[0].respond(TestServer.ok("still here"))
            #expect(try waiting.response()?.text == "still here")
        }
    }

    @Test("A client that reads none of its response is disconnected")
    func stalledReader() async throws {
        try await TestServer.with({ $0.writeStallMilliseconds = 200 }) { test in
            let client = try RawClient(port: test.port, receiveBufferBytes: 4096)
            try client.send("GET /big/20000000 HTTP/1.1\r\nHost: a\r\n\r\n")
            while test.server.statistics.connectionsAccepted == 0
                || test.server.statistics.connectionsOpen > 0
            { await Task.yield() }
            #expect(test.server.statistics.timeouts == 1)
        }
    }

    @Test("A long poll's deadline triggers the response and never fires early")
    func deadline() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let start = ContinuousClock.now
            try client.send("GET /wait HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.text == "waited")
            #expect(ContinuousClock.now - start >= .milliseconds(100))
        }
    }

    @Test("A half-closed client receives its responses, and the handler's onClose fires")
    func halfClose() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.park + "GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            let parked = await test.recorder.parked(1)
            #expect(!parked[0].isClosed)
            let signal = Signal()
            parked[0].onClose { signal.raise() }
            client.shutdownSending()
            await signal.raised()
            #expect(parked[0].isClosed)
            parked[0].respond(TestServer.ok("one"))
            #expect(try client.response()?.text == "one")
            #expect(try client.response()?.text == "hello")
            #expect(try client.closes())
        }
    }

    @Test("A half-closed connection is closed if no response is ready in time")
    func halfCloseForgotten() async throws {
        try await TestServer.with({ $0.halfClosedMilliseconds = 100 }) { test in
            let client = try test.client()
            try client.send(Self.park)
            _ = await test.recorder.parked(1)
            client.shutdownSending()
            #expect(try client.closes())
        }
    }

    @Test("A connection reset fires onClose, and responding afterwards is harmless")
    func vanished() async throws {
        try await TestServer.with { test in
            let signal = Signal()
            var client: RawClient? = try test.client()
            try client?.send(Self.park)
            let parked = await test.recorder.parked(1)
            parked[0].onClose { signal.raise() }
            client?.reset()
            client = nil
            await signal.raised()
            #expect(parked[0].isClosed)
            parked[0].respond(TestServer.ok("too late"))
            parked[0].respond(TestServer.ok("twice"))
            let late = Mutex(false)
            parked[0].onClose { late.withLock { $0 = true } }
            #expect(!late.withLock { $0 })
            while test.server.statistics.connectionsOpen > 0 { await Task.yield() }
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("A second response to the same request is dropped")
    func twice() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.park + Self.park)
            let first = await test.recorder.parked(1)[0]
            first.respond(TestServer.ok("one"))
            first.respond(TestServer.ok("two"))
            await test.recorder.parked(2)[1].respond(TestServer.ok("three"))
            #expect(try client.response()?.text == "one")
            #expect(try client.response()?.text == "three")
        }
    }

    @Test("A request whose responder is dropped gets 500, and the connection stays open")
    func dropped() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("GET /drop HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.status == 500)
            try client.send(Self.park)
            _ = await test.recorder.parked(1)
            test.recorder.clear()
            #expect(try client.response()?.status == 500)
        }
    }

    @Test(
        "Dropping a responder after its client left closes the connection without an access log entry"
    )
    func droppedAfterClose() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.park)
            let signal = Signal()
            do {
                let parked = await test.recorder.parked(1)
                parked[0].onClose { signal.raise() }
            }
            client.shutdownSending()
            await signal.raised()
            test.recorder.clear()
            #expect(try client.closes())
            #expect(test.recorder.records.isEmpty)
        }
    }

    @Test("A responder retained by its own callbacks is released when the client disconnects")
    func callbackCycle() async throws {
        try await TestServer.with { test in
            let signal = Signal()
            var client: RawClient? = try test.client()
            try client?.send(Self.park)
            weak var weakResponder: Responder?
            do {
                let parked = await test.recorder.parked(1)
                weakResponder = parked[0]
                let responder = parked[0]
                responder.onDeadline(afterMilliseconds: 1_000_000) { [responder] in
                    responder.respond(TestServer.ok("never"))
                }
                responder.onClose { signal.raise() }
            }
            test.recorder.clear()
            client?.reset()
            client = nil
            await signal.raised()
            while test.server.statistics.connectionsOpen > 0 { await Task.yield() }
            while weakResponder != nil { await Task.yield() }
        }
    }

    @Test("Connections beyond the per-address limit are rejected")
    func cap() async throws {
        try await TestServer.with({ $0.limits.connectionsPerTrustedAddress = 3 }) { test in
            var held: [RawClient] = []
            for _ in 0..<3 {
                let client = try test.client(from: "127.0.0.2")
                try client.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
                #expect(try client.response()?.status == 200)
                held.append(client)
            }
            let fourth = try test.client(from: "127.0.0.2")
            #expect(try fourth.closes())
            #expect(test.server.statistics.connectionsRefused == 1)
            let other = try test.client(from: "127.0.0.3")
            try other.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try other.response()?.status == 200)
            held.removeLast()
            while test.server.statistics.connectionsOpen > 3 { await Task.yield() }
            let again = try test.client(from: "127.0.0.2")
            try again.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try again.response()?.status == 200)
        }
    }

    @Test("A request gets 503 when unfinished bodies exceed the server's limit")
    func bodiesInFlight() async throws {
        try await TestServer.with({ $0.bodyBytesInFlightMax = 1000 }) { test in
            let half = String(repeating: "a", count: 800)
            let first = try test.client()
            try first.send("POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 900\r\n\r\n" + half)
            while test.server.statistics.bodyBytesInFlight < 800 { await Task.yield() }
            let second = try test.client()
            try second.send("POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 900\r\n\r\n" + half)
            #expect(try second.response()?.status == 503)
            try first.send(String(repeating: "b", count: 100))
            #expect(try first.response()?.body.count == 900)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A large response is replaced by 503 when unread responses exceed the server's limit")
    func responsesInFlight() async throws {
        try await TestServer.with({ $0.responseBytesInFlightMax = 30_000_000 }) { test in
            let big = "GET /big/20000000 HTTP/1.1\r\nHost: a\r\n\r\n"
            var slow: RawClient? = try RawClient(port: test.port, receiveBufferBytes: 4096)
            try slow?.send(big)
            while test.server.statistics.responseBytesInFlight < 20_000_000 { await Task.yield() }
            let second = try test.client()
            try second.send(big)
            #expect(try second.response()?.status == 503)
            try second.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try second.response()?.text == "hello")
            slow?.reset()
            slow = nil
            while test.server.statistics.responseBytesInFlight > 0 { await Task.yield() }
            try second.send(big)
            #expect(try second.response()?.body.count == 20_000_000)
            while test.server.statistics.responseBytesInFlight > 0 { await Task.yield() }
        }
    }

    private static let proxied: [IPNetwork] = [IPNetwork("127.0.0.0/8")].compactMap(\.self)

    private static func head(_ line: String, for address: String, length: Int? = nil) -> String {
        let length = length.map { "Content-Length: \($0)\r\n" } ?? ""
        return "\(line) HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: \(address)\r\n\(length)\r\n"
    }

    @Test("Unfinished bodies are limited per network, so other networks are still served")
    func bodyShares() async throws {
        try await TestServer.with({
            $0.trustedProxies = Self.proxied
            $0.bodyBytesInFlightMax = 10_000
            $0.bodyBytesPerAddressMax = 1_000
        }) { test in
            let half = String(repeating: "a", count: 800)
            func post(_ address: String) throws -> RawClient {
                let client = try test.client()
                try client.send(Self.head("POST /echo", for: address, length: 900) + half)
                return client
            }
            let first = try post("203.0.113.7")
            while test.server.statistics.bodyBytesInFlight < 800 { await Task.yield() }
            let refused = try post("203.0.113.7").response()
            try #require(refused?.status == 503)
            #expect(refused?.header("retry-after").flatMap { Int($0) } ?? 0 > 0)
            let other = try post("203.0.113.8")
            while test.server.statistics.bodyBytesInFlight < 1_600 { await Task.yield() }
            for client in [first, other] {
                try client.send(String(repeating: "b", count: 100))
                #expect(try client.response()?.body.count == 900)
            }
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("Unread responses are limited per network, so other networks are still served")
    func responseShares() async throws {
        try await TestServer.with({
            $0.trustedProxies = Self.proxied
            $0.responseBytesPerAddressMax = 10_000_000
        }) { test in
            let slow = try RawClient(port: test.port, receiveBufferBytes: 4096)
            // A single response may exceed the per-network limit.
            try slow.send(Self.head("GET /big/20000000", for: "203.0.113.7"))
            while test.server.statistics.responseBytesInFlight < 20_000_000 { await Task.yield() }
            let client = try test.client()
            try client.send(Self.head("GET /big/100000", for: "203.0.113.7"))
            let refused = try client.response()
            #expect(refused?.status == 503)
            #expect(refused?.header("retry-after").flatMap { Int($0) } ?? 0 > 0)
            try client.send(Self.head("GET /big/20000000", for: "203.0.113.8"))
            #expect(try client.response()?.body.count == 20_000_000)
            slow.reset()
            while test.server.statistics.responseBytesInFlight > 0 { await Task.yield() }
        }
    }

    @Test(
        "A drain closes idle connections, finishes requests in flight and accepts no new connections"
    )
    func drain() async throws {
        try await TestServer.with { test in
            let idle = try test.client()
            try idle.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try idle.response()?.status == 200)
            let busy = try test.client()
            try busy.send(Self.park)
            let parked = await test.recorder.parked(1)
            test.server.beginDrain()
            #expect(try idle.closes())
            #expect(throws: RawClient.Failure.self) {
                while true { _ = try test.client() }
            }
            parked[0].respond(TestServer.ok("done"))
            let received = try #require(try busy.response())
            #expect(received.text == "done")
            #expect(received.header("connection") == "close")
            #expect(try busy.closes())
        }
    }

    @Test("A replacement router also serves connections that are already open")
    func anotherRouter() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.text == "hello")
            var router = Router<HTTPRoute>()
            router.add(
                .get,
                "/new",
                HTTPRoute { _, responder in responder.respond(TestServer.ok("new")) }
            )
            test.server.serve(router)
            try client.send("GET /new HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.text == "new")
            try client.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.status == 404)
        }
    }

    @Test("A server that refuses requests still serves exempt routes and requests in flight")
    func refusal() async throws {
        try await TestServer.with { test in
            let busy = try test.client()
            try busy.send(Self.park)
            let parked = await test.recorder.parked(1)
            var response = HTTPResponse(status: 503, json: Array("later".utf8))
            response.headers.append(HTTPHeader("Retry-After", "2"))
            test.server.refuse(allBut: ["/hello"], with: response)
            let client = try test.client()
            try client.send("GET /header HTTP/1.1\r\nHost: a\r\n\r\n")
            let refused = try #require(try client.response())
            #expect(refused.status == 503 && refused.header("retry-after") == "2")
            try client.send("GET /hello HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try client.response()?.text == "hello")
            parked[0].respond(TestServer.ok("done"))
            #expect(try busy.response()?.text == "done")
        }
    }

    @Test("Stopping the server closes connections that do not finish in time")
    func stop() async throws {
        let test = try await TestServer()
        let client = try test.client()
        try client.send(Self.park)
        let parked = await test.recorder.parked(1)
        await test.server.stop(withinMilliseconds: 50)
        #expect(try client.closes())
        #expect(parked[0].isClosed)
        parked[0].respond(TestServer.ok("nobody"))
    }

    @Test("Responses sent from many threads reach their connections")
    func manyThreads() async throws {
        try await TestServer.with { test in
            let clients = try (0..<100).map { _ in try test.client() }
            for client in clients { try client.send(Self.park) }
            let parked = await test.recorder.parked(100)
            await withTaskGroup(of: Void.self) { group in
                for responder in parked {
                    group.addTask { responder.respond(TestServer.ok("yes")) }
                }
            }
            for client in clients { #expect(try client.response()?.text == "yes") }
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }
}
