import Accounts
import GatewayTestSupport
import MatrixModel
import Testing

@Suite("Interactive authentication")
struct InteractiveAuthTests {
    private let wanted = #""username":"Alice","password":"long-enough","device_id":"POT""#

    private func register(_ server: TestServer, _ body: String) async throws -> TestResponse {
        try await server.ask("POST", "/_matrix/client/v3/register", body)
    }

    /// A session of a first request that said this.
    private func session(_ server: TestServer, _ body: String) async throws -> String {
        try #require(try await register(server, body).expect(401)["session"]?.string)
    }

    private func auth(_ session: String) -> String {
        #""auth":{"type":"m.login.dummy","session":"\#(session)"}"#
    }

    @Test("Who did not hear that they are registered asks again, and is told the same")
    func lostAnswer() async throws {
        try await TestServer.run { server in
            let session = try await session(server, "{\(wanted)}")
            let other = try await self.session(server, "{\(wanted)}")
            let request = "{\(wanted),\(auth(session))}"
            let answers = try await withThrowingTaskGroup(of: TestResponse.self) { group in
                for _ in 0..<20 { group.addTask { try await register(server, request) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            let first = answers[0].expect(200)
            #expect(first["user_id"] == "@alice:test.example")
            #expect(first["device_id"] == "POT")
            for answer in answers { #expect(answer.expect(200) == first) }
            let alice = TestUser(
                server: server,
                id: "@alice:test.example",
                token: try #require(first["access_token"]?.string)
            )
            #expect(try await alice.get("/devices")["devices"]?.elements?.count == 1)
            try await register(server, "{\(wanted),\(auth(other))}").expect(400, "M_USER_IN_USE")
            // It tells what happened, and lets nobody in anew.
            _ = try await AccountAdministration(server.accounts)
                .resetPassword(of: "alice", to: "another-one")
            try await register(server, request).expect(400, "M_USER_IN_USE")
        }
    }

    @Test("Registering without a name gives one, and the same one again")
    func nameless() async throws {
        try await TestServer.run { server in
            let session = try await session(server, #"{"password":"long-enough"}"#)
            let request = #"{"password":"long-enough",\#(auth(session))}"#
            let first = try await register(server, request).expect(200)
            #expect(try await register(server, request).expect(200) == first)
        }
    }

    @Test("A session holds at every node, and remembers what its first request said")
    func nodes() async throws {
        try await TestCluster.run { cluster in
            let session = try await session(
                cluster.servers[0],
                #"{\#(wanted),"initial_device_display_name":"Kettle"}"#
            )
            let first = try await register(cluster.servers[1], "{\(auth(session))}").expect(200)
            #expect(first["device_id"] == "POT")
            #expect(
                try await register(cluster.servers[2], "{\(auth(session))}").expect(200) == first
            )
            let alice = TestUser(
                server: cluster.servers[2],
                id: "@alice:test.example",
                token: try #require(first["access_token"]?.string)
            )
            #expect(try await alice.get("/devices/POT")["display_name"] == "Kettle")
            // However it was written when the account was made.
            for name in ["alice", "Alice", "@ALICE:test.example"] {
                try await cluster.servers[0].ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password","user":"\#(name)","password":"long-enough"}"#
                ).expect(200)
            }
        }
    }

    @Test("A session is good for the request and the person that it was begun for")
    func another() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let asked = try await alice.ask("DELETE", "/devices/A", "{}").expect(401)
            let session = try #require(asked["session"]?.string)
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

    @Test("Who did not hear that they have a new password asks again, with the old one")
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
                let asked = try await alice.ask("POST", "/account/password", "{}").expect(401)
                return try #require(asked["session"]?.string)
            }
            let session = try await begin()
            for _ in 0..<3 { try await change(session).expect(200) }
            try await change(try await begin()).expect(401, "M_FORBIDDEN")
        }
    }
}
