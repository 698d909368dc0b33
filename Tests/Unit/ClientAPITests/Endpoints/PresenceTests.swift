import Encryption
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the presence endpoints and of presence in `/sync`.
@Suite("Presence over HTTP")
struct PresenceTests {
    @Test(
        "A presence change wakes the syncs of users who share a room, and other users cannot read it"
    )
    func longPoll() async throws {
        try await TestServer.run(hasPresence: true) { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let carl = try await server.user("carl")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            // Bob's sync must not be woken by his own activity.
            let filter = "%7B%22room%22:%7B%22rooms%22:%5B%5D%7D%7D"
            func sync(_ user: TestUser, _ rest: String) async throws -> JSONValue {
                try await user.get("/sync?set_presence=offline&filter=\(filter)\(rest)")
            }
            let since = try #require(try await sync(bob, "")["next_batch"]?.string)
            async let poll = sync(bob, "&timeout=30000&since=\(since)")
            try await alice.put(
                "/presence/\(alice.id)/status",
                #"{"presence":"online","status_msg":"tea?"}"#
            )
            let response = try await poll
            let event = response["presence"]?["events"]?.elements?.first
            #expect(event?["sender"]?.string == alice.id)
            #expect(event?["content"]?["presence"] == "online")
            #expect(event?["content"]?["status_msg"] == "tea?")
            let next = try #require(response["next_batch"]?.string)
            #expect(try await sync(bob, "&since=\(next)")["presence"] == nil)

            let path = "/presence/\(alice.id)/status"
            let seen = try await bob.get(path)
            #expect(seen["presence"] == "online" && seen["currently_active"] == true)
            #expect(seen["last_active_ago"]?.integer != nil)
            try await carl.ask("GET", path).expect(403, "M_FORBIDDEN")
            try await carl.ask("GET", "/presence/@nobody:test.example/status")
                .expect(403, "M_FORBIDDEN")
            #expect(try await carl.get("/presence/\(carl.id)/status")["presence"] == "offline")
            try await bob.ask("PUT", path, #"{"presence":"offline"}"#).expect(403, "M_FORBIDDEN")
            let long = String(repeating: "a", count: 501)
            try await alice.ask("PUT", path, #"{"presence":"online","status_msg":"\#(long)"}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }

    @Test("With presence disabled, requests succeed and no presence is reported")
    func off() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            try await alice.put("/presence/\(alice.id)/status", #"{"presence":"online"}"#)
            try await alice.get("/sync?set_presence=online")
            #expect(try await bob.get("/presence/\(alice.id)/status") == ["presence": "offline"])
            #expect(try await bob.get("/sync")["presence"] == nil)
        }
    }
}
