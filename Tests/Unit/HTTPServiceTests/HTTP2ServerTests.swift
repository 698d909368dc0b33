import Configuration
import NIOCore
import NIOHPACK
import NIOHTTP2
import Testing

import HTTPService

/// Tests of the HTTP/2 server over TLS, using a frame-level client.
@Suite(
    "The HTTP/2 server over TLS",
    .serialized,
    .timeLimit(.minutes(5)),
    .enabled(if: Certificate.hasOpenSSL, Certificate.missingOpenSSL)
)
struct HTTP2ServerTests {
    private func with(
        _ adjust: (inout HTTPSettings) -> Void = { _ in },
        _ body: (TestServer, HTTP2Client) async throws -> Void
    ) async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings, adjust) { test in
            let client = try await HTTP2Client(port: try #require(test.tlsPort))
            try await body(test, client)
            client.close()
        }
    }

    @Test("HTTP/2 requests and bodies are delivered, and responses have the common headers")
    func plain() async throws {
        try await with { test, client in
            client.request("GET", "/hello", 1)
            client.request("POST", "/echo", 3, body: Array("some".utf8))
            client.request("GET", "/who", 5)
            let hello = try #require(await client.response(1))
            #expect(hello.status == "200")
            #expect(hello.text == "hello")
            #expect(hello.headers.first(name: "access-control-allow-origin") == "*")
            #expect(hello.headers.first(name: "date")?.hasSuffix("GMT") == true)
            #expect(hello.headers.first(name: "content-length") == "5")
            #expect(await client.response(3)?.text == "some")
            #expect(await client.response(5)?.text == "127.0.0.1 true")
            #expect(test.recorder.records.allSatisfy { $0.isHTTP2 && $0.isTLS })
        }
    }

    @Test("Each HTTP/2 stream gets its response as soon as it is ready")
    func interleaved() async throws {
        try await with { test, client in
            client.request("GET", "/park", 1)
            let parked = await test.recorder.parked(1)
            client.request("GET", "/hello", 3)
            #expect(await client.response(3)?.text == "hello")
            parked[0].respond(TestServer.ok("later"))
            #expect(await client.response(1)?.text == "later")
        }
    }

    @Test("Large bodies pass through HTTP/2 flow control in both directions")
    func large() async throws {
        try await with({ $0.limits.bodyBytes = 3_000_000 }) { test, client in
            client.widenConnection(by: 10_000_000)
            let body = (0..<2_500_000).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
            client.write(
                .settings(.settings([.init(parameter: .initialWindowSize, value: 9_000_000)])),
                0
            )
            client.request("POST", "/echo", 1, body: body)
            let response = try #require(await client.response(1))
            #expect(response.body == body)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("Unread responses count towards the limit across all streams of a connection")
    func responsesInFlight() async throws {
        try await with({ $0.responseBytesInFlightMax = 250_000 }) { test, client in
            // The flow control windows keep their default of 65,535 bytes for all streams together.
            client.request("GET", "/big/200000", 1)
            while test.server.statistics.responseBytesInFlight == 0 { await Task.yield() }
            client.request("GET", "/big/100000", 3)
            while test.recorder.records.count < 2 { await Task.yield() }
            #expect(test.recorder.records.map(\.status) == [200, 503])
            #expect(test.server.statistics.responseBytesInFlight == 200_000)
            client.widenConnection(by: 1_000_000)
            client.write(.windowUpdate(windowSizeIncrement: 1_000_000), 1)
            #expect(await client.response(1)?.body.count == 200_000)
            #expect(await client.response(3)?.status == "503")
            // The client can read the data before the server's write has completed.
            while test.server.statistics.responseBytesInFlight > 0 { await Task.yield() }
        }
    }

    @Test("A head that awaits its body counts towards the limit at its decompressed size")
    func headsInFlight() async throws {
        try await with({ $0.bodyBytesInFlightMax = 25_000 }) { test, client in
            let long = [("x-long", String(repeating: "a", count: 10_000))]
            client.request("POST", "/echo", 1, fields: long, endsStream: false)
            client.request("POST", "/echo", 3, fields: long, endsStream: false)
            client.request("POST", "/echo", 5, fields: long, endsStream: false)
            #expect(await client.response(5)?.status == "503")
            #expect(test.server.statistics.bodyBytesInFlight > 20_000)
            client.send([1], 1, isLast: true)
            #expect(await client.response(1)?.status == "200")
            #expect(test.server.statistics.bodyBytesInFlight < 20_000)
        }
    }

    @Test("HTTP/2 enforces the same request limits as HTTP/1")
    func limits() async throws {
        try await with { _, client in
            let settings = HTTPSettings()
            let room = settings.limits.requestLineBytes - "/hello?".utf8.count
            // The server's header size setting applies only after the client has acknowledged it.
            client.request("GET", "/hello", 1)
            #expect(await client.response(1)?.status == "200")
            client.request("GET", "/hello?" + String(repeating: "q", count: room), 17)
            client.request("GET", "/hello?" + String(repeating: "q", count: room + 1), 19)
            #expect(await client.response(17)?.status == "200")
            #expect(await client.response(19)?.status == "414")
            let fields = (0..<settings.limits.headerCount).map { ("x-\($0)", "y") }
            // The authority counts as the Host field.
            client.request("GET", "/hello", 21, fields: Array(fields.dropLast()))
            client.request("GET", "/hello", 23, fields: fields)
            #expect(await client.response(21)?.status == "200")
            #expect(await client.response(23)?.status == "431")
            client.request("PUT", "/tiny/x", 25, body: [UInt8](repeating: 0, count: 10))
            client.request("PUT", "/tiny/x", 27, body: [UInt8](repeating: 0, count: 11))
            client.request("PUT", "/tiny/x", 29, fields: [("content-length", "11")], body: [])
            #expect(await client.response(25)?.status == "200")
            #expect(await client.response(27)?.status == "413")
            #expect(await client.response(29)?.status == "413")
            client.request("GET", "/hello", 31)
            #expect(await client.response(31)?.status == "200")
        }
    }

    @Test("Malformed heads and bodies of the wrong length get 400 and reach no route")
    func malformed() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings, { _ in }) { test in
            let port = try #require(test.tlsPort)
            let client = try await HTTP2Client(port: port, headerBlockValidation: false)
            let marks = String(repeating: "\u{301}\u{316}", count: 100)
            let valid = [(":method", "POST"), (":path", "/echo"), (":scheme", "https")]
            let additions = [
                (":path", "/echo"), (":status", "200"), (":", "a"), ("Upper", "a"), (marks, "a"),
                ("te", "gzip"), ("te", marks), ("connection", "close"), ("a", "b\r\nc"),
                ("content-length", marks), ("content-length", "1"), ("content-length", "3"),
            ]
            var heads = additions.map { valid + [$0] }
            heads.append(Array(valid.dropLast()))
            heads.append([("a", "b")] + valid)
            heads.append([(":method", marks)] + Array(valid.dropFirst()))
            for (index, head) in heads.enumerated() {
                let id = HTTP2StreamID(1 + 2 * index)
                client.write(.headers(.init(headers: HPACKHeaders(head))), id)
                client.send([1, 2], id, isLast: true)
                #expect(await client.response(id)?.status == "400", "\(head)")
            }
            client.request("POST", "/echo", 101, fields: [("content-length", "1")])
            #expect(await client.response(101)?.status == "400")
            client.close()
        }
    }

    @Test("A rejected upload gets its response, and then the stream is reset with NO_ERROR")
    func earlyRefusal() async throws {
        try await with { _, client in
            client.request(
                "PUT",
                "/tiny/x",
                1,
                fields: [("content-length", "100")],
                endsStream: false
            )
            #expect(await client.response(1)?.status == "413")
            #expect(await client.reset(1) == .noError)
            client.request("HEAD", "/hello", 3)
            let head = try #require(await client.response(3))
            #expect(head.body.isEmpty)
            #expect(head.headers.first(name: "content-length") == "5")
        }
    }

    @Test("Unknown paths, wrong methods and preflights get the same responses as over HTTP/1")
    func refusals() async throws {
        try await with { _, client in
            client.request("GET", "/nope", 1)
            client.request("POST", "/hello", 3, body: [])
            client.request("OPTIONS", "/nope", 5)
            client.request("GET", "/drop", 7)
            #expect(await client.response(1)?.status == "404")
            #expect(await client.response(3)?.headers.first(name: "allow") == "GET, OPTIONS")
            #expect(await client.response(5)?.status == "204")
            #expect(await client.response(7)?.status == "500")
        }
    }

    @Test("A reset stream fires onClose, and its response is dropped")
    func resetStream() async throws {
        try await with { test, client in
            client.request("GET", "/park", 1)
            let parked = await test.recorder.parked(1)
            let (stream, continuation) = AsyncStream<Void>.makeStream()
            parked[0].onClose { continuation.finish() }
            client.write(.rstStream(.cancel), 1)
            for await _ in stream {}
            #expect(parked[0].isClosed)
            parked[0].respond(TestServer.ok("late"))
            client.request("GET", "/hello", 3)
            #expect(await client.response(3)?.text == "hello")
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("Too many stream resets close the connection")
    func rapidReset() async throws {
        try await with({ $0.limits.http2ResetsPer10Seconds = 20 }) { test, client in
            for index in 0..<200 {
                let id = HTTP2StreamID(1 + 2 * index)
                client.request("GET", "/park", id)
                client.write(.rstStream(.cancel), id)
            }
            #expect(await client.goAway()?.1 == .enhanceYourCalm)
            await client.closed()
            while test.server.statistics.connectionsOpen > 0 { await Task.yield() }
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("A slow body gets 408 and affects only its own stream")
    func slowBody() async throws {
        try await with({ $0.bodyGraceMilliseconds = 100 }) { _, client in
            client.request("POST", "/echo", 1, endsStream: false)
            client.send([1], 1, isLast: false)
            #expect(await client.response(1)?.status == "408")
            client.request("GET", "/hello", 3)
            #expect(await client.response(3)?.text == "hello")
        }
    }

    @Test("An HTTP/2 body that stalls after a fast start gets 408 at the stall timeout")
    func stalledBody() async throws {
        try await with({
            $0.bodyStallMilliseconds = 200
            $0.bodyGraceMilliseconds = 100
            $0.limits.bodyBytesPerSecond = 100
        }) { test, client in
            client.request("POST", "/echo", 1, endsStream: false)
            client.send([UInt8](repeating: 1, count: 16_000), 1, isLast: false)
            let start = ContinuousClock.now
            #expect(await client.response(1)?.status == "408")
            // At the minimum rate, these bytes would allow almost three minutes.
            #expect(ContinuousClock.now - start < .seconds(60))
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A drain sends GOAWAY, finishes the open streams and closes the connection")
    func drain() async throws {
        try await with { test, client in
            client.request("GET", "/park", 1)
            let parked = await test.recorder.parked(1)
            test.server.beginDrain()
            let goAway = await client.goAway()
            #expect(goAway?.0 == 1)
            #expect(goAway?.1 == .noError)
            parked[0].respond(TestServer.ok("done"))
            #expect(await client.response(1)?.text == "done")
            await client.closed()
        }
    }

    @Test("A lost connection closes all of its streams")
    func lost() async throws {
        try await with { test, client in
            client.request("GET", "/park", 1)
            client.request("GET", "/park", 3)
            let parked = await test.recorder.parked(2)
            client.close()
            while !parked.allSatisfy(\.isClosed) { await Task.yield() }
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("An idle HTTP/2 connection receives GOAWAY and is closed")
    func idle() async throws {
        try await with({ $0.idleTimeoutMilliseconds = 100 }) { _, client in
            client.request("GET", "/hello", 1)
            #expect(await client.response(1)?.text == "hello")
            #expect(await client.goAway()?.1 == .noError)
            await client.closed()
        }
    }
}
