import Dispatch
import Egress
import HTTPService
import Logging
import Primitives
import Synchronization
import Testing

/// Tests of `EgressClient`, including its SSRF protection.
@Suite("Outbound requests to user-supplied URLs", .timeLimit(.minutes(5)))
struct EgressTests {
    @Test(
        "Internet addresses are classified as public",
        arguments: [
            "1.1.1.1", "8.8.8.8", "172.15.0.1", "172.32.0.1", "100.63.0.1", "192.0.1.1",
            "198.20.0.1",
            "223.255.255.254", "2606:4700:4700::1111", "2a00:1450:4001:81b::200e",
            "64:ff9b::808:808", "::ffff:8.8.8.8",
        ]
    )
    func publicAddresses(text: String) throws {
        #expect(try #require(IPAddress(text)).isPublic)
    }

    @Test(
        "Private and reserved addresses are not public in any notation",
        arguments: [
            "0.0.0.0", "10.1.2.3", "100.64.0.1", "100.127.255.255", "127.0.0.1", "127.9.9.9",
            "169.254.169.254", "172.16.0.1", "172.31.255.255", "192.0.0.1", "192.0.2.1",
            "192.88.99.1", "192.168.1.1", "198.18.0.1", "198.19.255.255", "198.51.100.1",
            "203.0.113.1", "224.0.0.1", "240.0.0.1", "255.255.255.255", "::", "::1",
            "::ffff:127.0.0.1", "::ffff:a00:1", "::127.0.0.1", "64:ff9b::7f00:1", "64:ff9b::a00:1",
            "64:ff9b:1::1", "100::1", "2001::1", "2001:db8::1", "2002:7f00:1::", "2002:808:808::",
            "3fff::1", "fc00::1", "fd12:3456::1", "fe80::1", "fec0::1", "ff02::1",
            "::ffff:169.254.169.254", "168.63.129.16",
        ]
    )
    func privateAddresses(text: String) throws {
        #expect(try !#require(IPAddress(text)).isPublic)
    }

    // MARK: Requests

    /// Runs `body` with a local web server whose response depends on the request path.
    private func withServer(
        _ body: (_ port: Int, _ seen: Seen) async throws -> Void
    ) async throws {
        let seen = Seen()
        var router = Router<HTTPRoute>()
        router.add(
            .post,
            "/{path...}",
            HTTPRoute { request, responder in
                seen.requests.withLock { $0.append((request.template, request.body)) }
                if let secret = request.header("authorization") {
                    let type = request.header("content-type") ?? ""
                    seen.headers.withLock { $0.append("\(secret) \(type)") }
                }
                let path = request.parameters["path"] ?? ""
                switch path {
                case "away":
                    var response = HTTPResponse(status: 302, json: Array("{}".utf8))
                    response.headers.append(HTTPHeader("Location", "/elsewhere"))
                    responder.respond(response)
                case "long":
                    responder.respond(
                        HTTPResponse(json: [UInt8](repeating: UInt8(ascii: " "), count: 100_000))
                    )
                case "never": seen.kept.withLock { $0.append(responder) }
                default: responder.respond(HTTPResponse(json: Array(#"{"rejected":[]}"#.utf8)))
                }
            }
        )
        router.add(
            .get,
            "/{path...}",
            HTTPRoute { _, responder in responder.respond(HTTPResponse(json: Array("read".utf8))) }
        )
        router.add(
            .put,
            "/{path...}",
            HTTPRoute { request, responder in responder.respond(HTTPResponse(json: request.body)) }
        )
        var logger = Logger(label: "test")
        logger.logLevel = .error
        let server = try HTTPServer(
            listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
            router: router,
            logger: logger
        )
        let port = try await server.start()[0].port
        let result: Result<Void, any Error>
        do {
            try await body(port, seen)
            result = .success(())
        } catch { result = .failure(error) }
        await server.stop(withinMilliseconds: 100)
        try result.get()
    }

    private final class Seen: Sendable {
        let requests = Mutex<[(template: String, body: [UInt8])]>([])
        let headers = Mutex<[String]>([])
        let kept = Mutex<[Responder]>([])
        var count: Int { requests.withLock { $0.count } }
    }

    private func client(
        _ adjust: (inout EgressClient.Settings) -> Void = { _ in }
    ) -> EgressClient {
        var settings = EgressClient.Settings()
        settings.isAllowedPrivateAddress = { $0 == IPAddress("127.0.0.1") }
        adjust(&settings)
        return EgressClient(settings)
    }

    private func post(
        _ client: EgressClient,
        _ url: String
    ) async throws -> Result<EgressResponse, EgressFailure> {
        let url = try #require(NetworkURL(url))
        return await withCheckedContinuation { continuation in
            client.post(Array("{}".utf8), to: url) { continuation.resume(returning: $0) }
        }
    }

    @Test("Responses and redirects are returned unchanged, and oversized or stalled responses fail")
    func responses() async throws {
        try await withServer { port, seen in
            let client = client { $0.timeoutMilliseconds = 1_500 }
            defer { client.stop() }
            let base = "http://127.0.0.1:\(port)/"
            let received = try await post(client, base + "x").get()
            #expect(received.status == 200 && received.body == Array(#"{"rejected":[]}"#.utf8))
            #expect(seen.requests.withLock { $0[0].body } == Array("{}".utf8))
            let redirect = try await post(client, base + "away").get()
            #expect(redirect.status == 302 && redirect.header("location") == "/elsewhere")
            #expect(seen.count == 2, "redirects are not followed")
            #expect(try await post(client, base + "long") == .failure(.tooLarge))
            #expect(try await post(client, base + "never") == .failure(.timedOut))
        }
    }

    @Test("A host name that resolves to loopback is rejected, which prevents DNS rebinding")
    func rebinding() async throws {
        try await withServer { port, seen in
            let addresses = Mutex([IPAddress("8.8.8.8"), IPAddress("127.0.0.1")])
            let client = client {
                $0.isAllowedPrivateAddress = { _ in false }
                $0.resolve = { _ in [addresses.withLock { $0.removeLast() }].compactMap(\.self) }
            }
            defer { client.stop() }
            let outcome = try await post(client, "https://push.example.org:\(port)/x")
            #expect(outcome == .failure(.notAllowed))
            let plain = try await post(client, "http://push.example.org/x")
            #expect(plain == .failure(.notAllowed), "outside nothing goes without TLS")
            #expect(seen.count == 0)
        }
    }

    @Test("A cached address needs no resolver thread, and is checked again for each request")
    func cachedAddress() async throws {
        try await withServer { port, seen in
            let isAllowed = Atomic(true)
            let mayResolve = DispatchSemaphore(value: 0)
            let (lookups, lookup) = AsyncStream.makeStream(of: String.self)
            let client = client {
                $0.resolverThreads = 1
                $0.isAllowedPrivateAddress = { _ in isAllowed.load(ordering: .relaxed) }
                $0.resolve = { host in
                    lookup.yield(host)
                    mayResolve.wait()
                    return host == "push.test" ? [IPAddress("127.0.0.1")].compactMap(\.self) : []
                }
            }
            defer { mayResolve.signal() }
            mayResolve.signal()
            let url = "http://push.test:\(port)/x"
            _ = try await post(client, url).get()
            async let stalled = post(client, "http://slow.test:\(port)/x")
            for await host in lookups where host == "slow.test" { break }
            #expect(try await post(client, url).get().status == 200)
            isAllowed.store(false, ordering: .relaxed)
            #expect(try await post(client, url) == .failure(.notAllowed))
            #expect(seen.count == 2)
            mayResolve.signal()
            #expect(try await stalled == .failure(.unknownHost))
            client.stop()
            #expect(try await post(client, url) == .failure(.stopped))
        }
    }

    @Test("The next address of a host is tried if the first refuses the connection")
    func nextAddress() async throws {
        try await withServer { port, seen in
            let client = client {
                $0.isAllowedPrivateAddress = { _ in true }
                $0.resolve = { _ in ["127.0.0.9", "127.0.0.1"].compactMap { IPAddress($0) } }
            }
            defer { client.stop() }
            let received = try await post(client, "http://push.example.org:\(port)/x").get()
            #expect(received.status == 200 && seen.count == 1)
        }
    }

    @Test(
        "Only a request that allows private addresses reaches one, and a form body is sent unchanged"
    )
    func privateAddressOptIn() async throws {
        try await withServer { port, seen in
            let client = client { $0.isAllowedPrivateAddress = { _ in false } }
            defer { client.stop() }
            let url = try #require(NetworkURL("http://127.0.0.1:\(port)/x"))
            var request = EgressRequest(
                .post(Array("a=b".utf8), type: "application/x-www-form-urlencoded"),
                url
            )
            request.headers = [("Authorization", "Basic eDp5")]
            await #expect(throws: EgressFailure.notAllowed) { try await client.call(request) }
            #expect(seen.count == 0)
            request.allowsPrivateAddress = true
            #expect(try await client.call(request).status == 200)
            #expect(seen.requests.withLock { $0[0].body } == Array("a=b".utf8))
            #expect(
                seen.headers.withLock { $0 } == ["Basic eDp5 application/x-www-form-urlencoded"]
            )
            var read = EgressRequest(.get, url)
            read.allowsPrivateAddress = true
            #expect(try await client.call(read).body == Array("read".utf8))
        }
    }

    @Test("A PUT request sends its body, and a request's own limits replace the client's")
    func putAndLimits() async throws {
        try await withServer { port, _ in
            let client = client { $0.timeoutMilliseconds = 600_000 }
            defer { client.stop() }
            let url = try #require(NetworkURL("http://127.0.0.1:\(port)/never"))
            let body = [UInt8](repeating: 0x20, count: 70_000)
            var request = EgressRequest(.put(body, type: "text/plain"), url)
            await #expect(throws: EgressFailure.tooLarge) { try await client.call(request) }
            request.responseBytesMax = body.count
            #expect(try await client.call(request).body == body)
            var stalled = EgressRequest(.post([], type: "text/plain"), url)
            stalled.timeoutMilliseconds = 50
            await #expect(throws: EgressFailure.timedOut) { try await client.call(stalled) }
        }
    }

    @Test("Cancelling a task ends its request")
    func cancellation() async throws {
        try await withServer { port, _ in
            let client = client { $0.timeoutMilliseconds = 600_000 }
            defer { client.stop() }
            let url = try #require(NetworkURL("http://127.0.0.1:\(port)/never"))
            let (sent, continuation) = AsyncStream.makeStream(of: Void.self)
            var request = EgressRequest(.post([], type: "text/plain"), url)
            request.whenSent = { continuation.finish() }
            let task = Task { [request] in try await client.call(request) }
            for await _ in sent {}
            task.cancel()
            await #expect(throws: EgressFailure.cancelled) { try await task.value }
        }
    }

    @Test("The allowlist matches whole names, subdomains and addresses")
    func allowlist() async throws {
        var policy = EgressPolicy()
        policy.allowedHosts = ["push.example.org", "*.example.com", "::1"]
        for host in ["PUSH.example.org", "a.b.example.com", "0:0::1"] {
            #expect(policy.allows(host))
        }
        for host in ["xpush.example.org", "push.example.org.net", "example.com", "badexample.com"] {
            #expect(!policy.allows(host))
        }
        let client = client { $0.policy = policy }
        defer { client.stop() }
        let outcome = try await post(client, "http://127.0.0.1/")
        #expect(outcome == .failure(.notListed(host: "127.0.0.1")))
    }

    @Test("A host name that does not resolve fails as an unknown host")
    func unknown() async throws {
        let client = client { $0.resolve = { _ in [] } }
        defer { client.stop() }
        #expect(try await post(client, "https://push.example.org/") == .failure(.unknownHost))
    }
}
