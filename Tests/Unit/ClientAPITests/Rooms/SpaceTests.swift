import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the space hierarchy, room summary and timestamp-to-event endpoints.
@Suite("Spaces and room summaries")
struct SpaceTests {
    private func makeSpace(_ user: TestUser, _ name: String) async throws -> String {
        try await user.createRoom(
            #"{"preset":"public_chat","name":"\#(name)","creation_content":{"type":"m.space"}}"#
        )
    }

    private func add(
        _ child: String,
        to space: String,
        by user: TestUser,
        _ content: String = #"{"via":["test.example"]}"#
    ) async throws {
        try await user.put("/rooms/\(space)/state/m.space.child/\(child)", content)
    }

    private func names(_ response: JSONValue) -> [String?] {
        (response["rooms"]?.elements ?? []).map { $0["name"]?.string }
    }

    @Test(
        "The hierarchy lists each visible room once, depth first, in the order that the space defines"
    )
    func order() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let top = try await makeSpace(alice, "top")
            let inner = try await makeSpace(alice, "inner")
            let open = try await alice.createRoom(#"{"preset":"public_chat","name":"open"}"#)
            let closed = try await alice.createRoom(#"{"name":"closed"}"#)
            let last = try await alice.createRoom(#"{"preset":"public_chat","name":"last"}"#)
            let gone = try await alice.createRoom(#"{"preset":"public_chat","name":"gone"}"#)
            try await add(last, to: top, by: alice)
            try await add(
                inner,
                to: top,
                by: alice,
                #"{"via":["test.example"],"order":"b","suggested":true}"#
            )
            try await add(closed, to: top, by: alice, #"{"via":["test.example"],"order":"a"}"#)
            try await add(gone, to: top, by: alice, "{}")
            try await add(open, to: inner, by: alice)
            // The traversal must terminate on a cycle.
            try await add(top, to: inner, by: alice)
            let path = "/_matrix/client/v1/rooms/\(top)/hierarchy"
            func walk(_ user: TestUser, _ query: String = "") async throws -> JSONValue {
                try await server.ask("GET", path + query, token: user.token).expect(200)
            }
            #expect(names(try await walk(alice)) == ["top", "closed", "inner", "open", "last"])
            let bobs = try await walk(bob)
            #expect(names(bobs) == ["top", "inner", "open", "last"], "he may not know of one")
            let first = try #require(bobs["rooms"]?.elements?.first)
            #expect(first["room_type"]?.string == "m.space")
            #expect(first["join_rule"]?.string == "public")
            #expect(
                first["children_state"]?.elements?.map { $0["state_key"]?.string }
                    == [closed, inner, last]
            )
            #expect(names(try await walk(bob, "?max_depth=1")) == ["top", "inner", "last"])
            #expect(names(try await walk(bob, "?suggested_only=true")) == ["top", "inner"])

            var pages: [String?] = []
            var query = "?limit=2"
            while true {
                let page = try await walk(alice, query)
                #expect(names(page).count <= 2)
                pages += names(page)
                guard let next = page["next_batch"]?.string else { break }
                query = "?limit=2&from=\(next)"
            }
            #expect(pages == ["top", "closed", "inner", "open", "last"])

            try await server.ask(
                "GET",
                "/_matrix/client/v1/rooms/\(closed)/hierarchy",
                token: bob.token
            ).expect(403, "M_FORBIDDEN")
            for wrong in ["?limit=0", "?limit=x", "?max_depth=-1", "?suggested_only=x", "?from=x"] {
                try await server.ask("GET", path + wrong, token: alice.token)
                    .expect(400, "M_INVALID_PARAM")
            }
        }
    }

    @Test("A room summary is returned to users who may join, and other users receive 404")
    func summary() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let club = try await alice.createRoom(#"{"name":"club"}"#)
            let room = try await alice.createRoom(
                #"""
                {"name":"back room","initial_state":[
                {"type":"m.room.encryption","content":{"algorithm":"m.megolm.v1.aes-sha2"}},
                {"type":"m.room.join_rules","content":{"join_rule":"restricted",
                "allow":[{"type":"m.room_membership","room_id":"\#(club)"}]}}]}
                """#
            )
            func ask(_ path: String) async throws -> TestResponse {
                try await server.ask("GET", "/_matrix/client/\(path)/\(room)", token: bob.token)
            }
            try await ask("v1/room_summary").expect(404, "M_NOT_FOUND")
            try await alice.post("/rooms/\(club)/invite", #"{"user_id":"\#(bob.id)"}"#)
            try await ask("v1/room_summary").expect(404, "M_NOT_FOUND")
            try await bob.post("/join/\(club)")
            for path in ["v1/room_summary", "unstable/im.nheko.summary/summary"] {
                let shown = try await ask(path).expect(200)
                #expect(shown["name"]?.string == "back room")
                #expect(shown["membership"]?.string == "leave")
                #expect(shown["encryption"]?.string == "m.megolm.v1.aes-sha2")
                #expect(shown["room_version"]?.string == "12")
                #expect(shown["allowed_room_ids"]?.elements?.map(\.string) == [club])
                #expect(shown["num_joined_members"]?.integer == 1)
            }
        }
    }

    @Test("/timestamp_to_event returns the nearest event that the user may see")
    func timestampToEvent() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(
                #"""
                {"preset":"public_chat","initial_state":[{"type":"m.room.history_visibility",
                "content":{"history_visibility":"joined"}}]}
                """#
            )
            var sent: [(id: String, time: Int64)] = []
            for number in 0..<20 {
                let id = try await alice.say("\(number)", in: room)
                let event = try await alice.get("/rooms/\(room)/event/\(id)")
                sent.append((id, try #require(event["origin_server_ts"]?.integer)))
            }
            func ask(_ user: TestUser, _ query: String) async throws -> TestResponse {
                try await server.ask(
                    "GET",
                    "/_matrix/client/v1/rooms/\(room)/timestamp_to_event?\(query)",
                    token: user.token
                )
            }
            for (_, time) in sent {
                // Several events may have the same millisecond timestamp.
                let same = sent.filter { $0.time == time }.map(\.id)
                #expect(
                    try await ask(alice, "ts=\(time)&dir=f").json["event_id"]?.string == same.first
                )
                #expect(
                    try await ask(alice, "ts=\(time)&dir=b").json["event_id"]?.string == same.last
                )
            }
            let last = try #require(sent.last)
            #expect(
                try await ask(alice, "ts=\(last.time + 9)&dir=b").json["event_id"]?.string
                    == last.id
            )
            try await ask(alice, "ts=\(last.time + 9)&dir=f").expect(404, "M_NOT_FOUND")
            try await ask(alice, "ts=1&dir=b").expect(404, "M_NOT_FOUND")
            try await ask(bob, "ts=1&dir=f").expect(403, "M_FORBIDDEN")
            try await bob.post("/join/\(room)")
            let own = try await ask(bob, "ts=1&dir=f").expect(200)["event_id"]?.string
            #expect(own != nil && !sent.map(\.id).contains(own), "he was not there for the others")
            for wrong in ["dir=f", "ts=x", "ts=-1", "ts=1&dir=x"] {
                let response = try await ask(alice, wrong)
                #expect(response.status == 400)
            }
        }
    }
}
