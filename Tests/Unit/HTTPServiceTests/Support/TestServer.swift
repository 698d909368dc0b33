import Dispatch
import Logging
import Platform
import Primitives
import Synchronization

import HTTPService

/// An HTTP server with a few test routes on a free loopback port.
final class TestServer: Sendable {
    let server: HTTPServer
    let port: Int
    let tlsPort: Int?
    let recorder: Recorder

    /// The state that the handlers share with a test: parked responders, streamed bodies and access
    /// log records.
    final class Recorder: Sendable {
        private struct Contents {
            var parked: [Responder] = []
            var waiting: [(count: Int, continuation: CheckedContinuation<Void, Never>)] = []
            var notes: [String] = []
            var records: [AccessRecord] = []
            var bodies: [IncomingBody] = []
        }

        private let contents = Mutex(Contents())

        func park(_ responder: Responder) {
            // The test may resume seconds later, which must not make the request count as slow.
            responder.trace.enter(.wait)
            let woken = contents.withLock { contents in
                contents.parked.append(responder)
                let woken = contents.waiting.filter { $0.count <= contents.parked.count }
                contents.waiting.removeAll { $0.count <= contents.parked.count }
                return woken
            }
            for waiter in woken { waiter.continuation.resume() }
        }

        /// Waits until at least `count` requests are parked.
        func parked(_ count: Int) async -> [Responder] {
            await withCheckedContinuation { continuation in
                let isThere = contents.withLock { contents in
                    if contents.parked.count >= count { return true }
                    contents.waiting.append((count, continuation))
                    return false
                }
                if isThere { continuation.resume() }
            }
            return contents.withLock { $0.parked }
        }

        func keep(_ body: IncomingBody) { contents.withLock { $0.bodies.append(body) } }
        var bodies: [IncomingBody] { contents.withLock { $0.bodies } }

        func clear() {
            let old = contents.withLock { contents in
                defer { contents.parked = [] }
                return contents.parked
            }
            withExtendedLifetime(old) {}
        }

        func log(_ record: AccessRecord) { contents.withLock { $0.records.append(record) } }
        var records: [AccessRecord] { contents.withLock { $0.records } }
    }

    init(
        tls: TLSSettings? = nil,
        _ adjust: (inout HTTPSettings) -> Void = { _ in }
    ) async throws {
        var settings = HTTPSettings()
        // The test client connects from the loopback address and is not a proxy.
        settings.trustedProxies = []
        settings.tickMilliseconds = 20
        adjust(&settings)
        let recorder = Recorder()
        var listeners = [HTTPListener(host: "127.0.0.1", port: 0)]
        if tls != nil { listeners.append(HTTPListener(host: "127.0.0.1", port: 0, isTLS: true)) }
        server = try HTTPServer(
            listeners: listeners,
            settings: settings,
            tls: tls,
            router: Self.routes(recorder),
            accessLog: { recorder.log($0) },
            logger: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
        )
        let addresses = try await server.start()
        port = addresses[0].port
        tlsPort = addresses.count > 1 ? addresses[1].port : nil
        self.recorder = recorder
    }

    func client(from source: String = "127.0.0.1") throws -> RawClient {
        try RawClient(port: port, from: source)
    }

    /// Runs a test with a new server and stops the server afterwards, even if the test throws.
    static func with(
        tls: TLSSettings? = nil,
        _ adjust: (inout HTTPSettings) -> Void = { _ in },
        _ body: (TestServer) async throws -> Void
    ) async throws {
        let test = try await TestServer(tls: tls, adjust)
        do {
            try await withTaskExecutorPreference(BlockingTestExecutor.shared) {
                try await body(test)
            }
        } catch {
            await test.server.stop(withinMilliseconds: 0)
            throw error
        }
        await test.server.stop(withinMilliseconds: 0)
    }

    static func ok(_ text: String) -> HTTPResponse {
        HTTPResponse(json: Array(text.utf8))
    }

    private static func routes(_ recorder: Recorder) -> Router<HTTPRoute> {
        var router = Router<HTTPRoute>()
        router.add(.get, "/hello", HTTPRoute { _, responder in responder.respond(ok("hello")) })
        router.add(
            .post,
            "/echo",
            HTTPRoute { request, responder in responder.respond(HTTPResponse(json: request.body)) }
        )
        router.add(
            .put,
            "/tiny/{name}",
            HTTPRoute(bodyBytesMax: 10) { request, responder in
                responder.respond(ok(request.parameters["name"] ?? ""))
            }
        )
        router.add(
            .post,
            "/guarded",
            HTTPRoute(admit: { $0.bearerToken == "t" ? nil : HTTPResponse(status: 401) }) {
                $1.respond(ok("in"))
            }
        )
        router.add(.get, "/park", HTTPRoute { _, responder in recorder.park(responder) })
        router.add(.get, "/drop", HTTPRoute { _, _ in })
        router.add(
            .get,
            "/wait",
            HTTPRoute { _, responder in
                responder.onDeadline(afterMilliseconds: 100) { responder.respond(ok("waited")) }
            }
        )
        // The pattern is built once so that the handler does not occupy the event loop with it.
        let pattern = (0..<1 << 16).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        router.add(
            .get,
            "/big/{bytes}",
            HTTPRoute { request, responder in
                let count = Int(request.parameters[0]) ?? 0
                var body: [UInt8] = []
                body.reserveCapacity(count)
                while body.count < count {
                    body += pattern.prefix(count - body.count)
                }
                responder.respond(HTTPResponse(status: 200, body: body))
            }
        )
        router.add(
            .get,
            "/who",
            HTTPRoute { request, responder in
                responder.respond(ok("\(request.remoteAddress) \(request.isTLS)"))
            }
        )
        router.add(
            .get,
            "/header",
            HTTPRoute { request, responder in
                var response = ok("")
                response.headers.append(HTTPHeader("X-Echo", request.query("v") ?? "none"))
                responder.respond(response)
            }
        )
        // These routes return JSON of the given size, from either the event loop or another thread.
        for (path, isOnLoop) in [("/json/{bytes}", false), ("/json/{bytes}/loop", true)] {
            router.add(
                .get,
                path,
                HTTPRoute { request, responder in
                    var response = HTTPResponse(json: json(Int(request.parameters[0])!))
                    response.allowsCompression = request.query("secret") == nil
                    if let field = request.query("field") {
                        response.headers.append(HTTPHeader(field, "x"))
                    }
                    guard !isOnLoop else { return responder.respond(response) }
                    DispatchQueue.global().async { [response] in responder.respond(response) }
                }
            )
        }
        addStreams(recorder, pattern, to: &router)
        return router
    }

    private static func addStreams(
        _ recorder: Recorder,
        _ pattern: [UInt8],
        to router: inout Router<HTTPRoute>
    ) {
        // This handler returns the length of the body and the sum of its bytes.
        let sum: HTTPRoute.Handler = { request, responder in
            Task {
                var (count, total) = (0, 0)
                while let bytes = try await request.incoming?.next() {
                    count += bytes.count
                    total = bytes.reduce(total) { $0 &+ Int($1) }
                }
                responder.respond(ok("\(count) \(total)"))
            }
        }
        router.add(.post, "/sum", HTTPRoute(bodyBytesMax: 1 << 26, streamsBody: true, handle: sum))
        router.add(
            .post,
            "/keep",
            HTTPRoute(bodyBytesMax: 1 << 26, streamsBody: true) { request, responder in
                if let body = request.incoming { recorder.keep(body) }
                recorder.park(responder)
            }
        )
        router.add(
            .post,
            "/no",
            HTTPRoute(bodyBytesMax: 1 << 26, streamsBody: true) { _, responder in
                responder.respond(HTTPResponse(status: 403))
            }
        )
        // This route declares `bytes` bytes and produces `made` of them. If `bytes` is not a
        // number, the length is unknown.
        router.add(
            .get,
            "/stream/{bytes}/{made}",
            HTTPRoute { request, responder in
                let (count, made) = (Int(request.parameters[0]), Int(request.parameters[1])!)
                let sent = Mutex(0)
                let source = BodySource(count: count, chunkBytes: 50_000) { take in
                    DispatchQueue.global().async {
                        let chunk = sent.withLock { sent in
                            let chunk = pattern.prefix(min(50_000, made - sent))
                            sent += chunk.count
                            return chunk
                        }
                        take(chunk.isEmpty && count != nil ? nil : Array(chunk))
                    }
                }
                responder.respond(HTTPResponse(headers: [], source: source))
            }
        )
    }

    /// Returns the body that `/json` sends.
    static func json(_ count: Int) -> [UInt8] {
        let words = Array((0..<1_000).map { "\($0 &* 7_919 % 1_000)," }.joined().utf8)
        var bytes = Array("[".utf8)
        while bytes.count < count { bytes += words.prefix(count - bytes.count) }
        bytes[count - 1] = UInt8(ascii: "]")
        return bytes
    }

    /// Returns the body that `/stream` sends.
    static func streamed(_ count: Int) -> [UInt8] {
        let chunk = (0..<50_000).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        var all: [UInt8] = []
        while all.count < count { all += chunk.prefix(count - all.count) }
        return all
    }
}
