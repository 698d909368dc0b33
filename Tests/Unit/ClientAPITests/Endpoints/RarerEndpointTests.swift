import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of endpoints that clients call only occasionally.
@Suite("Less common endpoints")
struct RarerEndpointTests {
    @Test("GET /login lists the supported login flows")
    func logins() async throws {
        try await TestServer.run { server in
            let flows = try await server.ask("GET", "/_matrix/client/v3/login").expect(200)["flows"]
            #expect(
                flows?.elements?.map { $0["type"]?.string } == [
                    "m.login.password", "m.login.token", "m.login.sso",
                ]
            )
        }
    }

    @Test("Routes that return a token or a password are excluded from compression")
    func secrets() {
        let secret = TestServer.routes.filter(\.answersSecret).map(\.template)
        for path in [
            "/login", "/register", "/login/get_token", "/openid/request_token", "/voip/turnServer",
            "/delayed_events",
        ] {
            #expect(secret.contains { $0.hasSuffix(path) }, "\(path)")
        }
        let refreshing = TestServer.routes.filter { $0.template.hasSuffix("/refresh") }
        #expect(refreshing.filter(\.answersSecret).count == refreshing.count)
        #expect(!secret.contains { $0.hasSuffix("/sync") || $0.hasSuffix("/keys/query") })
    }

    @Test("Only a room's moderators can publish it in the room directory or remove it")
    func listing() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            func listed() async throws -> JSONValue? {
                try await bob.get("/directory/list/room/\(room)")["visibility"]
            }
            #expect(try await listed() == "private")
            try await alice.put("/directory/list/room/\(room)", #"{"visibility":"public"}"#)
            #expect(try await listed() == "public")
            #expect(try await bob.get("/publicRooms")["chunk"]?.elements?.count == 1)
            let hidden = #"{"visibility":"private"}"#
            try await bob.ask("PUT", "/directory/list/room/\(room)", hidden)
                .expect(403, "M_FORBIDDEN")
            #expect(try await listed() == "public")
            try await alice.put("/directory/list/room/\(room)", hidden)
            #expect(try await listed() == "private")
            #expect(try await bob.get("/publicRooms")["chunk"]?.elements?.count == 0)
        }
    }

    @Test("A key backup version can be read and updated, but its algorithm cannot change")
    func backup() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            func about(_ signature: String) -> String {
                #"{"algorithm":"a","auth_data":{"public_key":"p","signature":"\#(signature)"}}"#
            }
            let response = try await alice.post("/room_keys/version", about("first"))
            let version = try #require(response["version"]?.string)
            try await alice.put("/room_keys/version/\(version)", about("second"))
            let backupInfo = try await alice.get("/room_keys/version/\(version)")
            #expect(backupInfo["auth_data"]?["signature"] == "second")
            #expect(backupInfo["version"] == .string(version) && backupInfo["count"]?.integer == 0)
            try await alice.ask(
                "PUT",
                "/room_keys/version/\(version)",
                #"{"algorithm":"b","auth_data":{}}"#
            ).expect(400, "M_INVALID_PARAM")
            try await alice.ask("GET", "/room_keys/version/99").expect(404, "M_NOT_FOUND")
        }
    }

    @Test("The keys of a room can be backed up in one request, and all keys deleted in one request")
    func keys() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let about = #"{"algorithm":"a","auth_data":{}}"#
            let response = try await alice.post("/room_keys/version", about)
            let version = "?version=" + (try #require(response["version"]?.string))
            let key =
                #"{"first_message_index":0,"forwarded_count":0,"is_verified":true,"#
                + #""session_data":{}}"#
            for room in ["!a:t", "!b:t"] {
                try await alice.put(
                    "/room_keys/keys/\(room)" + version,
                    #"{"sessions":{"1":\#(key),"2":\#(key)}}"#
                )
            }
            let all = try await alice.get("/room_keys/keys" + version)["rooms"]?.members
            #expect(all?.map { $0.value["sessions"]?.members?.count } == [2, 2])
            let left = try await alice.ask("DELETE", "/room_keys/keys" + version).expect(200)
            #expect(left["count"]?.integer == 0)
            #expect(try await alice.get("/room_keys/keys" + version)["rooms"] == .object([]))
        }
    }

    @Test("A thumbnail request requires an image and a valid size and method")
    func thumbnails() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let response = try await server.ask(
                "POST",
                "/_matrix/media/v3/upload",
                token: alice.token,
                file: TestFile(type: "image/png", bytes: Array("no picture".utf8))
            ).expect(200)
            let id = try #require(response["content_uri"]?.string?.split(separator: "/").last)
            for (size, code) in [
                ("width=32&height=32", "M_UNKNOWN"), ("width=32", "M_MISSING_PARAM"),
                ("width=32&height=0", "M_INVALID_PARAM"),
                ("width=32&height=32&method=tear", "M_INVALID_PARAM"),
            ] {
                try await server.ask(
                    "GET",
                    "/_matrix/client/v1/media/thumbnail/\(TestServer.name)/\(id)?\(size)",
                    token: alice.token
                ).expect(400, code)
            }
        }
    }
}
