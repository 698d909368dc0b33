import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Testing

@Suite("Whom a list keeps out")
struct ListRefusalTests {
    /// What clients need to stay logged in, and what only takes access away.
    private static let open = [
        "/refresh", "/warbler/token", "/auth_metadata", "/openid-configuration", "/warbler/keys",
        "/versions",
        "/.well-known/matrix/client", "/warbler/revoke", "/warbler/logout/{provider}",
    ]

    private func deny(_ scope: ListScope, at server: TestServer) async throws {
        let change = ChangeList(
            scope,
            .deny,
            Networks([IPNetwork(address: IPAddress(number: 0xFFFF_7F00_0009))]),
            by: nil
        )
        _ = try await server.gateway.perform(.changeList(change), in: .control)
    }

    @Test("Every route but a few answers 403, with a token and without", arguments: [true, false])
    func everyRoute(hasToken: Bool) async throws {
        try await TestServer.run {
            $0.limits.longPollMilliseconds = 1_000
        } _: { server in
            let token = hasToken ? try await server.user("alice").token : nil
            try await deny(ListScope(), at: server)
            // Each is answered late.
            let clients = WorkerPool(threads: 64)
            defer { clients.stop() }
            await withTaskGroup(of: Void.self) { group in
                for (method, template, _) in TestServer.routes where !template.contains("/r0/") {
                    group.addTask {
                        let path = template.filter { !"{}".contains($0) }
                        let answer: TestResponse? = await withCheckedContinuation { continuation in
                            clients.submit {
                                continuation.resume(
                                    returning: try? exchange(
                                        server.port,
                                        method.name,
                                        path,
                                        method == .get ? nil : "{}",
                                        token: token,
                                        from: "127.0.0.9"
                                    )
                                )
                            }
                        }
                        let isRefused =
                            answer?.status == 403
                            && answer?.text.contains("from this network") == true
                        let isOpen = Self.open.contains { template.hasSuffix($0) }
                        #expect(answer != nil && isRefused != isOpen, "\(method.name) \(template)")
                    }
                }
            }
        }
    }

    @Test("A token that has run out gets 403 there as well, and is renewed from there")
    func ended() async throws {
        try await TestServer.run {
            $0.renewedTokenMilliseconds = 0
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            let code = try await browser.letIn(app, "alice")
            try await deny(ListScope(role: .person), at: server)
            let (path, me) = (
                "/_matrix/client/unstable/warbler/token", "/_matrix/client/v3/account/whoami"
            )
            try await server.ask("POST", path, form(app.exchange(of: code)), from: "127.0.0.9")
                .expect(403)
            let tokens = try await app.tokens(for: code).expect(200)
            let token = tokens["access_token"]?.string
            try await server.ask("GET", me, token: token).expect(401)
            try await server.ask("GET", me, token: token, from: "127.0.0.9").expect(
                403,
                "M_FORBIDDEN"
            )
            let renewal = [
                "grant_type": "refresh_token",
                "refresh_token": tokens["refresh_token"]?.string ?? "",
            ]
            try await server.ask("POST", path, form(renewal), from: "127.0.0.9").expect(200)
        }
    }
}
