import Configuration
import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests of the approval of erasures, and of what an erasure leaves behind.
@Suite("Erasure")
struct ErasureTests {
    private func askForErasure(_ user: TestUser, _ name: String) async throws -> TestResponse {
        let auth = #"{"type":"m.login.password","user":"\#(name)","password":"secret-\#(name)"}"#
        return try await user.ask("POST", "/account/deactivate", #"{"erase":true,"auth":\#(auth)}"#)
    }

    @Test(
        "A user's erasure takes effect only after an administrator approves it",
        arguments: [true, false]
    )
    func selfService(isApproved: Bool) async throws {
        try await TestServer.run({ $0.policies.server.secondFactorFor = .noUsers }) { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let olga = try await server.user("olga", as: .owner)
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            let event = try await alice.say("evidence", in: room)
            let encryption = "/rooms/\(room)/state/m.room.encryption/"
            try await alice.put(encryption, #"{"algorithm":"m.megolm.v1.aes-sha2"}"#)
            try await askForErasure(alice, "alice").expect(200)
            try await alice.ask("GET", "/account/whoami").expect(401)
            let path = "/rooms/\(room)/event/\(event)"
            #expect(try await bob.get(path)["content"]?["body"] == "evidence")

            // The last owner cannot deactivate, and leaves no request behind.
            try await askForErasure(olga, "olga").expect(403)
            let roles = RoleAdministration(server.accounts, by: UserID(trusted: olga.id))
            let all = try await roles.approvals()
            #expect(all.map(\.row.subject.raw) == [alice.id])
            let pending = try #require(all.first)
            if isApproved {
                try await roles.execute(roles.approve(pending, of: alice.id))
            } else {
                try await roles.cancel(pending)
            }
            try await server.settle()
            #expect(try await (bob.get(path)["content"]?["body"] == nil) == isApproved)
            #expect(try await bob.get(encryption)["algorithm"] == "m.megolm.v1.aes-sha2")
            #expect(try await roles.approvals().isEmpty)
        }
    }

    @Test("An administrator who just gained access to an account cannot approve its erasure")
    func provisioner() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let olga = try await server.user("olga", as: .owner)
            let roles = RoleAdministration(server.accounts, by: UserID(trusted: olga.id))
            try await roles.provisioning(UserID(trusted: alice.id), by: .supportUsers, isNew: false)
            {}
            try await askForErasure(alice, "alice").expect(200)
            let pending = try #require(try await roles.approvals().first)
            await #expect(throws: PermissionDenied.self) {
                try await roles.approve(pending, of: alice.id)
            }
        }
    }

    @Test("Erasing a room ends its memberships and removes its aliases and listings")
    func room() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (carol, dave) = (try await server.user("carol"), try await server.user("dave"))
            let room = try await alice.createRoom(
                #"{"visibility":"public","room_alias_name":"spam","invite":["\#(bob.id)"]}"#
            )
            try await carol.post("/join/\(room)")
            let space = try await dave.createRoom(#"{"creation_content":{"type":"m.space"}}"#)
            try await dave.put("/rooms/\(space)/state/m.space.child/\(room)", #"{"via":["a"]}"#)
            try await alice.put(
                "/rooms/\(room)/state/m.room.join_rules/",
                #"{"join_rule":"knock"}"#
            )
            try await dave.post("/knock/\(room)", "{}")
            try await server.settle()
            var tokens: [(TestUser, String)] = []
            for user in [alice, bob, carol, dave] {
                tokens.append((user, try await user.get("/sync")["next_batch"]?.string ?? ""))
            }
            try await RoomAdministration(server.gateway).shred(RoomID(trusted: room))
            try await server.settle()
            for (user, token) in tokens {
                #expect(try await user.get("/sync?since=\(token)")["rooms"]?["leave"]?[room] != nil)
                let rooms = try await user.get("/sync")["rooms"]
                #expect(["join", "invite", "knock"].allSatisfy { rooms?[$0]?[room] == nil })
                try await user.post("/rooms/\(room)/forget", "{}")
            }
            try await dave.ask("POST", "/knock/\(room)", "{}").expect(403)
            try await dave.ask("GET", "/directory/room/%23spam:test.example").expect(404)
            #expect(try await dave.get("/publicRooms")["chunk"]?.elements?.count == 0)
            let hierarchy = try await server.ask(
                "GET",
                "/_matrix/client/v1/rooms/\(space)/hierarchy",
                token: dave.token
            )
            #expect(hierarchy.json["rooms"]?.elements?.count == 1)
        }
    }
}
