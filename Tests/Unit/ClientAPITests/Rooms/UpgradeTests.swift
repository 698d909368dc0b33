import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of `POST /rooms/{roomId}/upgrade`.
@Suite("Room upgrades")
struct UpgradeTests {
    private func upgrade(
        _ room: String,
        by user: TestUser,
        to version: String,
        on server: TestServer
    ) async throws -> String {
        let response = try await user.post(
            "/rooms/\(room)/upgrade",
            #"{"new_version":"\#(version)"}"#
        )
        return try #require(response["replacement_room"]?.string)
    }

    @Test(
        "An upgrade transfers state, aliases, bans and the directory entry, and tombstones the old room",
        arguments: ["11", "12"]
    )
    func moves(version: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let carol = try await server.user("carol")
            let old = try await alice.createRoom(
                #"""
                {"preset":"public_chat","visibility":"public","room_version":"10","name":"Club",
                "topic":"all","room_alias_name":"club","power_level_content_override":
                {"events":{"m.room.encryption":150,"m.room.tombstone":100}}}
                """#
            )
            try await alice.put("/directory/room/%23second:test.example", #"{"room_id":"\#(old)"}"#)
            try await alice.post("/rooms/\(old)/ban", #"{"user_id":"\#(carol.id)"}"#)
            let new = try await upgrade(old, by: alice, to: version, on: server)
            #expect(new != old)

            let create = try await alice.get("/rooms/\(new)/state/m.room.create")
            #expect(create["room_version"]?.string == version)
            #expect(create["predecessor"]?["room_id"]?.string == old)
            #expect(
                try await alice.get("/rooms/\(new)/state/m.room.name")["name"]?.string == "Club"
            )
            #expect(
                try await alice.get("/rooms/\(new)/state/m.room.topic")["topic"]?.string == "all"
            )
            for alias in ["club", "second"] {
                let found = try await bob.get("/directory/room/%23\(alias):test.example")
                #expect(found["room_id"]?.string == new)
            }
            let names = try await alice.get("/rooms/\(new)/state/m.room.canonical_alias")
            #expect(names["alias"]?.string == "#club:test.example")
            #expect(try await alice.get("/rooms/\(old)/state/m.room.canonical_alias") == [:])
            let listed = try await bob.get("/publicRooms")["chunk"]?.elements
            #expect(listed?.map { $0["room_id"]?.string } == [new])
            let tombstone = try await alice.get("/rooms/\(old)/state/m.room.tombstone")
            #expect(tombstone["replacement_room"]?.string == new)
            let levels = try await alice.get("/rooms/\(new)/state/m.room.power_levels")
            #expect(levels["users"]?[alice.id]?.integer == (version == "12" ? nil : 100))
            #expect(levels["events"]?["m.room.encryption"]?.integer == 150)

            try await bob.post("/join/\(new)")
            _ = try await bob.say("here we are", in: new)
            try await carol.ask("POST", "/join/\(new)", "{}").expect(403, "M_FORBIDDEN")
            try await bob.post("/join/\(old)")
            try await bob.ask(
                "PUT",
                "/rooms/\(old)/send/m.room.message/1",
                #"{"msgtype":"m.text","body":"x"}"#
            )
            .expect(403, "M_FORBIDDEN")

            let again = try await upgrade(old, by: alice, to: version, on: server)
            #expect(again == new, "a lost answer makes no second room")
        }
    }

    @Test(
        "An upgrade is rejected without permission to send a tombstone or with invalid parameters"
    )
    func refusals() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            let path = "/rooms/\(room)/upgrade"
            try await bob.ask("POST", path, #"{"new_version":"12"}"#).expect(403, "M_FORBIDDEN")
            try await alice.ask("POST", path, #"{"new_version":"99"}"#)
                .expect(400, "M_UNSUPPORTED_ROOM_VERSION")
            try await alice.ask("POST", path, #"{"new_version":"12","additional_creators":["x"]}"#)
                .expect(400, "M_INVALID_PARAM")
            try await alice.ask("GET", "/rooms/\(room)/state/m.room.tombstone")
                .expect(404, "M_NOT_FOUND")
        }
    }

    @Test(
        "The creator of a version 12 room has at least power level 100 after an upgrade to version 11"
    )
    func fromCreators() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let old = try await alice.createRoom(#"{"room_version":"12"}"#)
            let new = try await upgrade(old, by: alice, to: "11", on: server)
            let levels = try await alice.get("/rooms/\(new)/state/m.room.power_levels")
            #expect(levels["users"]?[alice.id]?.integer ?? 0 >= 100)
        }
    }
}
