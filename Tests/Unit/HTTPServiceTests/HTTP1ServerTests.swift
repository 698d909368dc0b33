import Configuration
import Primitives
import Testing

import HTTPService

/// Tests of the HTTP/1.1 server through real sockets.
@Suite("The HTTP/1 server", .serialized, .timeLimit(.minutes(5)))
struct HTTP1ServerTests {
    private static let get = "GET /hello HTTP/1.1\r\nHost: a\r\n\r\n"

    @Test("A response has a date, a length and the CORS headers")
    func plainResponse() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(Self.get)
            let response = try #require(try client.response())
            #expect(response.status == 200)
            #expect(response.text == "hello")
            #expect(response.header("content-type") == "application/json")
            #expect(response.header("access-control-allow-origin") == "*")
            #expect(response.header("date")?.hasSuffix(" GMT") == true)
            #expect(response.header("connection") == nil)
        }
    }

    @Test(
        "Unknown paths get 404 and wrong methods 405, as Matrix errors that keep the connection open"
    )
    func unknown() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("POST /nope HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc")
            let unknown = try #require(try client.response())
            #expect(unknown.status == 404)
            #expect(unknown.text.contains("\"errcode\":\"M_UNRECOGNIZED\""))
            #expect(unknown.header("access-control-allow-origin") == "*")
            try client.send("DELETE /hello HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get)
            let wrong = try #require(try client.response())
            #expect(wrong.status == 405)
            #expect(wrong.header("allow") == "GET, OPTIONS")
            #expect(try client.response()?.text == "hello")
            #expect(test.recorder.records.map(\.status) == [404, 405, 200])
            #expect(test.recorder.records.map(\.template) == ["", "", "/hello"])
        }
    }

    @Test("OPTIONS gets a preflight response on any path without a handler")
    func preflight() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("OPTIONS /whatever HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get)
            let response = try #require(try client.response(hasBody: false))
            #expect(response.status == 204)
            #expect(
                response.header("access-control-allow-headers")?.contains("Authorization") == true
            )
            #expect(try client.response()?.text == "hello")
        }
    }

    @Test("A HEAD response has the content length of GET and no body")
    func head() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("HEAD /big/100000 HTTP/1.1\r\nHost: a\r\n\r\n" + Self.get)
            let response = try #require(try client.response(hasBody: false))
            #expect(response.header("content-length") == "100000")
            #expect(try client.response()?.text == "hello")
        }
    }

    @Test(
        "The limits on the request line, header size and header count are enforced on a socket",
        arguments: [-1, 0, 1]
    )
    func headLimits(over: Int) async throws {
        try await TestServer.with { test in
            let settings = HTTPSettings()
            let line = settings.limits.requestLineBytes + over - "GET /hello? HTTP/1.1".utf8.count
            let long = try test.client()
            let query = String(repeating: "q", count: line)
            try long.send("GET /hello?\(query) HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(try long.response()?.status == (over > 0 ? 414 : 200))

            let wide = try test.client()
            let room = settings.limits.headerBytes + over - "Host: a\r\nX: \r\n".utf8.count
            let value = String(repeating: "v", count: room)
            try wide.send("GET /hello HTTP/1.1\r\nHost: a\r\nX: \(value)\r\n\r\n")
            #expect(try wide.response()?.status == (over > 0 ? 431 : 200))

            let many = try test.client()
            let fields = String(
                repeating: "X: y\r\n",
                count: settings.limits.headerCount - 1 + over
            )
            try many.send("GET /hello HTTP/1.1\r\nHost: a\r\n\(fields)\r\n")
            #expect(try many.response()?.status == (over > 0 ? 431 : 200))
        }
    }

    @Test("A body is accepted up to its route's limit", arguments: [9, 10, 11])
    func bodyLimits(bytes: Int) async throws {
        try await TestServer.with { test in
            let body = String(repeating: "b", count: bytes)
            let expected = bytes > 10 ? 413 : 200
            let plain = try test.client()
            try plain.send(
                "PUT /tiny/x HTTP/1.1\r\nHost: a\r\nContent-Length: \(bytes)\r\n\r\n\(body)"
            )
            let response = try #require(try plain.response())
            #expect(response.status == expected)
            #expect(response.header("connection") == (bytes > 10 ? "close" : nil))
            let chunked = try test.client()
            let size = String(bytes, radix: 16)
            try chunked.send(
                "PUT /tiny/x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                    + "\(size)\r\n\(body)\r\n0\r\n\r\n"
            )
            #expect(try chunked.response()?.status == expected)
        }
    }

    @Test("An oversized body gets 413 even if the client keeps sending it")
    func earlyRefusal() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 3000000\r\n\r\n")
            try client.send([UInt8](repeating: 0, count: 3_000_000))
            #expect(try client.response()?.status == 413)
            client.shutdownSending()
            #expect(try client.closes())
        }
    }

    @Test(
        "A possible request smuggling attempt gets 400 and closes the connection",
        arguments: [
            "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            "POST /echo HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
            "GET /hello HTTP/1.1\r\nHost: a\r\nX: y\r\n z\r\n\r\n",
            "GET /hello HTTP/1.1\nHost: a\n\n",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            "\u{16}\u{3}\u{1}\n",
        ]
    )
    func smuggling(text: String) async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(text)
            let response = try #require(try client.response())
            #expect(response.status == 400)
            #expect(response.header("connection") == "close")
            #expect(response.text.contains("errcode"))
            // The server must not parse the following bytes as a request.
            try client.send(Self.get)
            client.shutdownSending()
            #expect(try client.closes())
            #expect(test.server.statistics.requests == 0)
        }
    }

    @Test("Responses to pipelined requests are sent in request order")
    func pipelining() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let park = "GET /park HTTP/1.1\r\nHost: a\r\n\r\n"
            let echo = "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nok"
            try client.send("\r\n" + park + echo + Self.get + park)
            let first = await test.recorder.parked(1)
            #expect(test.server.statistics.requests == 1)
            first[0].respond(TestServer.ok("first"))
            #expect(try client.response()?.text == "first")
            #expect(try client.response()?.text == "ok")
            #expect(try client.response()?.text == "hello")
            await test.recorder.parked(2)[1].respond(TestServer.ok("last"))
            #expect(try client.response()?.text == "last")
        }
    }

    @Test("Batched responses are sent on all event loops, and only when the batch ends")
    func together() async throws {
        try await TestServer.with { test in
            let clients = try (0..<8).map { _ in try test.client() }
            for client in clients { try client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n") }
            let parked = await test.recorder.parked(clients.count)
            var respondedInside = -1
            HTTPServer.batchingResponses {
                // When batches are nested, only the end of the outer one sends the responses.
                HTTPServer.batchingResponses {
                    for responder in parked { responder.respond(TestServer.ok("yes")) }
                }
                respondedInside = test.recorder.records.count
            }
            #expect(respondedInside == 0)
            for client in clients { #expect(try client.response()?.text == "yes") }
            try clients[0].send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n")
            await test.recorder.parked(clients.count + 1)[clients.count].respond(
                TestServer.ok("alone")
            )
            #expect(try clients[0].response()?.text == "alone")
        }
    }

    @Test("A client that pipelines beyond the read-ahead limit still receives every response")
    func readAhead() async throws {
        try await TestServer.with({ $0.pipelineBytesMax = 4096 }) { test in
            let client = try test.client()
            try client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n")
            let parked = await test.recorder.parked(1)
            let count = 2_000
            try client.send(String(repeating: Self.get, count: count))
            parked[0].respond(TestServer.ok("go"))
            #expect(try client.response()?.text == "go")
            for _ in 0..<count { #expect(try client.response()?.text == "hello") }
        }
    }

    @Test("A request that arrives one byte at a time is parsed")
    func singleBytes() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let text =
                "POST /echo HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                + "3\r\nabc\r\n2;x\r\nde\r\n0\r\n\r\n" + Self.get
            for byte in text.utf8 { try client.send([byte]) }
            #expect(try client.response()?.text == "abcde")
            #expect(try client.response()?.text == "hello")
        }
    }

    @Test("Large responses arrive complete on keep-alive and closing connections")
    func largeResponse() async throws {
        try await TestServer.with { test in
            for connection in ["keep-alive", "close"] {
                let client = try RawClient(port: test.port, receiveBufferBytes: 4096)
                try client.send(
                    "GET /big/3000001 HTTP/1.1\r\nHost: a\r\nConnection: \(connection)\r\n\r\n"
                )
                let body = try #require(try client.response()).body
                #expect(body.count == 3_000_001)
                #expect(
                    body == (0..<3_000_001).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
                )
                if connection == "close" { #expect(try client.closes()) }
            }
        }
    }

    @Test("Expect: 100-continue gets either 100 Continue or an early rejection")
    func expectContinue() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let head = "HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n"
            try client.send("POST /echo \(head)\r\n")
            #expect(try client.response(hasBody: false)?.status == 100)
            try client.send("hi")
            #expect(try client.response()?.text == "hi")
            try client.send("POST /guarded \(head)\r\n")
            #expect(try client.response()?.status == 401)
            #expect(try client.closes())
            let admitted = try test.client()
            try admitted.send("POST /guarded \(head)Authorization: Bearer t\r\n\r\n")
            #expect(try admitted.response(hasBody: false)?.status == 100)
            try admitted.send("hi")
            #expect(try admitted.response()?.text == "in")
        }
    }

    @Test(
        "A request rejected by its head has its small body discarded, and the connection stays open"
    )
    func admission() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("POST /guarded HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n")
            try client.send("hello" + Self.get)
            #expect(try client.response()?.status == 401)
            #expect(try client.response()?.text == "hello")
        }
    }

    @Test("A client-supplied value cannot split a response header")
    func responseSplitting() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            try client.send("GET /header?v=a%0d%0aSet-Cookie:%20x HTTP/1.1\r\nHost: a\r\n\r\n")
            let response = try #require(try client.response())
            #expect(response.header("x-echo") == "aSet-Cookie: x")
            #expect(response.header("set-cookie") == nil)
        }
    }

    @Test("Forwarding headers are honoured only from a trusted proxy")
    func forwarded() async throws {
        let request =
            "GET /who HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 1.1.1.1, 9.9.9.9\r\n"
            + "X-Forwarded-Proto: https\r\n\r\n"
        try await TestServer.with { test in
            let client = try test.client()
            try client.send(request)
            #expect(try client.response()?.text == "127.0.0.1 false")
        }
        try await TestServer.with({ $0.trustedProxies = [IPNetwork("127.0.0.0/8")!] }) { test in
            let client = try test.client()
            try client.send(request)
            #expect(try client.response()?.text == "9.9.9.9 true")
            for (marks, status) in [(30, 200), (31, 400)] {
                let hop = "x" + String(repeating: "\u{301}", count: marks) + ", 9.9.9.9"
                try client.send("GET /who HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: \(hop)\r\n\r\n")
                #expect(try client.response()?.status == status)
            }
            let refused = try #require(test.recorder.records.first { $0.status == 400 })
            #expect(refused.remoteAddress == IPAddress("9.9.9.9"))
        }
    }
}
