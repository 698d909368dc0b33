import Configuration
import Encryption
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Testing

/// Tests of the user directory, mutual rooms, custom profile fields and the discovery of external
/// services.
@Suite("User directory, profiles and external services")
struct UserDirectoryEndpointTests {
    private func found(_ user: TestUser, _ body: String) async throws -> [String?] {
        try await user.post("/user_directory/search", body)["results"]?.elements?
            .map { $0["user_id"]?.string } ?? []
    }

    @Test("A user search ranks the best match first and finds new users immediately")
    func search() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let anna = try await server.user("anna")
            let joanna = try await server.user("joanna")
            let bob = try await server.user("bob")
            try await bob.put("/profile/\(bob.id)/displayname", #"{"displayname":"Robert ANNAN"}"#)
            #expect(
                try await found(alice, #"{"search_term":"Anna"}"#) == [anna.id, bob.id, joanna.id]
            )
            #expect(try await found(alice, #"{"search_term":"@anna:"}"#) == [anna.id])
            #expect(try await found(alice, #"{"search_term":"alice"}"#) == [alice.id])
            let page = try await alice.post(
                "/user_directory/search",
                #"{"search_term":"anna","limit":1}"#
            )
            #expect(page["limited"]?.bool == true)
            #expect(page["results"]?.elements?.count == 1)
            let carol = try await server.user("carol")
            #expect(try await found(alice, #"{"search_term":"carol"}"#) == [carol.id])
            try await alice.ask("POST", "/user_directory/search", "{}").expect(400)
            try await alice.ask("POST", "/user_directory/search", #"{"search_term":"a","limit":0}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }

    @Test("A user search ignores accents and word order, and reflects a new name immediately")
    func normalizedSearch() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            func search(_ term: String) async throws -> [String?] {
                try await found(alice, #"{"search_term":"\#(term)"}"#)
            }
            for (name, term) in [
                ("Léon", "Leon"), ("Doe, Jane", "Jane Doe"), ("陳大文", "陈大"), ("Straße", "STRASSE"),
            ] {
                #expect(try await search(term) == [])
                try await bob.put("/profile/\(bob.id)/displayname", #"{"displayname":"\#(name)"}"#)
                #expect(try await search(term) == [bob.id])
            }
            #expect(try await search("leon") == [])
            #expect(try await search(" bob ") == [bob.id])
            try await alice.put(
                "/profile/\(alice.id)/displayname",
                #"{"displayname":"\#(bob.id)"}"#
            )
            #expect(try await search(bob.id) == [bob.id, alice.id])
        }
    }

    @Test("/mutual_rooms returns the rooms that two users share")
    func shared() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            _ = try await alice.createRoom()
            try await bob.post("/join/\(room)")
            func ask(_ user: String) async throws -> TestResponse {
                try await server.ask(
                    "GET",
                    "/_matrix/client/v1/mutual_rooms?user_id=\(user)",
                    token: alice.token
                )
            }
            #expect(try await ask(bob.id).expect(200) == ["count": 1, "joined": [.string(room)]])
            #expect(
                try await ask("@nobody:test.example").expect(200) == ["count": 0, "joined": []]
            )
            let unstable = try await server.ask(
                "GET",
                "/_matrix/client/unstable/uk.half-shot.msc2666/user/mutual_rooms?user_id=\(bob.id)",
                token: alice.token
            ).expect(200)
            #expect(unstable["joined"] == [.string(room)])
            try await ask(alice.id).expect(400, "M_INVALID_PARAM")
            try await ask("bob").expect(400, "M_INVALID_PARAM")
        }
    }

    @Test("A profile stores custom fields, which are not copied to member events")
    func fields() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom()
            let path = "/profile/\(alice.id)"
            try await alice.put("\(path)/m.tz", #"{"m.tz":"Europe/Vienna"}"#)
            try await alice.put("\(path)/org.example.pets", #"{"org.example.pets":["cat",2]}"#)
            try await alice.put("\(path)/displayname", #"{"displayname":"Alice"}"#)
            let shown: JSONValue = [
                "displayname": "Alice", "m.tz": "Europe/Vienna", "org.example.pets": ["cat", 2],
            ]
            #expect(try await bob.get(path) == shown)
            #expect(try await bob.get("\(path)/m.tz") == ["m.tz": "Europe/Vienna"])
            let member = try await alice.get("/rooms/\(room)/state/m.room.member/\(alice.id)")
            #expect(member["displayname"] == "Alice" && member["m.tz"] == nil)
            try await alice.ask("DELETE", "\(path)/m.tz").expect(200)
            try await alice.ask("DELETE", "\(path)/m.tz").expect(200)
            try await bob.ask("GET", "\(path)/m.tz").expect(404, "M_NOT_FOUND")
            try await bob.ask("PUT", "\(path)/m.tz", #"{"m.tz":"UTC"}"#).expect(403, "M_FORBIDDEN")
            try await alice.ask("PUT", "\(path)/m.tz", "{}").expect(400, "M_MISSING_PARAM")
            try await alice.ask("PUT", "\(path)/Pets", #"{"Pets":1}"#).expect(
                400,
                "M_INVALID_PARAM"
            )
            let long = String(repeating: "a", count: 65_536)
            try await alice.ask("PUT", "\(path)/org.x", #"{"org.x":"\#(long)"}"#)
                .expect(400, "M_PROFILE_TOO_LARGE")
        }
    }

    @Test("/voip/turnServer returns the TURN server with credentials that it can verify")
    func relay() async throws {
        try await TestServer.run { settings in
            settings.turnServer = GatewaySettings.TURNServer(
                addresses: ["turn:turn.test.example:3478"],
                secret: "between us",
                seconds: 600
            )
            settings.calls.livekitServiceURL = "https://calls.test.example"
        } _: { server in
            let alice = try await server.user("alice")
            let credentials = try await alice.get("/voip/turnServer")
            #expect(credentials["uris"]?.elements?.map(\.string) == ["turn:turn.test.example:3478"])
            #expect(credentials["ttl"]?.integer == 600)
            let name = try #require(credentials["username"]?.string)
            #expect(name.hasSuffix(":" + alice.id))
            let code = Cipher.hmacSHA1(key: Array("between us".utf8), Array(name.utf8))
            #expect(credentials["password"]?.string == Base64.encode(code) + "=")
            let known = try await server.ask("GET", "/.well-known/matrix/client").expect(200)
            let focus = known["org.matrix.msc4143.rtc_foci"]?.elements?.first
            #expect(focus?["livekit_service_url"]?.string == "https://calls.test.example")
        }
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            #expect(try await alice.get("/voip/turnServer") == [:])
            #expect(try await alice.get("/account/3pid") == ["threepids": []])
            #expect(try await alice.get("/thirdparty/protocols") == [:])
            #expect(try await alice.get("/thirdparty/location") == [])
            #expect(try await alice.get("/thirdparty/user") == [])
        }
    }
}
