import GatewayCore
import GatewayTestSupport
import Homeserver
import Identity
import Keyspace
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Projections
import Reading
import Testing

@Suite("OpenID tokens")
struct OpenIDTests {
    private func request(_ user: TestUser) async throws -> String {
        let answer = try await user.post("/user/\(user.id)/openid/request_token", "{}")
        #expect(answer["token_type"]?.string == "Bearer")
        #expect(answer["matrix_server_name"]?.string == TestServer.name)
        #expect(answer["expires_in"]?.integer == 3_600)
        return try #require(answer["access_token"]?.string)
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

    @Test("A service learns from a token whose it is, and nobody can do anything else with it")
    func whose() async throws {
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

    @Test("A token is kept as a MAC, and ends with its hour or its account")
    func ends() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let token = try await request(alice)
            let kept = try #require(try tokens(of: alice.id, on: server).first)
            #expect(kept.name == AccessToken.mac(token, key: server.gateway.node.tokenKey))
            let left = kept.expiresAt.milliseconds(since: .now)
            #expect((3_500_000...3_600_000).contains(left))

            let other = token.prefix { $0 != "." } + ".another"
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
