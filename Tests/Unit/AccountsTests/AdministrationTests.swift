import Configuration
import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Platform
import Queries
import TestLiterals
import Testing

/// Tests of the administrative operations on accounts and rooms.
@Suite("Administration")
struct AdministrationTests {
    @Test("An administrator can create, reset and deactivate accounts while registration is closed")
    func accounts() async throws {
        try await TestServer.run {
            $0.registration = .closed
            $0.policies.server.secondFactorFor = .noUsers
        } _: { server in
            let accounts = AccountAdministration(server.accounts)
            #expect(
                try await accounts.create(
                    "Alice",
                    password: "long-enough",
                    displayName: "Alice L.",
                    isAdministrator: true
                )
                    == "@alice:test.example"
            )
            await #expect(throws: MatrixError.self) {
                try await accounts.create("alice", password: "long-enough")
            }
            #expect(try await accounts.find("alice").profile().displayName == "Alice L.")
            for weak in ["short", "sunshine"] {
                await #expect(throws: MatrixError.self) {
                    try await accounts.create("bob", password: weak)
                }
                await #expect(throws: MatrixError.self) {
                    try await accounts.resetPassword(of: "alice", to: weak)
                }
            }
            func login(_ password: String) async throws -> TestResponse {
                try await server.ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password","user":"alice","password":"\#(password)"}"#
                )
            }
            try await login("long-enough").expect(200)
            #expect(try await accounts.find("@alice:test.example").devices().count == 1)
            _ = try await accounts.resetPassword(of: "alice", to: "another-one")
            try await login("long-enough").expect(403)
            try await login("another-one").expect(200)
            _ = try await accounts.create("olga", passwordHash: "", isAdministrator: true)
            _ = try await accounts.deactivate("alice", erase: false)
            try await login("another-one").expect(403, "M_FORBIDDEN")
            #expect(try await accounts.list().map(\.isDeactivated) == [true, false])
        }
    }

    @Test("Destroying a room's key from a blocking thread makes the room's messages unreadable")
    func shred() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let event = try await alice.say("secret", in: room)
            let gateway = server.gateway
            try await withCheckedThrowingContinuation {
                (continuation: CheckedContinuation<Void, any Error>) in
                let thread = DedicatedThread {
                    continuation.resume(
                        with: Result {
                            try gateway.waiting {
                                _ = try await RoomAdministration(gateway).shred(
                                    RoomID(trusted: room)
                                )
                            }
                        }
                    )
                }
                thread.start()
                thread.detach()
            }
            let response = try await alice.get("/rooms/\(room)/event/\(event)")
            #expect(response["content"]?["body"] == nil)
            await #expect(throws: MatrixError.self) {
                try await RoomAdministration(gateway).shred("!none:test.example")
            }
        }
    }
}
