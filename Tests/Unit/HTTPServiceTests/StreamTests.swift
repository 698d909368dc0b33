import Dispatch
import NIOHPACK
import NIOHTTP2
import Testing

import HTTPService

/// Tests of streamed request and response bodies.
@Suite("Streamed HTTP bodies", .serialized, .timeLimit(.minutes(5)))
struct StreamTests {
    private static let get = "GET /hello HTTP/1.1\r\nHost: a\r\n\r\n"

    private static func body(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
    }

    private static func sum(_ body: [UInt8]) -> String {
        "\(body.count) \(body.reduce(0) { $0 + Int($1) })"
    }

    private static func head(_ path: String, _ length: Int) -> String {
        "POST \(path) HTTP/1.1\r\nHost: a\r\nContent-Length: \(length)\r\n\r\n"
    }

    /// Waits until the body's buffer is full or its client has disconnected.
    private func filled(_ body: IncomingBody, _ test: TestServer) async {
        while !body.isFull, test.server.statistics.requestsInFlight > 0 { await Task.yield() }
    }

    /// Runs a client on a separate thread, because the client blocks and the handlers in these
    /// tests are tasks.
    private func runClient<Result: Sendable>(
        _ test: TestServer,
        _ script: @escaping @Sendable (RawClient) throws -> Result
    ) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            DispatchQueue.global().async {
                continuation.resume(with: Swift.Result { try script(test.client()) })
            }
        }
    }

    @Test(
        "A handler receives a body as it arrives, and the connection stays open",
        arguments: [0, 3_000_000]
    )
    func upload(count: Int) async throws {
        try await TestServer.with { test in
            let body = Self.body(count)
            let responses = try await runClient(test) { client in
                try client.send(Self.head("/sum", count))
                try client.send(body)
                let sum = try client.response()?.text
                try client.send(Self.get)
                return [sum, try client.response()?.text]
            }
            #expect(responses == [Self.sum(body), "hello"])
            #expect(test.recorder.records.first?.requestBodyBytes == count)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A chunked body is streamed, and is rejected when it exceeds the limit")
    func chunked() async throws {
        try await TestServer.with { test in
            let body = Self.body(300_000)
            let (sum, status) = try await runClient(test) { client in
                let head = "POST /sum HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                try client.send(head + "493e0\r\n")
                try client.send(body)
                try client.send("\r\n0\r\n\r\n")
                let sum = try client.response()?.text
                try client.send(head + "4000001\r\n")
                return (sum, try client.response()?.status)
            }
            #expect(sum == Self.sum(body))
            #expect(status == 413)
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("A slow handler applies back pressure, so little of the body is buffered")
    func backPressure() async throws {
        try await TestServer.with { test in
            let (count, body) = (40_000_000, Self.body(1_000_000))
            async let status = runClient(test) { client in
                try client.send(Self.head("/keep", count))
                for _ in 0..<40 { try client.send(body) }
                return try client.response()?.status
            }
            let responder = await test.recorder.parked(1)[0]
            let incoming = test.recorder.bodies[0]
            await filled(incoming, test)
            var (received, largest) = (0, 0)
            repeat {
                // This lets data accumulate. Without a buffer limit, the whole body would arrive.
                for _ in 0..<1_000 { await Task.yield() }
                let chunk = try await incoming.next()
                received += chunk?.count ?? 0
                largest = max(largest, chunk?.count ?? 0)
            } while received < count
            #expect(try await incoming.next() == nil)
            #expect(IncomingBody.bytesMax..<IncomingBody.bytesMax + 64 * 1024 ~= largest)
            responder.respond(TestServer.ok("all"))
            #expect(try await status == 200)
        }
    }

    @Test(
        "Time spent waiting for the handler does not count as a stall, but a stalled client gets 408"
    )
    func transferRate() async throws {
        let adjust = { (settings: inout HTTPSettings) in
            settings.bodyGraceMilliseconds = 1_000
            settings.bodyStallMilliseconds = 1_000
        }
        try await TestServer.with(adjust) { test in
            let (patient, lazy) = (try test.client(), try test.client())
            try patient.send(Self.head("/keep", 300_000))
            try patient.send(Self.body(290_000))
            let responder = await test.recorder.parked(1)[0]
            let held = test.recorder.bodies[0]
            await filled(held, test)
            try lazy.send(Self.head("/keep", 10) + "12345")
            #expect(try lazy.response()?.status == 408)
            let lost = test.recorder.bodies[1]
            await #expect(throws: IncomingBody.Aborted.self) {
                while try await lost.next() != nil {}
            }
            // The other client has waited equally long, but for the handler.
            var received = try await held.next()?.count ?? 0
            try patient.send(Self.body(10_000))
            while let bytes = try await held.next() { received += bytes.count }
            #expect(received == 300_000)
            responder.respond(TestServer.ok("all"))
            #expect(try patient.response()?.status == 200)
        }
    }

    @Test(
        "A response sent before the body has arrived reaches the client and closes the connection"
    )
    func earlyResponse() async throws {
        // On a busy machine the client may be delayed, so the linger time is long.
        try await TestServer.with({ $0.lingerMilliseconds = 60_000 }) { test in
            let (status, connection) = try await runClient(test) { client in
                try client.send(Self.head("/no", 3_000_000))
                try client.send(Self.body(3_000_000))
                let response = try client.response()
                return (response?.status, response?.header("connection"))
            }
            #expect(status == 403)
            #expect(connection == "close")
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A handler gets an error when its client disconnects in the middle of a body")
    func lostClient() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.head("/keep", 10) + "12345")
            _ = await test.recorder.parked(1)
            client.reset()
            let body = test.recorder.bodies[0]
            await #expect(throws: IncomingBody.Aborted.self) {
                while try await body.next() != nil {}
            }
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test(
        "A streamed response arrives complete",
        arguments: [1, 50_000, 3_000_001]
    )
    func download(count: Int) async throws {
        try await TestServer.with { test in
            let next = "GET /stream/\(count)/\(count) HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get
            let (response, hello, empty, last) = try await runClient(test) { client in
                try client.send(next)
                let response = try client.response()
                let hello = try client.response()?.text
                try client.send("HEAD /stream/\(count)/0 HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get)
                return (
                    response, hello, try client.response(hasBody: false)?.header("content-length"),
                    try client.response()?.text
                )
            }
            #expect(response?.header("content-length") == "\(count)")
            #expect(response?.body == TestServer.streamed(count))
            #expect(test.recorder.records.first?.responseBodyBytes == count)
            #expect([hello, last] == ["hello", "hello"])
            #expect(empty == "\(count)")
        }
    }

    @Test("A streamed response whose source fails does not appear complete")
    func brokenDownload() async throws {
        try await TestServer.with { test in
            let isWhole = try await runClient(test) { client in
                try client.send("GET /stream/200000/150000 HTTP/1.1\r\nHost: a\r\n\r\n")
                return try client.response() != nil
            }
            #expect(!isWhole)
        }
    }

    @Test(
        "Request and response bodies are streamed over HTTP/2",
        .enabled(if: Certificate.hasOpenSSL, Certificate.missingOpenSSL)
    )
    func http2() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings) { test in
            let client = try await HTTP2Client(port: try #require(test.tlsPort))
            client.widenConnection(by: 10_000_000)
            client.write(
                .settings(.settings([.init(parameter: .initialWindowSize, value: 9_000_000)])),
                0
            )
            let body = Self.body(2_500_000)
            client.request("POST", "/sum", 1, body: body)
            #expect(await client.response(1)?.text == Self.sum(body))
            client.request("GET", "/stream/2500000/2500000", 3)
            #expect(await client.response(3)?.body == TestServer.streamed(2_500_000))
            client.request("GET", "/stream/200000/150000", 5)
            #expect(await client.reset(5) == .internalError)
            client.request("POST", "/keep", 7, body: body)
            let responder = await test.recorder.parked(1)[0]
            let incoming = test.recorder.bodies[0]
            var (received, largest) = (0, 0)
            while let bytes = try await incoming.next() {
                received += bytes.count
                largest = max(largest, bytes.count)
                for _ in 0..<1_000 { await Task.yield() }
            }
            #expect(received == body.count)
            #expect(largest <= 2 * IncomingBody.bytesMax)
            responder.respond(TestServer.ok("all"))
            #expect(await client.response(7)?.text == "all")
            client.request("POST", "/no", 9, body: body)
            #expect(await client.response(9)?.status == "403")
            client.request("GET", "/hello", 11)
            #expect(await client.response(11)?.text == "hello")
            client.request("GET", "/stream/unknown/120000", 13)
            #expect(await client.response(13)?.body == TestServer.streamed(120_000))
            #expect(test.server.statistics.bodyBytesInFlight == 0)
            client.close()
        }
    }
}
