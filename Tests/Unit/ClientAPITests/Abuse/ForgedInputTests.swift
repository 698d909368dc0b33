import GatewayTestSupport
import MatrixModel
import Primitives
import Sync
import Testing

/// Tests that forged tokens, member events and initial state give a client no additional access.
@Suite("Forged client input")
struct ForgedInputTests {
    @Test("A forged sync token that starts at zero reveals no events from before the user joined")
    func forgedToken() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(
                #"""
                {"preset":"public_chat","initial_state":[{"type":"m.room.history_visibility",
                  "state_key":"","content":{"history_visibility":"joined"}}]}
                """#
            )
            try await alice.say("a secret", in: room)
            try await bob.post("/rooms/\(room)/join")
            let text = try #require(try await bob.get("/sync?timeout=0")["next_batch"]?.string)
            try await alice.say("good morning", in: room, transaction: "t2")
            let token = try #require(StreamToken(text))
            #expect(!token.positions.isEmpty)
            for index: UInt64 in [0, 1, 5] {
                let forged = StreamToken(
                    timelineNumber: token.timelineNumber,
                    account: token.account,
                    positions: token.positions.map { .init($0.partition, LogIndex(index)) },
                    typing: token.typing
                )
                for filter in ["", #"&filter={"room":{"timeline":{"limit":1000}}}"#] {
                    let path = "/sync?timeout=0&since=\(forged.text)\(escaped(filter))"
                    let response = try await bob.ask("GET", path)
                    response.expect(200)
                    #expect(!response.text.contains("a secret"))
                    #expect(response.text.contains("good morning"))
                }
            }
        }
    }

    @Test("A forged /members token reveals no member state from a time that the user may not see")
    func forgedMembersToken() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(
                #"""
                {"preset":"public_chat","initial_state":[{"type":"m.room.history_visibility",
                  "state_key":"","content":{"history_visibility":"joined"}}]}
                """#
            )
            let own = "/rooms/\(room)/state/m.room.member/\(alice.id)"
            try await alice.put(own, #"{"membership":"join","displayname":"Then"}"#)
            try await alice.say("a pause", in: room)
            try await alice.put(own, #"{"membership":"join","displayname":"Now"}"#)
            try await bob.post("/rooms/\(room)/join")
            let text = try #require(try await bob.get("/sync?timeout=0")["next_batch"]?.string)
            let messages = try await alice.get("/rooms/\(room)/messages?dir=b&limit=100")
            let count = try #require(messages["chunk"]?.elements?.count)
            #expect(count > 8)
            let home = try #require(StreamToken(text)?.positions.first).partition
            var showNow = 0
            for index: UInt64 in 0..<30 {
                let token = PageToken.before(home, position: index << 10)
                let response = try await bob.ask("GET", "/rooms/\(room)/members?at=\(token.text)")
                response.expect(200)
                #expect(!response.text.contains("Then"))
                if response.text.contains("Now") { showNow += 1 }
            }
            #expect(showNow > 15)
        }
    }

    private func escaped(_ text: String) -> String {
        text.map { "{}\"".contains($0) ? $0 == "{" ? "%7B" : $0 == "}" ? "%7D" : "%22" : "\($0)" }
            .joined()
    }

    /// Creates a restricted room that admits the members of a second room, `hall`, whose only
    /// member is Alice.
    private func restricted(_ alice: TestUser) async throws -> (room: String, hall: String) {
        let hall = try await alice.createRoom()
        let room = try await alice.createRoom()
        try await alice.put(
            "/rooms/\(room)/state/m.room.join_rules",
            #"""
            {"join_rule":"restricted","allow":[{"type":"m.room_membership","room_id":"\#(hall)"}]}
            """#
        )
        return (room, hall)
    }

    @Test("A client cannot choose the user who authorises its join to a restricted room")
    func restrictedJoin() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let (room, hall) = try await restricted(alice)
            let own = "/rooms/\(room)/state/m.room.member/\(bob.id)"
            let key = "join_authorised_via_users_server"
            let forged = #"{"membership":"join","\#(key)":"\#(alice.id)"}"#
            try await bob.ask("PUT", own, forged).expect(403, "M_FORBIDDEN")
            #expect(try await bob.get("/joined_rooms")["joined_rooms"] == [])

            // A member of the allowed room can also join with a state event, and the server sets
            // the authorising user.
            try await alice.post("/rooms/\(hall)/invite", #"{"user_id":"\#(bob.id)"}"#)
            try await bob.post("/rooms/\(hall)/join")
            try await bob.put(own, #"{"membership":"join","\#(key)":"@nobody:elsewhere.test"}"#)
            #expect(try await bob.get(own)[key]?.string == alice.id)
            // A later display name change still works if the client copies the field from the old
            // event.
            try await bob.put(
                own,
                #"{"membership":"join","displayname":"B","\#(key)":"\#(alice.id)"}"#
            )
            let now = try await bob.get(own)
            #expect(now["displayname"]?.string == "B")
            #expect(now[key] == nil)
        }
    }

    @Test(
        "initial_state rejects events that have their own request field or that fail validation",
        arguments: [
            (
                ##"""
                {"type":"m.room.member","state_key":"@bob:test.example",
                 "content":{"membership":"invite"}}
                """##, "M_INVALID_ROOM_STATE"
            ),
            (##"{"type":"m.room.create","content":{}}"##, "M_INVALID_ROOM_STATE"),
            (##"{"type":"m.room.power_levels","content":{"users":{}}}"##, "M_INVALID_ROOM_STATE"),
            (##"{"type":"m.room.redaction","content":{}}"##, "M_INVALID_ROOM_STATE"),
            (
                ##"{"type":"m.room.canonical_alias","content":{"alias":"#no:test.example"}}"##,
                "M_BAD_ALIAS"
            ),
            (
                ##"""
                {"type":"m.room.canonical_alias","content":{"alt_aliases":["#no:test.example"]}}
                """##, "M_BAD_ALIAS"
            ),
            (##"{"type":"m.room.canonical_alias","content":{"alias":1}}"##, "M_BAD_JSON"),
        ]
    )
    func initialState(entry: String, code: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            _ = try await server.user("bob")
            let body = #"{"room_version":"11","initial_state":[\#(entry)]}"#
            try await alice.ask("POST", "/createRoom", body).expect(400, code)
            #expect(try await alice.get("/joined_rooms")["joined_rooms"] == [])
        }
    }

    @Test("The alias created with a room can be its canonical alias in initial_state")
    func ownAlias() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom(
                #"""
                {"room_alias_name":"tea","initial_state":[{"type":"m.room.canonical_alias",
                  "content":{"alias":"#tea:test.example","alt_aliases":["#tea:test.example"]}}]}
                """#
            )
            let content = try await alice.get("/rooms/\(room)/state/m.room.canonical_alias")
            #expect(content["alt_aliases"] == ["#tea:test.example"])
        }
    }

    @Test(
        "An invitation shows no redacted state, whether it was sent before or after the redaction"
    )
    func redactedInvitation() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let carol = try await server.user("carol")
            let room = try await alice.createRoom(#"{"name":"An unkind name","topic":"Tea"}"#)
            let name = try await alice.get("/rooms/\(room)/state/m.room.name?format=event")
            try await alice.post("/rooms/\(room)/invite", #"{"user_id":"\#(bob.id)"}"#)
            let event = try #require(name["event_id"]?.string)
            try await alice.put("/rooms/\(room)/redact/\(event)/1", "{}")
            try await alice.post("/rooms/\(room)/invite", #"{"user_id":"\#(carol.id)"}"#)
            for guest in [bob, carol] {
                let response = try await guest.ask("GET", "/sync?timeout=0")
                response.expect(200)
                #expect(response.text.contains("Tea"))
                #expect(!response.text.contains("unkind"))
            }
        }
    }
}
