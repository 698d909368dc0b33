import Foundation
import NIOHPACK
import NIOHTTP2
import Programs
import Testing

import HTTPService

@Suite("Large answers are packed for who unpacks them", .timeLimit(.minutes(2)))
struct PackingTests {
    /// Unpacked by another implementation.
    private func unpacked(_ bytes: [UInt8]) throws -> [UInt8] {
        let path = NSTemporaryDirectory() + "/packed-\(UUID().uuidString).gz"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try Data(bytes).write(to: URL(fileURLWithPath: path))
        let (output, hasSucceeded) = try Program(["gzip", "-dc", path]).finish()
        #expect(hasSucceeded)
        return output
    }

    private func ask(
        _ client: RawClient,
        _ path: String,
        _ codings: String? = "gzip, deflate, br",
        method: String = "GET"
    ) throws -> RawClient.Answer {
        let field = codings.map { "Accept-Encoding: \($0)\r\n" } ?? ""
        try client.send("\(method) \(path) HTTP/1.1\r\nHost: a\r\n\(field)\r\n")
        return try #require(try client.answer(hasBody: method != "HEAD"))
    }

    @Test("It is what it was, smaller, on HTTP/1.1", arguments: [4_097, 65_000, 3_000_000])
    func there(count: Int) async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let answer = try ask(client, "/json/\(count)")
            #expect(answer.header("content-encoding") == "gzip")
            #expect(answer.header("vary") == "Accept-Encoding")
            #expect(answer.header("content-type") == "application/json")
            #expect(answer.body.count < count * 2 / 3)
            #expect(try unpacked(answer.body) == TestServer.json(count))
            #expect(test.desk.records.last?.responseBodyBytes == answer.body.count)
            // The connection goes on, and a HEAD promises the same.
            let head = try ask(client, "/json/\(count)", method: "HEAD")
            #expect(head.header("content-length") == "\(answer.body.count)")
            #expect(head.header("content-encoding") == "gzip")
            #expect(try ask(client, "/hello").text == "hello")
        }
    }

    @Test("Who does not ask for it, or refuses it, gets what was made")
    func asMade() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            for codings in [nil, "identity", "gzip;q=0", "br, gzip; q=0.000, *", "*;q=0", "x-gzip"]
            {
                let answer = try ask(client, "/json/9000", codings)
                #expect(answer.header("content-encoding") == nil, "\(codings ?? "")")
                #expect(answer.header("vary") == "Accept-Encoding")
                #expect(answer.body == TestServer.json(9_000))
            }
            for codings in ["GZIP", "br;q=1.0, gzip;q=0.8", "*", "deflate , gzip", "gzip;q=0.01"] {
                let answer = try ask(client, "/json/9000", codings)
                #expect(answer.header("content-encoding") == "gzip", "\(codings)")
            }
        }
    }

    @Test("What is short, secret, no text, or named by its bytes stays as it is")
    func exceptions() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            for path in [
                "/json/4096", "/json/9000?secret=1", "/json/9000?field=ETag",
                "/json/9000?field=Content-Range", "/json/9000?field=Content-Encoding", "/big/9000",
                "/stream/9000/9000",
            ] {
                let answer = try ask(client, path)
                #expect(answer.header("content-encoding") != "gzip", "\(path)")
                #expect(answer.header("vary") == nil, "\(path)")
                #expect(answer.body.count == (path.contains("4096") ? 4_096 : 9_000), "\(path)")
            }
        }
    }

    @Test("An event loop packs what is quickly done, and leaves the rest")
    func loop() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            #expect(try ask(client, "/json/9000/loop").header("content-encoding") == "gzip")
            let large = try ask(client, "/json/100000/loop")
            #expect(large.header("content-encoding") == nil)
            #expect(large.body == TestServer.json(100_000))
        }
    }

    @Test("It is the same on HTTP/2")
    func http2() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings) { test in
            let client = try await HTTP2Client(port: try #require(test.tlsPort))
            defer { client.close() }
            client.ask("GET", "/json/20000", 1, fields: [("accept-encoding", "gzip")])
            client.ask("GET", "/json/20000", 3)
            let (packed, plain) = (await client.answer(1), await client.answer(3))
            #expect(packed?.headers.first(name: "content-encoding") == "gzip")
            #expect(packed?.headers.first(name: "content-length") == "\(packed?.body.count ?? 0)")
            #expect(try unpacked(packed?.body ?? []) == TestServer.json(20_000))
            #expect(plain?.headers.first(name: "content-encoding") == nil)
            #expect(plain?.body == TestServer.json(20_000))
        }
    }
}
