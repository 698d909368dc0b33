import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Testing

/// Tests of the server-side backup of room keys.
@Suite("Room key backups")
struct KeyBackupTests {
    private func key(_ text: String, first: Int = 0, isVerified: Bool = false) -> String {
        #"{"first_message_index":\#(first),"forwarded_count":0,"is_verified":\#(isVerified),"#
            + #""session_data":{"text":"\#(text)"}}"#
    }

    private func begin(_ user: TestUser) async throws -> String {
        let response = try await user.post(
            "/room_keys/version",
            #"{"algorithm":"a","auth_data":{"public_key":"p"}}"#
        )
        return try #require(response["version"]?.string)
    }

    @Test("Backed-up keys are returned unchanged for one session, one room or all rooms")
    func roundTrip() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            try await alice.ask("GET", "/room_keys/version").expect(404, "M_NOT_FOUND")
            let version = try await begin(alice)
            let rooms =
                #"{"!a:t":{"sessions":{"1":\#(key("a1")),"2":\#(key("a2"))}},"#
                + #""!b:t":{"sessions":{"1":\#(key("b1"))}}}"#
            let result = try await alice.put(
                "/room_keys/keys?version=\(version)",
                #"{"rooms":\#(rooms)}"#
            )
            #expect(result["count"]?.integer == 3)
            let all = try await alice.get("/room_keys/keys?version=\(version)")
            #expect(all["rooms"]?.members?.map(\.key) == ["!a:t", "!b:t"])
            let one = try await alice.get("/room_keys/keys/!a:t/2?version=\(version)")
            #expect(one["session_data"]?["text"] == "a2")
            #expect(all["rooms"]?["!a:t"]?["sessions"]?["2"] == one)
            let left = try await alice.ask("DELETE", "/room_keys/keys/!a:t?version=\(version)")
                .expect(200)
            #expect(left["count"]?.integer == 1)
            #expect(left["etag"] != result["etag"])
            let room = try await alice.get("/room_keys/keys/!a:t?version=\(version)")
            #expect(room["sessions"] == .object([]))
        }
    }

    @Test("Of two keys for one session, the better one is kept regardless of upload order")
    func better() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let path = "/room_keys/keys/!a:t/s?version=\(try await begin(alice))"
            for (text, first, isVerified, stays) in [
                ("late", 5, false, "late"), ("later", 6, false, "late"),
                ("early", 1, false, "early"), ("sure", 7, true, "sure"),
                ("unsure", 0, false, "sure"),
            ] {
                let body = key(text, first: first, isVerified: isVerified)
                #expect(try await alice.put(path, body)["count"]?.integer == 1)
                let stored = try await alice.get(path)["session_data"]?["text"]
                #expect(stored == .string(stays))
            }
        }
    }

    @Test("Keys can be uploaded only to the newest backup version, and are deleted with it")
    func versions() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let (old, new) = (try await begin(alice), try await begin(alice))
            #expect(try await alice.get("/room_keys/version")["version"] == .string(new))
            let refused = try await alice.ask(
                "PUT",
                "/room_keys/keys/!a:t/s?version=\(old)",
                key("x")
            ).expect(403, "M_WRONG_ROOM_KEYS_VERSION")
            #expect(refused["current_version"] == .string(new))
            // Keys can still be deleted from an older version.
            try await alice.ask("DELETE", "/room_keys/keys/!a:t/s?version=\(old)").expect(200)
            try await alice.ask("DELETE", "/room_keys/keys/!a:t/s?version=1")
                .expect(404, "M_NOT_FOUND")
            try await alice.put("/room_keys/keys/!a:t/s?version=\(new)", key("x"))
            try await alice.ask("DELETE", "/room_keys/version/\(new)").expect(200)
            try await alice.ask("GET", "/room_keys/keys/!a:t/s?version=\(new)")
                .expect(404, "M_NOT_FOUND")
            #expect(try await alice.get("/room_keys/version")["version"] == .string(old))
        }
    }

    @Test(
        "A large backup is written and read in batches, and each batch counts against the rate limit"
    )
    func large() async throws {
        let rate = GatewaySettings.Rate(perSecond: 0.001, burst: 40)
        try await TestServer.run({ $0.rates[.other] = rate }) { server in
            let alice = try await server.user("alice")
            let version = try await begin(alice)
            let home = server.node.map.partition(of: alice.id)
            let rooms = (0..<3).map { room in
                let keys = (0..<(100 * room + 1)).map { #""s\#($0)":\#(key("\(room) \($0)"))"# }
                return #""!\#(room):t":{"sessions":{\#(keys.joined(separator: ","))}}"#
            }
            try await server.settle()
            let before = server.node.applied(home).raw
            let path = "/room_keys/keys?version=\(version)"
            let result = try await alice.put(path, #"{"rooms":{\#(rooms.joined(separator: ","))}}"#)
            #expect(result["count"]?.integer == 303)
            // The upload is split so that no log entry blocks the Raft scheduler or the followers
            // for long.
            #expect(server.node.applied(home).raw - before == 4)
            let all = try #require(try await alice.get(path)["rooms"]?.members)
            #expect(all.map(\.key) == ["!0:t", "!1:t", "!2:t"])
            for (room, entry) in all.enumerated() {
                let keys = try #require(entry.value["sessions"]?.members)
                #expect(keys.count == 100 * room + 1)
                for one in keys {
                    let text = JSONValue.string("\(room) \(one.key.dropFirst())")
                    #expect(one.value["session_data"]?["text"] == text)
                }
            }
            let last = try await alice.get("/room_keys/keys/!2:t?version=\(version)")
            #expect(last["sessions"] == all[2].value["sessions"])
            // Of the burst of 40, four went to requests and four to additional batches. Slow
            // requests on a slow machine are charged too.
            var left = 0
            while try await alice.ask("GET", "/room_keys/version").status == 200 { left += 1 }
            #expect(left <= 32)
        }
    }
}
