import Credentials
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Projections
import Queries
import Testing

/// Tests of the issue, verification and expiry of Matrix OpenID tokens.
@Suite("OpenID tokens")
struct OpenIDTests {
    private func request(_ user: TestUser) async throws -> String {
        let response = try await user.post("/user/\(user.id)/openid/request_token", "{}")
        #expect(response["token_type"]?.string == "Bearer")
        #expect(response["matrix_server_name"]?.string == TestServer.name)
        #expect(response["expires_in"]?.integer == 3_600)
        return try #require(response["access_token"]?.string)
    }

    private func ask(
        _ server: TestServer,
        _ token: some StringProtocol
    ) async throws -> TestResponse {
        try await server.ask("GET", "/_matrix/federation/v1/openid/userinfo?access_token=\(token)")
    }

    private func tokens(of user: String, on server: TestServer) throws -> [ExpiringName] {
        try server.node.view().reader(server.node.map.partition(of: user)).openIDTokens(
            of: UserID(trusted: user)
        )
    }

    private func issue(
        _ text: some StringProtocol,
        of user: String,
        expiresAt: WallTime,
        on server: TestServer
    ) async throws {
        let mac = AccessToken.mac(String(text), key: server.gateway.node.tokenKey)
        let token = ExpiringName(mac, until: expiresAt)
        _ = try await server.gateway.perform(
            .issueOpenIDToken(IssueOpenIDToken(userID: UserID(trusted: user), token: token)),
            in: server.node.map.partition(of: user)
        )
    }

    @Test("An OpenID token identifies its user and grants no other access")
    func identifiesUser() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let token = try await request(alice)
            #expect(try await ask(server, token).expect(200) == ["sub": .string(alice.id)])
            #expect(try await ask(server, token).expect(200) == ["sub": .string(alice.id)])
            #expect(try await ask(server, try await request(bob)).json["sub"]?.string == bob.id)

            try await alice.ask("POST", "/user/\(bob.id)/openid/request_token", "{}")
                .expect(403, "M_FORBIDDEN")
            try await server.ask("GET", "/_matrix/client/v3/account/whoami", token: token)
                .expect(401, "M_UNKNOWN_TOKEN")
            for wrong in [alice.token, "", "wot_.", "x", String(token.dropLast()), token + "A"] {
                try await ask(server, wrong).expect(401, "M_UNKNOWN_TOKEN")
            }
            try await server.ask("GET", "/_matrix/federation/v1/openid/userinfo")
                .expect(400, "M_MISSING_PARAM")
        }
    }

    @Test(
        "An OpenID token is stored as a MAC, and becomes invalid after an hour or on deactivation"
    )
    func ends() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let token = try await request(alice)
            let stored = try #require(try tokens(of: alice.id, on: server).first)
            #expect(stored.name == AccessToken.mac(token, key: server.gateway.node.tokenKey))
            let left = stored.expiresAt.milliseconds(since: .now)
            #expect((3_500_000...3_600_000).contains(left))

            // Like a token of release 0.9.0, this one is bound to no session.
            let secret = String(repeating: "A", count: 43)
            let other = token.prefix { $0 != "." } + ".\(secret)"
            try await issue(other, of: alice.id, expiresAt: .now, on: server)
            try await ask(server, other).expect(401, "M_UNKNOWN_TOKEN")
            try await issue(other, of: alice.id, expiresAt: .distantFuture, on: server)
            try await ask(server, other).expect(200)
            #expect(try tokens(of: alice.id, on: server).count == 2, "the expired one is gone")

            let auth = #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await alice.post("/account/deactivate", #"{"auth":\#(auth)}"#)
            try await ask(server, token).expect(401, "M_UNKNOWN_TOKEN")
        }
    }
}
