import Dispatch
import NIOHPACK
import NIOHTTP2
import Testing

import HTTPService

/// Bodies that are taken, and answers that are made, piece by piece.
@Suite("Streams through HTTP", .serialized, .timeLimit(.minutes(5)))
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

    /// Waits until no more of a body is taken in, or its client is gone.
    private func filled(_ body: IncomingBody, _ test: TestServer) async {
        while !body.isFull, test.server.statistics.requestsInFlight > 0 { await Task.yield() }
    }

    /// Runs a client on a thread of its own: it blocks, and handlers here are tasks.
    private func talk<Result: Sendable>(
        _ test: TestServer,
        _ story: @escaping @Sendable (RawClient) throws -> Result
    ) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            DispatchQueue.global().async {
                continuation.resume(with: Swift.Result { try story(test.client()) })
            }
        }
    }

    @Test(
        "A handler takes a body as it comes, and the connection goes on",
        arguments: [0, 3_000_000]
    )
    func upload(count: Int) async throws {
        try await TestServer.with { test in
            let body = Self.body(count)
            let answers = try await talk(test) { client in
                try client.send(Self.head("/sum", count))
                try client.send(body)
                let sum = try client.answer()?.text
                try client.send(Self.get)
                return [sum, try client.answer()?.text]
            }
            #expect(answers == [Self.sum(body), "hello"])
            #expect(test.desk.records.first?.requestBodyBytes == count)
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A chunked body comes the same way, and is refused where it grows too large")
    func chunked() async throws {
        try await TestServer.with { test in
            let body = Self.body(300_000)
            let (sum, status) = try await talk(test) { client in
                let head = "POST /sum HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                try client.send(head + "493e0\r\n")
                try client.send(body)
                try client.send("\r\n0\r\n\r\n")
                let sum = try client.answer()?.text
                try client.send(head + "4000001\r\n")
                return (sum, try client.answer()?.status)
            }
            #expect(sum == Self.sum(body))
            #expect(status == 413)
            #expect(test.server.statistics.requestsInFlight == 0)
        }
    }

    @Test("A client waits for a handler that takes nothing: little of its body is ever held")
    func backPressure() async throws {
        try await TestServer.with { test in
            let (count, body) = (40_000_000, Self.body(1_000_000))
            async let status = talk(test) { client in
                try client.send(Self.head("/keep", count))
                for _ in 0..<40 { try client.send(body) }
                return try client.answer()?.status
            }
            let responder = await test.desk.parked(1)[0]
            let incoming = test.desk.bodies[0]
            await filled(incoming, test)
            var (taken, largest) = (0, 0)
            repeat {
                // As much as comes meanwhile: without an end, it would be all of it.
                for _ in 0..<1_000 { await Task.yield() }
                let piece = try await incoming.next()
                taken += piece?.count ?? 0
                largest = max(largest, piece?.count ?? 0)
            } while taken < count
            #expect(try await incoming.next() == nil)
            #expect(IncomingBody.bytesMax..<IncomingBody.bytesMax + 64 * 1024 ~= largest)
            responder.respond(TestServer.ok("all"))
            #expect(try await status == 200)
        }
    }

    @Test(
        "A client is not called slow while it waits for the handler, and is when it stalls itself"
    )
    func pace() async throws {
        let adjust = { (settings: inout HTTPSettings) in
            settings.bodyGraceMilliseconds = 1_000
            settings.bodyStallMilliseconds = 1_000
        }
        try await TestServer.with(adjust) { test in
            let (patient, lazy) = (try test.client(), try test.client())
            try patient.send(Self.head("/keep", 300_000))
            try patient.send(Self.body(290_000))
            let responder = await test.desk.parked(1)[0]
            let held = test.desk.bodies[0]
            await filled(held, test)
            try lazy.send(Self.head("/keep", 10) + "12345")
            #expect(try lazy.answer()?.status == 408)
            let lost = test.desk.bodies[1]
            await #expect(throws: IncomingBody.Lost.self) { while try await lost.next() != nil {} }
            // The other one has waited as long.
            var taken = try await held.next()?.count ?? 0
            try patient.send(Self.body(10_000))
            while let bytes = try await held.next() { taken += bytes.count }
            #expect(taken == 300_000)
            responder.respond(TestServer.ok("all"))
            #expect(try patient.answer()?.status == 200)
        }
    }

    @Test(
        "A handler may answer before the body is there: the client reads why, and the connection ends"
    )
    func earlyAnswer() async throws {
        // A busy machine may let the client wait.
        try await TestServer.with({ $0.lingerMilliseconds = 60_000 }) { test in
            let (status, connection) = try await talk(test) { client in
                try client.send(Self.head("/no", 3_000_000))
                try client.send(Self.body(3_000_000))
                let answer = try client.answer()
                return (answer?.status, answer?.header("connection"))
            }
            #expect(status == 403)
            #expect(connection == "close")
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test("A handler is told when its client goes away in the middle of a body")
    func lostClient() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.head("/keep", 10) + "12345")
            _ = await test.desk.parked(1)
            client.reset()
            let body = test.desk.bodies[0]
            await #expect(throws: IncomingBody.Lost.self) { while try await body.next() != nil {} }
            #expect(test.server.statistics.bodyBytesInFlight == 0)
        }
    }

    @Test(
        "An answer that is made while it is sent arrives whole",
        arguments: [1, 50_000, 3_000_001]
    )
    func download(count: Int) async throws {
        try await TestServer.with { test in
            let next = "GET /stream/\(count)/\(count) HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get
            let (answer, hello, empty, last) = try await talk(test) { client in
                try client.send(next)
                let answer = try client.answer()
                let hello = try client.answer()?.text
                try client.send("HEAD /stream/\(count)/0 HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get)
                return (
                    answer, hello, try client.answer(hasBody: false)?.header("content-length"),
                    try client.answer()?.text
                )
            }
            #expect(answer?.header("content-length") == "\(count)")
            #expect(answer?.body == TestServer.streamed(count))
            #expect(test.desk.records.first?.responseBodyBytes == count)
            #expect([hello, last] == ["hello", "hello"])
            #expect(empty == "\(count)")
        }
    }

    @Test("What cannot be made to its end does not pass for whole")
    func brokenDownload() async throws {
        try await TestServer.with { test in
            let isWhole = try await talk(test) { client in
                try client.send("GET /stream/200000/150000 HTTP/1.1\r\nHost: a\r\n\r\n")
                return try client.answer() != nil
            }
            #expect(!isWhole)
        }
    }

    @Test(
        "The same through HTTP/2",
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
            client.ask("POST", "/sum", 1, body: body)
            #expect(await client.answer(1)?.text == Self.sum(body))
            client.ask("GET", "/stream/2500000/2500000", 3)
            #expect(await client.answer(3)?.body == TestServer.streamed(2_500_000))
            client.ask("GET", "/stream/200000/150000", 5)
            #expect(await client.reset(5) == .internalError)
            client.ask("POST", "/keep", 7, body: body)
            let responder = await test.desk.parked(1)[0]
            let incoming = test.desk.bodies[0]
            var (taken, largest) = (0, 0)
            while let bytes = try await incoming.next() {
                taken += bytes.count
                largest = max(largest, bytes.count)
                for _ in 0..<1_000 { await Task.yield() }
            }
            #expect(taken == body.count)
            #expect(largest <= 2 * IncomingBody.bytesMax)
            responder.respond(TestServer.ok("all"))
            #expect(await client.answer(7)?.text == "all")
            client.ask("POST", "/no", 9, body: body)
            #expect(await client.answer(9)?.status == "403")
            client.ask("GET", "/hello", 11)
            #expect(await client.answer(11)?.text == "hello")
            client.ask("GET", "/stream/unknown/120000", 13)
            #expect(await client.answer(13)?.body == TestServer.streamed(120_000))
            #expect(test.server.statistics.bodyBytesInFlight == 0)
            client.close()
        }
    }
}
