import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import Sync
import Testing

@Suite("Sliding sync as clients speak it")
struct SlidingSyncTests {
    private let path = "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync"
    private let keys =
        #"{"conn_id":"encryption","extensions":{"to_device":{"enabled":true%},"e2ee":{"enabled":true}}}"#

    @Test("A device hears its messages once, by a token of their own, on whichever connection")
    func messages() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            try await bob.publish().expect(200)
            func slide(_ position: JSONValue?, _ since: JSONValue?) async throws -> JSONValue {
                let since = since?["extensions"]?["to_device"]?["next_batch"]?.string
                let body = keys.replacing("%", with: since.map { #","since":"\#($0)""# } ?? "")
                let query = position?["pos"]?.string.map { "?pos=\($0)" } ?? ""
                return try await server.ask("POST", path + query, body, token: bob.token).expect(
                    200
                )
            }
            func texts(_ answer: JSONValue) -> [String] {
                answer["extensions"]?["to_device"]?["events"]?.elements?
                    .compactMap { $0["content"]?["text"]?.string } ?? []
            }
            func say(_ text: String) async throws {
                let messages = #"{"messages":{"\#(bob.id)":{"*":{"text":"\#(text)"}}}}"#
                try await alice.put("/sendToDevice/m.test/\(text)", messages)
            }
            let start = try await slide(nil, nil)
            #expect(start["extensions"]?["e2ee"]?["device_one_time_keys_count"] != nil)
            try await say("a")
            let first = try await slide(start, start)
            #expect(texts(first) == ["a"])
            // Not taken yet: neither by the same request, nor by one that begins anew.
            #expect(texts(try await slide(start, start)) == ["a"])
            #expect(texts(try await slide(nil, nil)) == ["a"])
            #expect(texts(try await slide(first, first)) == [])
            try await say("b")
            #expect(texts(try await slide(nil, first)) == ["b"])
        }
    }

    @Test("Whoever lost their place is told that everybody's devices may have changed")
    func lostPlace() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            try await bob.publish().expect(200)
            let encryption =
                #"{"type":"m.room.encryption","state_key":"","content":{"algorithm":"m"}}"#
            let room = try await alice.createRoom(
                #"{"preset":"public_chat","initial_state":[\#(encryption)]}"#
            )
            try await bob.post("/join/\(room)")
            let body = keys.replacing("%", with: "")
            func slide(_ position: String?) async throws -> JSONValue {
                let query = position.map { "?pos=\($0)" } ?? ""
                return try await server.ask("POST", path + query, body, token: bob.token).expect(
                    200
                )
            }
            func changed(_ answer: JSONValue) -> [String] {
                answer["extensions"]?["e2ee"]?["device_lists"]?["changed"]?.elements?
                    .compactMap(\.string) ?? []
            }
            let first = try await slide(nil)
            #expect(changed(first) == [])
            let position = try #require(first["pos"]?.string)
            // As after a restore from a backup.
            let device = DeviceID(trusted: try await bob.device)
            guard
                case .position(var old) = SlidingPosition.read(
                    position,
                    by: UserID(trusted: bob.id),
                    device
                )
            else {
                Issue.record("it is good")
                return
            }
            old.stream = StreamToken(incarnation: 7, account: old.stream.account, positions: [])
            #expect(changed(try await slide(old.text)).contains(alice.id))
            try await server.ask("POST", path + "?pos=\(position)", body, token: alice.token)
                .expect(400, "M_UNKNOWN_POS")
        }
    }
}
