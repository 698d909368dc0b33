import Foundation
import NIOHPACK
import NIOHTTP2
import Programs
import Testing

import HTTPService

/// Tests of gzip compression of large responses.
@Suite("Response compression", .timeLimit(.minutes(2)))
struct CompressionTests {
    /// Decompresses the bytes with the `gzip` program, an independent implementation.
    private func decompressed(_ bytes: [UInt8]) throws -> [UInt8] {
        let path = NSTemporaryDirectory() + "/packed-\(UUID().uuidString).gz"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try Data(bytes).write(to: URL(fileURLWithPath: path))
        let (output, hasSucceeded) = try Program(["gzip", "-dc", path]).finish()
        #expect(hasSucceeded)
        return output
    }

    private func request(
        _ client: RawClient,
        _ path: String,
        _ codings: String? = "gzip, deflate, br",
        method: String = "GET"
    ) throws -> RawClient.Response {
        let field = codings.map { "Accept-Encoding: \($0)\r\n" } ?? ""
        try client.send("\(method) \(path) HTTP/1.1\r\nHost: a\r\n\(field)\r\n")
        return try #require(try client.response(hasBody: method != "HEAD"))
    }

    @Test(
        "A compressed HTTP/1.1 response is smaller and decompresses to the original",
        arguments: [4_097, 65_000, 3_000_000]
    )
    func roundTrip(count: Int) async throws {
        try await TestServer.with { test in
            let client = try test.client()
            let response = try request(client, "/json/\(count)")
            #expect(response.header("content-encoding") == "gzip")
            #expect(response.header("vary") == "Accept-Encoding")
            #expect(response.header("content-type") == "application/json")
            #expect(response.body.count < count * 2 / 3)
            #expect(try decompressed(response.body) == TestServer.json(count))
            #expect(test.recorder.records.last?.responseBodyBytes == response.body.count)
            // The connection stays usable, and a HEAD request reports the same length and encoding.
            let head = try request(client, "/json/\(count)", method: "HEAD")
            #expect(head.header("content-length") == "\(response.body.count)")
            #expect(head.header("content-encoding") == "gzip")
            #expect(try request(client, "/hello").text == "hello")
        }
    }

    @Test("A response is compressed only if the client's Accept-Encoding allows gzip")
    func acceptEncoding() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            for codings in [nil, "identity", "gzip;q=0", "br, gzip; q=0.000, *", "*;q=0", "x-gzip"]
            {
                let response = try request(client, "/json/9000", codings)
                #expect(response.header("content-encoding") == nil, "\(codings ?? "")")
                #expect(response.header("vary") == "Accept-Encoding")
                #expect(response.body == TestServer.json(9_000))
            }
            for codings in ["GZIP", "br;q=1.0, gzip;q=0.8", "*", "deflate , gzip", "gzip;q=0.01"] {
                let response = try request(client, "/json/9000", codings)
                #expect(response.header("content-encoding") == "gzip", "\(codings)")
            }
        }
    }

    @Test("Short, secret, non-text, ETag, range and already encoded responses are not compressed")
    func exceptions() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            for path in [
                "/json/4096", "/json/9000?secret=1", "/json/9000?field=ETag",
                "/json/9000?field=Content-Range", "/json/9000?field=Content-Encoding", "/big/9000",
                "/stream/9000/9000",
            ] {
                let response = try request(client, path)
                #expect(response.header("content-encoding") != "gzip", "\(path)")
                #expect(response.header("vary") == nil, "\(path)")
                #expect(response.body.count == (path.contains("4096") ? 4_096 : 9_000), "\(path)")
            }
        }
    }

    @Test("An event loop compresses small responses and sends large ones uncompressed")
    func loop() async throws {
        try await TestServer.with { test in
            let client = try test.client()
            #expect(try request(client, "/json/9000/loop").header("content-encoding") == "gzip")
            let large = try request(client, "/json/100000/loop")
            #expect(large.header("content-encoding") == nil)
            #expect(large.body == TestServer.json(100_000))
        }
    }

    @Test("Responses are compressed over HTTP/2 if the client accepts gzip")
    func http2() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings) { test in
            let client = try await HTTP2Client(port: try #require(test.tlsPort))
            defer { client.close() }
            client.request("GET", "/json/20000", 1, fields: [("accept-encoding", "gzip")])
            client.request("GET", "/json/20000", 3)
            let (compressed, plain) = (await client.response(1), await client.response(3))
            #expect(compressed?.headers.first(name: "content-encoding") == "gzip")
            #expect(
                compressed?.headers.first(name: "content-length")
                    == "\(compressed?.body.count ?? 0)"
            )
            #expect(try decompressed(compressed?.body ?? []) == TestServer.json(20_000))
            #expect(plain?.headers.first(name: "content-encoding") == nil)
            #expect(plain?.body == TestServer.json(20_000))
        }
    }
}
