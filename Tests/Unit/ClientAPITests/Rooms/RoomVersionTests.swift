import Configuration
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the behaviour that differs between room versions.
@Suite("Room versions")
struct RoomVersionTests {
    @Test(
        "A room of each version can be created, joined, written to, redacted and read",
        arguments: RoomVersion.allCases
    )
    func conversation(version: RoomVersion) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(
                #"{"room_version":"\#(version)","preset":"public_chat"}"#
            )
            try await bob.post("/join/\(room)")
            let create = try await bob.get("/rooms/\(room)/state/m.room.create")
            #expect(create["room_version"]?.string == version.identifier)
            #expect(create["creator"]?.string == (version.createNamesCreator ? alice.id : nil))

            // In version 3, about half of all event IDs must be escaped in a path.
            var sent = ""
            for count in 1...64 {
                sent = try await alice.say("tea", in: room, transaction: "t\(count)")
                if version.eventIDsAreURLSafe || sent.contains("/") { break }
            }
            #expect(sent.contains("/") == !version.eventIDsAreURLSafe)
            let path = sent.split(separator: "/", omittingEmptySubsequences: false)
                .joined(separator: "%2F")
            #expect(try await bob.get("/rooms/\(room)/event/\(path)")["content"]?["body"] == "tea")
            let response = try await alice.put(
                "/rooms/\(room)/redact/\(path)/r1",
                #"{"reason":"x"}"#
            )
            #expect(try await bob.get("/rooms/\(room)/event/\(path)")["content"] == [:])

            // The target is in both locations, so that old and new clients find it.
            let page = try await bob.get("/rooms/\(room)/messages?dir=b&limit=1")
            let redaction = try #require(page["chunk"]?.elements?.first)
            #expect(redaction["event_id"] == response["event_id"])
            #expect(redaction["redacts"]?.string == sent)
            #expect(redaction["content"]?["redacts"]?.string == sent)
        }
    }

    @Test(
        "Knocking is allowed from room version 7",
        arguments: [(RoomVersion.v6, 403), (.v7, 200)]
    )
    func knocking(version: RoomVersion, status: Int) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"room_version":"\#(version)"}"#)
            try await alice.put("/rooms/\(room)/state/m.room.join_rules", #"{"join_rule":"knock"}"#)
            try await bob.ask("POST", "/knock/\(room)").expect(status)
        }
    }

    @Test(
        "Events may contain non-canonical numbers only before room version 6",
        arguments: [RoomVersion.v5, .v6]
    )
    func numbers(version: RoomVersion) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let pin = #"{"place":[52.5,1e300]}"#
            func create(_ more: String) async throws -> TestResponse {
                try await alice.ask(
                    "POST",
                    "/createRoom",
                    #"{"room_version":"\#(version)"\#(more)}"#
                )
            }
            let room = try #require(try await create("").expect(200)["room_id"]?.string)
            let responses = [
                try await alice.ask("PUT", "/rooms/\(room)/send/x.pin/1", pin),
                try await alice.ask("PUT", "/rooms/\(room)/state/x.pin", pin),
                try await create(#","initial_state":[{"type":"x.pin","content":\#(pin)}]"#),
            ]
            for response in responses {
                guard version.enforcesCanonicalJSON else {
                    response.expect(200)
                    continue
                }
                response.expect(400, "M_BAD_JSON")
            }
            guard !version.enforcesCanonicalJSON else { return }
            let page = try await alice.get("/rooms/\(room)/messages?dir=b&limit=2")
            for event in page["chunk"]?.elements ?? [] {
                #expect(event["content"]?["place"] == [.double(52.5), .double(1e300)])
            }
            // A body that is not a JSON object is still rejected.
            try await alice.ask("PUT", "/rooms/\(room)/send/x.pin/2", "[1.5]")
                .expect(400, "M_BAD_JSON")
        }
    }

    @Test(
        "Clients cannot send events that only the lax rules of old room versions would allow",
        arguments: [RoomVersion.v3, .v9, .v11]
    )
    func precautions(version: RoomVersion) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"room_version":"\#(version)"}"#)
            try await alice.ask(
                "PUT",
                "/rooms/\(room)/state/m.room.power_levels",
                #"{"ban":"50","users":{"\#(alice.id)":100}}"#
            ).expect(400, "M_BAD_JSON")
            try await bob.ask(
                "PUT",
                "/rooms/\(room)/state/m.room.aliases/test.example",
                #"{"aliases":[]}"#
            ).expect(403, "M_FORBIDDEN")
        }
    }

    @Test(
        "The room version survives a redaction of the create event and the erasure of the creator",
        arguments: [RoomVersion.v10, .v11]
    )
    func createEventStays(version: RoomVersion) async throws {
        try await TestServer.run({ $0.approvals.selfServiceErasure = false }) { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(
                #"{"room_version":"\#(version)","preset":"public_chat"}"#
            )
            try await bob.post("/join/\(room)")
            let state = try await alice.get("/rooms/\(room)/state").elements ?? []
            let create = try #require(state.first { $0["type"] == "m.room.create" })
            let id = try #require(create["event_id"]?.string)
            // Up to version 10, a redaction would preserve only the `creator` field.
            try await alice.ask("PUT", "/rooms/\(room)/redact/\(id)/r1", "{}")
                .expect(version.redactionSparesCreate ? 200 : 403)
            try await alice.post(
                "/account/deactivate",
                #"""
                {"erase":true,"auth":{"type":"m.login.password","password":"secret-alice",
                "identifier":{"type":"m.id.user","user":"\#(alice.id)"}}}
                """#
            )
            let left = try await bob.get("/rooms/\(room)/state/m.room.create")
            #expect(left["room_version"]?.string == version.identifier)
            try await bob.say("still here", in: room)
        }
    }

    @Test("/capabilities lists all room versions and the default version")
    func capabilities() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let versions = try await alice.get("/capabilities")["capabilities"]?["m.room_versions"]
            #expect(versions?["default"] == "12")
            #expect(versions?["available"]?.members?.map(\.key) == (3...12).map(String.init))
        }
    }

    @Test("Initial power levels may list the creators unless the client asks for version 12")
    func listedCreators() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let levels = #"{"users":{"\#(alice.id)":100,"\#(bob.id)":100,"@c:d":50}}"#
            for field in [
                #""power_level_content_override":\#(levels)"#,
                #""initial_state":[{"type":"m.room.power_levels","content":\#(levels)}]"#,
            ] {
                let fields = #""preset":"trusted_private_chat","invite":["\#(bob.id)"],\#(field)"#
                let room = try await alice.createRoom("{\(fields)}")
                let stored = try await alice.get("/rooms/\(room)/state/m.room.power_levels")
                #expect(stored["users"] == ["@c:d": 50])
                try await alice.ask("POST", "/createRoom", #"{"room_version":"12",\#(fields)}"#)
                    .expect(400, "M_INVALID_ROOM_STATE")
            }
        }
    }
}
