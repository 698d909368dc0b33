import Configuration
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the validation of event content and profiles, and of forced encryption.
@Suite("Event content")
struct EventContentTests {
    private let text = #"{"msgtype":"m.text","body":"x"}"#

    @Test("Content that violates its schema is rejected by every endpoint that creates events")
    func invalid() async throws {
        let cases = [
            ("m.room.message", "{}"), ("m.room.message", #"{"body":"x"}"#),
            ("m.room.message", #"{"msgtype":"m.text"}"#),
            ("m.room.message", #"{"msgtype":"m.text","body":5}"#),
            ("m.room.message", #"{"msgtype":"m.image","body":"x","url":"https://a/b"}"#),
            ("m.room.message", #"{"msgtype":"m.text","body":"x","m.mentions":{"user_ids":1}}"#),
            ("m.sticker", #"{"url":"mxc://a/b"}"#), ("m.room.encrypted", #"{"algorithm":1}"#),
            ("m.reaction", #"{"m.relates_to":{"rel_type":"m.annotation","key":5}}"#),
            ("m.room.join_rules", #"{"join_rule":5}"#),
            ("m.room.join_rules", #"{"join_rule":"restricted","allow":[5]}"#),
            ("m.room.history_visibility", #"{"history_visibility":"secret"}"#),
            ("m.room.guest_access", "{}"), ("m.room.encryption", "{}"),
            ("m.room.name", #"{"name":5}"#), ("m.room.topic", #"{"topic":[]}"#),
            ("m.room.avatar", #"{"url":"javascript:alert(1)"}"#),
            ("m.room.pinned_events", #"{"pinned":"$a"}"#), ("m.room.server_acl", #"{"deny":[1]}"#),
            ("m.room.tombstone", #"{"replacement_room":"x"}"#), ("m.space.child", #"{"via":"a"}"#),
        ]
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let id = try await alice.createRoom()
            let room = "/rooms/\(id)"
            for (type, content) in cases {
                let state = #"{"initial_state":[{"type":"\#(type)","content":\#(content)}]}"#
                try await alice.ask("PUT", room + "/send/\(type)/1", content)
                    .expect(400, "M_BAD_JSON")
                try await alice.ask("PUT", room + "/state/\(type)", content)
                    .expect(400, "M_BAD_JSON")
                try await alice.ask("POST", "/createRoom", state).expect(400, "M_BAD_JSON")
            }
            for field in [#""displayname":5"#, #""avatar_url":"https://a/b""#] {
                let content = #"{"membership":"join",\#(field)}"#
                try await alice.ask("PUT", room + "/state/m.room.member/\(alice.id)", content)
                    .expect(400, "M_BAD_JSON")
            }
            let loop = #"{"body":"x","replacement_room":"\#(id)"}"#
            try await alice.ask("PUT", room + "/state/m.room.tombstone", loop).expect(400)
            for field in [#""type":5"#, #""m.federate":"no""#, #""predecessor":{}"#] {
                try await alice.ask("POST", "/createRoom", #"{"creation_content":{\#(field)}}"#)
                    .expect(400, "M_BAD_JSON")
            }
        }
    }

    @Test("The content with which clients remove or extend state is accepted")
    func accepted() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = "/rooms/\(try await alice.createRoom())/"
            for (path, content) in [
                ("state/m.room.name", #"{"name":""}"#), ("state/m.room.name", "{}"),
                ("state/m.room.topic", #"{"topic":null,"m.topic":[{"body":"x"}]}"#),
                ("state/m.room.avatar", #"{"url":""}"#), ("state/m.space.child/!a:t", "{}"),
                ("state/m.room.canonical_alias", #"{"alias":null,"alt_aliases":[]}"#),
                (
                    "state/m.room.member/\(alice.id)",
                    #"{"membership":"join","avatar_url":"","displayname":null}"#
                ),
                ("send/m.room.message/1", #"{"msgtype":"org.x","body":"","url":"https://a"}"#),
                ("send/m.room.message/2", #"{"msgtype":"m.key.verification.request"}"#),
                ("send/org.example/3", #"{"body":5}"#),
            ] {
                try await alice.put(room + path, content)
            }
        }
    }

    @Test("A profile accepts only an mxc URI as its avatar and only a string as its time zone")
    func profile() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let path = "/profile/\(alice.id)/"
            for url in [
                "javascript:alert(1)", "https://a/b", "mxc://a", "mxc://a/../b", "mxc:///b",
            ] {
                for field in ["avatar_url", "avatar%5Furl"] {
                    try await alice.ask("PUT", path + field, #"{"avatar_url":"\#(url)"}"#)
                        .expect(400, "M_INVALID_PARAM")
                }
            }
            try await alice.put(path + "avatar_url", #"{"avatar_url":"mxc://[::1]:80/a_B-1"}"#)
            try await alice.put(path + "avatar_url", #"{"avatar_url":""}"#)
            try await alice.ask("PUT", path + "m.tz", #"{"m.tz":5}"#).expect(400, "M_BAD_JSON")
        }
    }

    @Test("A profile change keeps the other field's value in a room", arguments: [true, false])
    func roomProfile(changesAvatar: Bool) async throws {
        let (changed, kept) =
            changesAvatar ? ("avatar_url", "displayname") : ("displayname", "avatar_url")
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let member = "/rooms/\(room)/state/m.room.member/\(alice.id)"
            try await alice.put(member, #"{"membership":"join","\#(kept)":"mxc://t/own"}"#)
            var since = try await alice.get("/sync?timeout=0")["next_batch"]?.string
            try await alice.put(
                "/profile/\(alice.id)/\(changed)",
                #"{"\#(changed)":"mxc://t/new"}"#
            )
            for _ in 0..<5 where try await alice.get(member)[changed] == nil {
                since = try await alice.get("/sync?timeout=5000&since=\(since ?? "")")[
                    "next_batch"
                ]?
                .string
            }
            let content = try await alice.get(member)
            #expect(content[changed] == "mxc://t/new" && content[kept] == "mxc://t/own")
            #expect(content["unchanged"] == nil)
        }
    }

    @Test("Tags, reactions and push rules with canonically equivalent names are distinct")
    func equivalentNames() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let event = try await alice.say("hello", in: room)
            let tags = "/user/\(alice.id)/rooms/\(room)/tags"
            for (name, key) in [("%C3%A9", "\u{E9}"), ("e%CC%81", "e\u{301}")] {
                try await alice.put("\(tags)/\(name)", "{}")
                try await alice.put("/pushrules/global/sender/\(name)", #"{"actions":[]}"#)
                try await alice.put(
                    "/rooms/\(room)/send/m.reaction/\(name)",
                    #"{"m.relates_to":{"rel_type":"m.annotation","event_id":"\#(event)","key":"\#(key)"}}"#
                )
            }
            #expect(try await alice.get(tags)["tags"]?.members?.count == 2)
            #expect(try await alice.get("/pushrules/")["global"]?["sender"]?.elements?.count == 2)
        }
    }

    @Test("Only the aliases that a canonical alias event adds must point to the room")
    func staleAlias() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(
                #"{"preset":"public_chat","room_alias_name":"a"}"#
            )
            try await bob.post("/join/\(room)")
            let alias = "/directory/room/%23b:test.example"
            let path = "/rooms/\(room)/state/m.room.canonical_alias"
            try await bob.put(alias, #"{"room_id":"\#(room)"}"#)
            try await alice.put(path, ##"{"alt_aliases":["#b:test.example"]}"##)
            try await bob.ask("DELETE", alias).expect(200)
            try await alice.put(
                path,
                ##"{"alias":"#a:test.example","alt_aliases":["#b:test.example"]}"##
            )
            try await alice.ask("PUT", path, ##"{"alias":"#c:test.example"}"##)
                .expect(400, "M_BAD_ALIAS")
        }
    }

    @Test("Without a token, a private room's alias looks unknown", arguments: [true, false])
    func privateAlias(isOpen: Bool) async throws {
        try await TestServer.run({ $0.server.directoryWithoutLogin = isOpen }) { server in
            let alice = try await server.user("alice")
            _ = try await alice.createRoom(#"{"room_alias_name":"secret"}"#)
            _ = try await alice.createRoom(#"{"room_alias_name":"open","preset":"public_chat"}"#)
            func resolve(_ name: String, _ token: String? = nil) async throws -> TestResponse {
                let path = "/_matrix/client/v3/directory/room/%23\(name):test.example"
                return try await server.ask("GET", path, token: token)
            }
            try await resolve("open").expect(200)
            try await resolve("secret", alice.token).expect(200)
            let (secret, unknown) = (try await resolve("secret"), try await resolve("unknown"))
            #expect(isOpen ? secret.status == 200 : secret.text == unknown.text)
        }
    }

    @Test("A client cannot avoid forced encryption")
    func forcedEncryption() async throws {
        func initial(_ type: String, _ content: String) -> String {
            #"{"preset":"public_chat","initial_state":[{"type":"\#(type)","content":\#(content)}]}"#
        }
        try await TestServer.run({ $0.policies.server.encryptNewRooms = .all }) { server in
            let alice = try await server.user("alice")
            let id = try await alice.createRoom(#"{"creation_content":{"type":"x"}}"#)
            let room = "/rooms/\(id)"
            try await alice.get(room + "/state/m.room.encryption")
            for content in ["{}", #"{"algorithm":"none"}"#] {
                try await alice.ask("POST", "/createRoom", initial("m.room.encryption", content))
                    .expect(400)
                try await alice.ask("PUT", room + "/state/m.room.encryption", content).expect(400)
            }
            let space = try await alice.createRoom(#"{"creation_content":{"type":"m.space"}}"#)
            for path in [
                room + "/send/m.room.message/1", room + "/send/m.sticker/1",
                room + "/state/m.room.message", "/rooms/\(space)/send/m.room.message/1",
            ] {
                try await alice.ask("PUT", path, text).expect(403, "M_FORBIDDEN")
            }
            try await alice.put(room + "/send/m.room.encrypted/1", #"{"ciphertext":"x"}"#)
            try await alice.put(room + "/send/m.reaction/1", "{}")
        }
        try await TestServer.run({ $0.policies.server.encryptNewRooms = .private }) { server in
            let alice = try await server.user("alice")
            let closed = #"{"join_rule":"invite"}"#
            let room = try await alice.createRoom(initial("m.room.join_rules", closed))
            try await alice.get("/rooms/\(room)/state/m.room.encryption")
            let open = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await alice.say("plain", in: open)
            try await alice.ask("PUT", "/rooms/\(open)/state/m.room.join_rules", closed).expect(403)
            let megolm = #"{"algorithm":"m.megolm.v1.aes-sha2"}"#
            try await alice.put("/rooms/\(open)/state/m.room.encryption", megolm)
            try await alice.put("/rooms/\(open)/state/m.room.join_rules", closed)
            let upgraded = try await alice.post("/rooms/\(open)/upgrade", #"{"new_version":"12"}"#)
            let new = try #require(upgraded["replacement_room"]?.string)
            try await alice.get("/rooms/\(new)/state/m.room.encryption")
        }
    }
}
