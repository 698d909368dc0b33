import Accounts
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import Queries
import Queries
import Testing

/// Tests of account suspension and of the specification's administration endpoints.
@Suite("Suspension and the administration endpoints")
struct SuspensionTests {
    @Test("A suspended user can log in, read, redact their own events and leave, but not send")
    func suspended() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            let own = try await alice.say("mine", in: room)
            let other = try await bob.say("theirs", in: room)
            let accounts = AccountAdministration(server.accounts)
            _ = try await accounts.suspend("alice", true)
            let target = #"{"user_id":"\#(bob.id)"}"#
            let forbidden = [
                (
                    "PUT", "/rooms/\(room)/send/m.room.message/1",
                    #"{"msgtype":"m.text","body":"x"}"#
                ),
                ("PUT", "/rooms/\(room)/send/m.room.redaction/2", #"{"redacts":"\#(other)"}"#),
                ("PUT", "/rooms/\(room)/redact/\(other)/3", "{}"),
                ("PUT", "/rooms/\(room)/state/m.room.name/", #"{"name":"x"}"#),
                ("PUT", "/rooms/\(room)/typing/\(alice.id)", #"{"typing":true}"#),
                ("PUT", "/profile/\(alice.id)/displayname", #"{"displayname":"x"}"#),
                ("PUT", "/presence/\(alice.id)/status", #"{"presence":"online"}"#),
                ("PUT", "/directory/list/room/\(room)", "{}"),
                ("POST", "/createRoom", "{}"), ("POST", "/join/\(room)", "{}"),
                ("POST", "/knock/\(room)", "{}"), ("POST", "/rooms/\(room)/invite", target),
                ("POST", "/rooms/\(room)/kick", target), ("POST", "/rooms/\(room)/ban", target),
                ("POST", "/rooms/\(room)/upgrade", #"{"new_version":"11"}"#),
            ]
            for user in [alice, try await alice.secondDevice()] {
                for (method, path, body) in forbidden {
                    try await user.ask(method, path, body).expect(403, "M_USER_SUSPENDED")
                }
            }
            _ = try await alice.get("/sync")
            _ = try await alice.get("/rooms/\(room)/messages?dir=b")
            try await alice.post("/keys/upload", "{}")
            try await alice.put("/sendToDevice/m.key.verification.request/1", #"{"messages":{}}"#)
            try await alice.put("/user/\(alice.id)/account_data/m.secret_storage.default_key", "{}")
            try await alice.post("/room_keys/version", #"{"algorithm":"a","auth_data":{}}"#)
            let redaction = try await alice.put(
                "/rooms/\(room)/redact/\(own)/4",
                #"{"reason":"x"}"#
            )
            let redactionID = try #require(redaction["event_id"]?.string)
            let shown = try await bob.get("/rooms/\(room)/event/\(redactionID)")
            #expect(shown["content"]?["reason"] == nil)
            try await alice.post("/rooms/\(room)/leave", "{}")
            // Unlocking must not end the suspension.
            _ = try await accounts.lock("alice", true)
            #expect(try await accounts.lock("alice", false).isSuspended)
            _ = try await accounts.suspend("alice", false)
            try await alice.post("/join/\(room)")
        }
    }

    @Test("The lock and suspend endpoints accept only an admin token and check the role first")
    func endpoints() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let chat = try await server.user("olga", as: .owner)
            let olga = try await chat.withCLILogin()
            let mona = try await server.user("mona", as: .moderator).withCLILogin()
            for (name, field) in [("lock", "locked"), ("suspend", "suspended")] {
                func ask(
                    _ user: TestUser?,
                    _ id: String,
                    _ value: Bool?
                ) async throws
                    -> TestResponse
                {
                    try await server.ask(
                        value == nil ? "GET" : "PUT",
                        "/_matrix/client/v1/admin/\(name)/\(id)",
                        value.map { #"{"\#(field)":\#($0)}"# },
                        token: user?.token
                    )
                }
                for value in [true, nil] {
                    try await ask(nil, alice.id, value).expect(401, "M_MISSING_TOKEN")
                    try await ask(chat, alice.id, value).expect(403, "M_FORBIDDEN")
                    try await ask(mona, "@none:test.example", value).expect(403, "M_FORBIDDEN")
                    try await ask(olga, "@none:test.example", value).expect(404, "M_NOT_FOUND")
                    try await ask(olga, "@a:other.example", value).expect(400, "M_INVALID_PARAM")
                    try await ask(olga, mona.id, value).expect(403, "M_FORBIDDEN")
                }
                try await ask(olga, olga.id, true).expect(403, "M_FORBIDDEN")
                for value in [true, false] {
                    #expect(try await ask(olga, alice.id, value).json[field] == .bool(value))
                    #expect(try await ask(olga, alice.id, nil).json[field] == .bool(value))
                }
            }
            let state = "/_matrix/client/v1/admin/lock/\(alice.id)"
            try await server.ask("GET", state, token: olga.token).expect(200)
            try await server.ask("PUT", state, "{}", token: olga.token).expect(400)
            let other = "/_matrix/client/v1/admin/suspend/\(alice.id)"
            try await server.ask("GET", other, token: olga.token).expect(200)
            try await server.ask("PUT", other, #"{"suspended":1}"#, token: olga.token).expect(400)

            let device = try await alice.get("/account/whoami")["device_id"]?.string ?? ""
            let whois = try await olga.get("/admin/whois/\(alice.id)")
            let session = whois["devices"]?[device]?["sessions"]?.elements?.first
            #expect(session?["connections"]?.elements?.first?["ip"] == "127.0.0.1")
            try await alice.ask("GET", "/admin/whois/\(alice.id)").expect(403, "M_FORBIDDEN")
        }
    }
}
