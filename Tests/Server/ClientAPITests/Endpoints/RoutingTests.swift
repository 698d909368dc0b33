import ClientAPI
import GatewayCore
import GatewayTestSupport
import HTTPService
import MatrixModel
import Testing
import WebUI

@Suite("Routing")
struct RoutingTests {
    @Test("No two endpoints claim the same path, and all have r0 and v3 or v1")
    func table() async throws {
        try await TestServer.run { server in
            var router = Router<HTTPRoute>()
            // Adding a path twice stops the program.
            server.services.addRoutes(to: &router)
            WebRoutes.add(to: &router, accounts: server.accounts)
            #expect(router.count > 130)
        }
    }

    @Test("Unknown paths are 404, known paths with another method 405, tokens are asked for")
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
                token: "wbt_1_" + String(repeating: "A", count: 43)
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

    /// As clients know them, each with an endpoint that they call where it is true.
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
    ]

    @Test("Clients are told of a feature exactly where its endpoint is served")
    func features() async throws {
        try await TestServer.run { server in
            let told = try await server.ask("GET", "/_matrix/client/versions").expect(200)
            let routes = TestServer.routes
            for (name, template) in Self.features {
                let isServed = routes.contains {
                    // A profile's fields can be read without being set.
                    $0.template == template
                        && (name != "uk.tcpip.msc4133.stable" || $0.method == .put)
                }
                #expect(told["unstable_features"]?[name] == .bool(isServed), "\(name)")
            }
            #expect(told["unstable_features"]?["org.matrix.msc3440.stable"] == true)
        }
    }

    @Test("Where it is allowed, a token may stand in the URL, and anybody may see a profile")
    func allowed() async throws {
        try await TestServer.run {
            $0.isTokenInQueryAccepted = true
            $0.areProfilesPublic = true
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
