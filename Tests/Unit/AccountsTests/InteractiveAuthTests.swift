import Accounts
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of user-interactive authentication sessions and of retries within a session.
@Suite("Interactive authentication")
struct InteractiveAuthTests {
    private let registrationFields =
        #""username":"Alice","password":"long-enough","device_id":"POT""#

    private func register(_ server: TestServer, _ body: String) async throws -> TestResponse {
        try await server.ask("POST", "/_matrix/client/v3/register", body)
    }

    /// Sends an initial registration request with `body` and returns the session ID.
    private func session(_ server: TestServer, _ body: String) async throws -> String {
        try #require(try await register(server, body).expect(401)["session"]?.string)
    }

    private func auth(_ session: String) -> String {
        #""auth":{"type":"m.login.dummy","session":"\#(session)"}"#
    }

    @Test("Retrying a completed registration in the same session returns the same response")
    func lostResponse() async throws {
        try await TestServer.run { server in
            let session = try await session(server, "{\(registrationFields)}")
            let other = try await self.session(server, "{\(registrationFields)}")
            let request = "{\(registrationFields),\(auth(session))}"
            let responses = try await withThrowingTaskGroup(of: TestResponse.self) { group in
                for _ in 0..<20 { group.addTask { try await register(server, request) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            let first = responses[0].expect(200)
            #expect(first["user_id"] == "@alice:test.example")
            #expect(first["device_id"] == "POT")
            for response in responses { #expect(response.expect(200) == first) }
            let alice = TestUser(
                server: server,
                id: "@alice:test.example",
                token: try #require(first["access_token"]?.string)
            )
            #expect(try await alice.get("/devices")["devices"]?.elements?.count == 1)
            try await register(server, "{\(registrationFields),\(auth(other))}").expect(
                400,
                "M_USER_IN_USE"
            )
            // A retry only repeats the earlier result. It must not create a new login after the
            // password was reset.
            _ = try await AccountAdministration(server.accounts)
                .resetPassword(of: "alice", to: "another-one")
            try await register(server, request).expect(400, "M_USER_IN_USE")
        }
    }

    @Test("Registering without a username generates one, and a retry returns the same one")
    func nameless() async throws {
        try await TestServer.run { server in
            let session = try await session(server, #"{"password":"long-enough"}"#)
            let request = #"{"password":"long-enough",\#(auth(session))}"#
            let first = try await register(server, request).expect(200)
            #expect(try await register(server, request).expect(200) == first)
        }
    }

    @Test("A session is valid on every node and retains the parameters of its first request")
    func nodes() async throws {
        try await TestCluster.run { cluster in
            let session = try await session(
                cluster.servers[0],
                #"{\#(registrationFields),"initial_device_display_name":"Kettle"}"#
            )
            let first = try await register(cluster.servers[1], "{\(auth(session))}").expect(200)
            #expect(first["device_id"] == "POT")
            // A retry returns the access token, so the session ID alone is not sufficient.
            try await register(cluster.servers[2], "{\(auth(session))}")
                .expect(400, "M_USER_IN_USE")
            try await register(cluster.servers[2], #"{"password":"a-wrong-one",\#(auth(session))}"#)
                .expect(403, "M_FORBIDDEN")
            let retry = #"{"password":"long-enough",\#(auth(session))}"#
            #expect(try await register(cluster.servers[2], retry).expect(200) == first)
            let alice = TestUser(
                server: cluster.servers[2],
                id: "@alice:test.example",
                token: try #require(first["access_token"]?.string)
            )
            #expect(try await alice.get("/devices/POT")["display_name"] == "Kettle")
            // Login ignores the case in which the username was registered.
            for name in ["alice", "Alice", "@ALICE:test.example"] {
                try await cluster.servers[0].ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password","user":"\#(name)","password":"long-enough"}"#
                ).expect(200)
            }
        }
    }

    @Test("A session is valid only for the request and the user that started it")
    func another() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let challenge = try await alice.ask("DELETE", "/devices/A", "{}").expect(401)
            let session = try #require(challenge["session"]?.string)
            func auth(_ name: String) -> String {
                let login = #""type":"m.login.password","user":"\#(name)""#
                return #"{"auth":{\#(login),"password":"secret-\#(name)","session":"\#(session)"}}"#
            }
            try await bob.ask("DELETE", "/devices/A", auth("bob")).expect(403, "M_FORBIDDEN")
            try await alice.ask("DELETE", "/devices/B", auth("alice")).expect(403, "M_FORBIDDEN")
            try await alice.ask("POST", "/account/deactivate", auth("alice"))
                .expect(403, "M_FORBIDDEN")
            for _ in 0..<2 {
                try await alice.ask("DELETE", "/devices/A", auth("alice")).expect(200)
            }
        }
    }

    @Test(
        "A completed password change can be retried with the old password only in the same session"
    )
    func password() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            func change(_ session: String) async throws -> TestResponse {
                let login = #""type":"m.login.password","user":"alice","password":"secret-alice""#
                return try await alice.ask(
                    "POST",
                    "/account/password",
                    #"{"new_password":"another-one","auth":{\#(login),"session":"\#(session)"}}"#
                )
            }
            func begin() async throws -> String {
                let challenge = try await alice.ask("POST", "/account/password", "{}").expect(401)
                return try #require(challenge["session"]?.string)
            }
            let session = try await begin()
            for _ in 0..<3 { try await change(session).expect(200) }
            try await change(try await begin()).expect(401, "M_FORBIDDEN")
        }
    }
}
