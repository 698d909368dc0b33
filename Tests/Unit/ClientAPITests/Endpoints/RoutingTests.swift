import ClientAPI
import Configuration
import GatewayCore
import GatewayTestSupport
import HTTPService
import MatrixModel
import Testing
import WebUI

/// Tests of the route table, of unknown paths and of where access tokens are accepted.
@Suite("Routing")
struct RoutingTests {
    @Test("No two endpoints register the same path")
    func table() async throws {
        try await TestServer.run { server in
            var router = Router<HTTPRoute>()
            // Registering a path twice terminates the process.
            server.services.addRoutes(to: &router)
            WebRoutes.add(to: &router, accounts: server.accounts)
            #expect(router.count > 130)
        }
    }

    @Test("An unknown path returns 404, a wrong method 405, and a missing or invalid token 401")
    func unknown() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for path in ["/nothing", "/events", "/sync/", "/_matrix"] {
                try await alice.ask("GET", path).expect(404, "M_UNRECOGNIZED")
            }
            try await alice.ask("DELETE", "/createRoom").expect(405, "M_UNRECOGNIZED")
            try await server.ask("GET", "/_matrix/client/v3/sync").expect(401, "M_MISSING_TOKEN")
            try await server.ask("GET", "/_matrix/client/v3/sync", token: "wbt_1_x")
                .expect(401, "M_UNKNOWN_TOKEN")
            try await server.ask(
                "GET",
                "/_matrix/client/v3/sync",
                token: String(alice.token.dropLast(20)) + String(repeating: "A", count: 20)
            ).expect(401, "M_UNKNOWN_TOKEN")
            let refused = try await server.ask(
                "GET",
                "/_matrix/client/v3/account/whoami?access_token=" + alice.token
            ).expect(401, "M_MISSING_TOKEN")
            #expect(refused["error"]?.string?.contains("Authorization header") == true)
            try await server.ask("GET", "/_matrix/client/versions").expect(200)
            try await server.ask("GET", "/.well-known/matrix/client").expect(200)
            _ = try await alice.get("/capabilities")
            _ = try await alice.get("/pushers")
        }
    }

    /// The unstable feature flags, each with an endpoint that clients call if the flag is true.
    private static let features = [
        "org.matrix.msc3440.stable": "/_matrix/client/v1/rooms/{roomId}/threads",
        "org.matrix.msc3981": "/_matrix/client/v1/rooms/{roomId}/relations/{eventId}",
        "org.matrix.msc3916.stable":
            "/_matrix/client/v1/media/download/{serverName}/{mediaId}",
        "org.matrix.simplified_msc3575":
            "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync",
        "uk.tcpip.msc4133.stable": "/_matrix/client/v3/profile/{userId}/{keyName}",
        "org.matrix.msc3814":
            "/_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device",
        "org.matrix.msc4140": "/_matrix/client/unstable/org.matrix.msc4140/delayed_events",
    ]

    @Test("/versions advertises a feature if and only if its endpoint is implemented")
    func features() async throws {
        try await TestServer.run { server in
            let versions = try await server.ask("GET", "/_matrix/client/versions").expect(200)
            #expect(versions["versions"]?.elements?.last == "v1.19")
            let routes = TestServer.routes
            for (name, template) in Self.features {
                let isServed = routes.contains {
                    // Profile fields can be readable without being writable, so this feature
                    // requires the PUT route.
                    $0.template == template
                        && (name != "uk.tcpip.msc4133.stable" || $0.method == .put)
                }
                #expect(versions["unstable_features"]?[name] == .bool(isServed), "\(name)")
            }
            #expect(versions["unstable_features"]?["org.matrix.msc3440.stable"] == true)
        }
    }

    @Test(
        "The settings can allow access tokens in the query string and unauthenticated profile reads"
    )
    func allowed() async throws {
        try await TestServer.run {
            $0.network.tokenInQuery = true
            $0.server.publicProfiles = true
        } _: { server in
            let alice = try await server.user("alice")
            try await server.ask(
                "GET",
                "/_matrix/client/v3/account/whoami?access_token=" + alice.token
            ).expect(200)
            for path in ["", "/displayname"] {
                try await server.ask("GET", "/_matrix/client/v3/profile/\(alice.id)\(path)")
                    .expect(200)
            }
        }
    }
}
