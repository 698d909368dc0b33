import Configuration
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

extension TestUser {
    fileprivate func upgrade(
        _ room: String,
        to version: String,
        _ fields: String = ""
    ) async throws -> String {
        let body = #"{"new_version":"\#(version)"\#(fields)}"#
        let response = try await post("/rooms/\(room)/upgrade", body)
        return try #require(response["replacement_room"]?.string)
    }

    fileprivate func state(_ room: String, _ path: String) async throws -> JSONValue {
        try await get("/rooms/\(room)/state/\(path)")
    }

    fileprivate func setState(_ room: String, _ path: String, _ body: String) async throws {
        try await put("/rooms/\(room)/state/\(path)", body)
    }

    /// Creates a public room with the given `power_level_content_override`.
    fileprivate func publicRoom(_ version: String, levels: String = "{}") async throws -> String {
        try await createRoom(
            #"""
            {"preset":"public_chat","room_version":"\#(version)",
             "power_level_content_override":\#(levels)}
            """#
        )
    }

    /// Returns the number of joined rooms in an initial sync.
    fileprivate func roomCount() async throws -> Int? {
        try await get("/sync?timeout=0")["rooms"]?["join"]?.members?.count
    }
}

/// Tests of each rule in the specification's section "Room Upgrades" and in
/// `Specs/Reference/MatrixBehaviour.md#room-upgrades`.
@Suite("What a room upgrade moves")
struct UpgradeTransferTests {
    private let via = #"{"via":["test.example"]}"#

    @Test("The new room copies the listed state and no other", arguments: ["11", "12"])
    func state(version: String) async throws {
        let copied = [
            "m.room.server_acl": #"{"allow":["*"],"deny":["bad.example"]}"#,
            "m.room.encryption": #"{"algorithm":"m.megolm.v1.aes-sha2","rotation_period_msgs":5}"#,
            "m.room.name": #"{"name":"n"}"#, "m.room.topic": #"{"topic":"t"}"#,
            "m.room.avatar": #"{"url":"mxc://a/b"}"#,
            "m.room.guest_access": #"{"guest_access":"can_join"}"#,
            "m.room.history_visibility": #"{"history_visibility":"joined"}"#,
            "m.room.join_rules": #"{"join_rule":"knock"}"#,
            "m.room.policy": #"{"via":"p.example"}"#, "m.rtc.slot/call": #"{"a":1}"#,
            "m.room.image_pack/cats": #"{"images":{}}"#,
            "m.policy.rule.user/1": #"{"entity":"@a:b","reason":"r","recommendation":"m.ban"}"#,
            "m.space.parent/!p:t": via, "m.space.child/!c:t": via,
        ]
        let omitted = [
            "m.room.pinned_events": #"{"pinned":["$a"]}"#, "org.example.bot": #"{"a":1}"#,
            "m.space.child/!removed:t": "{}",
        ]
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let old = try await alice.createRoom(
                #"{"room_version":"10","creation_content":{"type":"x","m.federate":false}}"#
            )
            for (path, body) in Array(copied) + Array(omitted) {
                try await alice.setState(old, path, body)
            }
            let last = try await alice.say("last", in: old)
            let new = try await alice.upgrade(old, to: version, #","unknown":1"#)
            for path in copied.keys {
                let expected = try await alice.state(old, path)
                #expect(try await alice.state(new, path) == expected, "\(path)")
            }
            for path in Array(omitted.keys) + ["m.room.tombstone"] {
                try await alice.ask("GET", "/rooms/\(new)/state/\(path)").expect(404)
            }
            let create = try await alice.state(new, "m.room.create")
            #expect(create["type"] == "x" && create["m.federate"] == false)
            #expect(create["predecessor"] == ["event_id": .string(last), "room_id": .string(old)])
            let levels = try await alice.state(old, "m.room.power_levels")
            #expect(levels["events_default"] == 50 && levels["invite"] == 50)
        }
    }

    @Test("A moderator who may not ban copies the bans and gains no power level")
    func moderator() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carol = try await server.user("carol")
            let old = try await alice.publicRoom(
                "10",
                levels: #"""
                    {"ban":100,"events":{"m.room.tombstone":50,"m.room.power_levels":100},
                     "users":{"\#(alice.id)":100,"\#(bob.id)":50}}
                    """#
            )
            try await bob.post("/join/\(old)")
            try await alice.post(
                "/rooms/\(old)/ban",
                #"{"user_id":"\#(carol.id)","reason":"spam"}"#
            )
            let levels = try await alice.state(old, "m.room.power_levels")
            let new = try await bob.upgrade(old, to: "11")
            #expect(try await bob.state(new, "m.room.power_levels") == levels)
            #expect(try await bob.state(new, "m.room.member/\(carol.id)")["reason"] == "spam")
            try await carol.ask("POST", "/join/\(new)").expect(403)
            try await bob.ask("GET", "/rooms/\(new)/state/m.room.member/\(alice.id)").expect(404)
        }
    }

    @Test("Power levels are translated to and from the creators of room version 12")
    func creators() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carol = try await server.user("carol")
            let users = #"{"\#(alice.id)":100,"\#(bob.id)":100,"\#(carol.id)":100}"#
            let first = try await alice.publicRoom("11", levels: #"{"users":\#(users)}"#)
            let extra = #","additional_creators":["\#(bob.id)"]"#
            let second = try await alice.upgrade(first, to: "12", extra)
            let levels = try await alice.state(second, "m.room.power_levels")
            #expect(levels["users"] == .object([.init(carol.id, 100)]))
            try await carol.post("/join/\(second)")
            try await carol.ask("POST", "/rooms/\(second)/upgrade", #"{"new_version":"12"}"#)
                .expect(403, "M_FORBIDDEN")

            try await bob.post("/join/\(second)")
            let third = try await bob.upgrade(second, to: "11", #","additional_creators":[1]"#)
            let listed = try await bob.state(third, "m.room.power_levels")["users"]
            #expect(listed?[alice.id] == 150 && listed?[bob.id] == 150 && listed?[carol.id] == 100)

            let fourth = try await bob.upgrade(
                third,
                to: "12",
                extra.replacing("bob", with: "carol")
            )
            let fifth = try await bob.upgrade(fourth, to: "12")
            #expect(try await bob.state(fifth, "m.room.create")["additional_creators"] == nil)
        }
    }

    @Test("Numbers and join rules that the new version lacks are translated")
    func versions() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let old = try await alice.publicRoom("5")
            try await alice.setState(old, "m.room.avatar", #"{"info":{"w":1.5},"url":"mxc://a/b"}"#)
            var room = try await alice.upgrade(old, to: "11")
            #expect(try await alice.state(room, "m.room.avatar")["info"] == ["w": 1])
            try await alice.setState(
                room,
                "m.room.join_rules",
                #"{"join_rule":"knock_restricted"}"#
            )
            for (version, rule) in [("9", "restricted"), ("6", "invite")] {
                room = try await alice.upgrade(room, to: version)
                #expect(
                    try await alice.state(room, "m.room.join_rules")["join_rule"]?.string == rule
                )
            }
        }
    }

    @Test("Concurrent and repeated requests create one room, and a rejected request creates none")
    func atomic() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let old = try await alice.publicRoom("11")
            let path = "/rooms/\(old)/upgrade"
            try await alice.post("/rooms/\(old)/ban", #"{"user_id":"@spam:other.example"}"#)
            let banned = #"{"new_version":"12","additional_creators":["@spam:other.example"]}"#
            try await alice.ask("POST", path, banned).expect(400, "M_INVALID_PARAM")
            async let first = alice.upgrade(old, to: "12")
            async let second = alice.upgrade(old, to: "12")
            let rooms = try await [first, second, alice.upgrade(old, to: "12")]
            #expect(Set(rooms).count == 1)
            try await alice.ask("POST", path, #"{"new_version":"11"}"#).expect(400, "M_BAD_STATE")
            #expect(try await alice.roomCount() == 2)
        }
    }

    @Test("State that does not fit into one log entry is copied completely")
    func large() async throws {
        try await TestServer.run({ $0.limits.initialStateEvents = 600 }) { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let children = (0..<520).map {
                #"{"type":"m.space.child","state_key":"!\#($0):t","content":\#(via)}"#
            }
            let old = try await alice.createRoom(
                #"{"preset":"public_chat","initial_state":[\#(children.joined(separator: ","))]}"#
            )
            let new = try await alice.upgrade(old, to: "11")
            try await bob.post("/join/\(new)")
            let state = try await bob.get("/rooms/\(new)/state").elements ?? []
            #expect(state.count { $0["type"] == "m.space.child" } == 520)
            #expect(try await bob.state(new, "m.room.power_levels")["invite"] == 50)
        }
    }

    @Test("An event that may not fit into a later log entry prevents the whole upgrade")
    func largeEvent() async throws {
        try await TestServer.run({ $0.limits.initialStateEvents = 600 }) { server in
            let alice = try await server.user("alice")
            let children = (0..<520).map {
                #"{"type":"m.space.child","state_key":"!\#($0):t","content":\#(via)}"#
            }
            let old = try await alice.createRoom(
                #"{"initial_state":[\#(children.joined(separator: ","))]}"#
            )
            var levels = try await alice.state(old, "m.room.power_levels")
            levels["filler"] = .string(String(repeating: "x", count: 63_000))
            let content = String(decoding: levels.serialized(), as: UTF8.self)
            try await alice.setState(old, "m.room.power_levels", content)
            try await alice.ask("POST", "/rooms/\(old)/upgrade", #"{"new_version":"11"}"#).expect(
                413
            )
            let state = try await alice.get("/rooms/\(old)/state").elements ?? []
            #expect(!state.contains { $0["type"] == "m.room.tombstone" })
        }
    }

    @Test("The upgrading user's spaces and restricted rooms refer to the new room")
    func spaces() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let space = try await alice.createRoom(#"{"creation_content":{"type":"m.space"}}"#)
            let old = try await alice.createRoom()
            try await alice.setState(space, "m.space.child/\(old)", via)
            try await alice.setState(old, "m.space.parent/\(space)", via)
            try await alice.setState(
                old,
                "m.room.join_rules",
                #"{"join_rule":"restricted","allow":[{"type":"m.room_membership","room_id":"\#(space)"}]}"#
            )
            let new = try await alice.upgrade(old, to: "12")
            #expect(try await alice.state(space, "m.space.child/\(new)")["via"] != nil)
            let newSpace = try await alice.upgrade(space, to: "12")
            #expect(try await alice.state(newSpace, "m.space.child/\(new)")["via"] != nil)
            #expect(try await alice.state(new, "m.space.parent/\(newSpace)")["via"] != nil)
            let allowed = try await alice.state(new, "m.room.join_rules")["allow"]?.elements
            #expect(allowed?.map { $0["room_id"]?.string } == [space, newSpace])
        }
    }

    @Test("Tags, push rules, direct chats and account data follow a user into the new room")
    func personalSettings() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carol = try await server.user("carol")
            let old = try await alice.publicRoom("10")
            for user in [alice, bob, carol] {
                try await user.post("/join/\(old)")
                let own = "/user/\(user.id)"
                try await user.put(own + "/account_data/m.direct", #"{"@x:t":["\#(old)"]}"#)
                try await user.put(own + "/rooms/\(old)/tags/m.favourite", #"{"order":0.5}"#)
                try await user.put(own + "/rooms/\(old)/account_data/org.x", #"{"a":1}"#)
                try await user.put(own + "/rooms/\(old)/account_data/m.marked_unread", "{}")
                try await user.put("/pushrules/global/room/\(old)", #"{"actions":[]}"#)
                try await user.put(
                    "/pushrules/global/override/\(old)",
                    #"{"actions":[],"conditions":[{"kind":"event_match","key":"room_id","pattern":"\#(old)"}]}"#
                )
            }
            let forged = try await alice.createRoom(
                #"{"preset":"public_chat","creation_content":{"predecessor":{"room_id":"\#(old)"}}}"#
            )
            try await bob.post("/join/\(forged)")
            try await bob.ask("GET", "/pushrules/global/room/\(forged)").expect(404)

            // Carol skips the room in the middle, and joins through a state event.
            let middle = try await alice.upgrade(old, to: "11")
            try await bob.post("/join/\(middle)")
            let new = try await alice.upgrade(middle, to: "12")
            try await bob.post("/rooms/\(new)/join")
            try await carol.setState(new, "m.room.member/\(carol.id)", #"{"membership":"join"}"#)
            for user in [alice, bob, carol] {
                let own = "/user/\(user.id)"
                let tags = try await user.get(own + "/rooms/\(new)/tags")
                #expect(tags["tags"]?["m.favourite"]?["order"] == .double(0.5))
                #expect(try await user.get(own + "/rooms/\(new)/account_data/org.x") == ["a": 1])
                try await user.ask("GET", own + "/rooms/\(new)/account_data/m.marked_unread")
                    .expect(404)
                let direct = try await user.get(own + "/account_data/m.direct")["@x:t"]?.elements
                #expect(direct?.first?.string == old && direct?.last?.string == new)
                #expect(try await user.get("/pushrules/global/room/\(new)")["actions"] == [])
                let rule = try await user.get("/pushrules/global/override/\(new)")
                #expect(rule["conditions"]?.elements?.first?["pattern"]?.string == new)
            }
            try await bob.ask("DELETE", "/pushrules/global/room/\(new)").expect(200)
            try await bob.post("/join/\(new)")
            try await bob.ask("GET", "/pushrules/global/room/\(new)").expect(404)
        }
    }

    @Test("A room stays encrypted after its encryption event was redacted")
    func redactedEncryption() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let old = try await alice.createRoom()
            let response = try await alice.put(
                "/rooms/\(old)/state/m.room.encryption",
                #"{"algorithm":"m.megolm.v1.aes-sha2"}"#
            )
            let event = try #require(response["event_id"]?.string)
            try await alice.put("/rooms/\(old)/redact/\(event)/1", "{}")
            let new = try await alice.upgrade(old, to: "12")
            #expect(try await alice.state(new, "m.room.encryption")["algorithm"] != nil)
        }
    }
}
