import Configuration
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Testing

/// Tests of the requests that an IP deny rule blocks.
@Suite("IP rule enforcement")
struct IPRuleEnforcementTests {
    /// The routes that are exempt because clients need them to stay logged in or because they only
    /// revoke access.
    private static let open = [
        "/refresh", "/warbler/token", "/auth_metadata", "/openid-configuration", "/warbler/keys",
        "/versions",
        "/.well-known/matrix/client", "/warbler/revoke", "/warbler/logout/{provider}",
    ]

    private func deny(_ scope: IPRuleScope, at server: TestServer) async throws {
        let change = ChangeIPRules(
            scope,
            .deny,
            Networks([IPNetwork(address: IPAddress(number: 0xFFFF_7F00_0009))]),
            by: nil
        )
        _ = try await server.gateway.perform(.changeIPRules(change), in: .control)
    }

    @Test(
        "A denied address receives 403 on every route except the exempt ones, with or without a token",
        arguments: [true, false]
    )
    func everyRoute(hasToken: Bool) async throws {
        try await TestServer.run {
            $0.limits.longPollSeconds = 1
        } _: { server in
            let token = hasToken ? try await server.user("alice").token : nil
            try await deny(IPRuleScope(), at: server)
            // Each rejection is delayed, so the requests run concurrently.
            let clients = WorkerPool(threads: 64)
            defer { clients.stop() }
            await withTaskGroup(of: Void.self) { group in
                for (method, template, _) in TestServer.routes where !template.contains("/r0/") {
                    group.addTask {
                        let path = template.filter { !"{}".contains($0) }
                        let response: TestResponse? = await withCheckedContinuation {
                            continuation in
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
                            response?.status == 403
                            && response?.text.contains("from this network") == true
                        let isOpen = Self.open.contains { template.hasSuffix($0) }
                        #expect(
                            response != nil && isRefused != isOpen,
                            "\(method.name) \(template)"
                        )
                    }
                }
            }
        }
    }

    @Test("An expired token from a denied address receives 403 but can still be refreshed")
    func ended() async throws {
        try await TestServer.run {
            $0.server.accessTokenSeconds = 0
        } _: { server in
            _ = try await server.user("alice")
            let app = try await OAuthApp(at: server)
            var browser = Browser(server)
            let code = try await browser.authorize(app, "alice")
            try await deny(IPRuleScope(role: .user), at: server)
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
