import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import Sync
import Testing

/// Tests of the encryption extensions of sliding sync over HTTP.
@Suite("Sliding sync over HTTP")
struct SlidingSyncTests {
    private let path = "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync"
    private let keys =
        #"{"conn_id":"encryption","extensions":{"to_device":{"enabled":true%},"e2ee":{"enabled":true}}}"#

    @Test(
        "To-device messages are acknowledged by their own token, independently of the connection position"
    )
    func messages() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            try await bob.publish().expect(200)
            func sync(_ position: JSONValue?, _ since: JSONValue?) async throws -> JSONValue {
                let since = since?["extensions"]?["to_device"]?["next_batch"]?.string
                let body = keys.replacing("%", with: since.map { #","since":"\#($0)""# } ?? "")
                let query = position?["pos"]?.string.map { "?pos=\($0)" } ?? ""
                return try await server.ask("POST", path + query, body, token: bob.token).expect(
                    200
                )
            }
            func texts(_ response: JSONValue) -> [String] {
                response["extensions"]?["to_device"]?["events"]?.elements?
                    .compactMap { $0["content"]?["text"]?.string } ?? []
            }
            func send(_ text: String) async throws {
                let messages = #"{"messages":{"\#(bob.id)":{"*":{"text":"\#(text)"}}}}"#
                try await alice.put("/sendToDevice/m.test/\(text)", messages)
            }
            let start = try await sync(nil, nil)
            #expect(start["extensions"]?["e2ee"]?["device_one_time_keys_count"] != nil)
            try await send("a")
            let first = try await sync(start, start)
            #expect(texts(first) == ["a"])
            // The message is not yet acknowledged, so a retry and a new connection both return it.
            #expect(texts(try await sync(start, start)) == ["a"])
            #expect(texts(try await sync(nil, nil)) == ["a"])
            #expect(texts(try await sync(first, first)) == [])
            try await send("b")
            #expect(texts(try await sync(nil, first)) == ["b"])
        }
    }

    @Test("A position from before a restore reports that other users' devices may have changed")
    func positionBeforeRestore() async throws {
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
            func sync(_ position: String?) async throws -> JSONValue {
                let query = position.map { "?pos=\($0)" } ?? ""
                return try await server.ask("POST", path + query, body, token: bob.token).expect(
                    200
                )
            }
            func changed(_ response: JSONValue) -> [String] {
                response["extensions"]?["e2ee"]?["device_lists"]?["changed"]?.elements?
                    .compactMap(\.string) ?? []
            }
            let first = try await sync(nil)
            #expect(changed(first) == [])
            let position = try #require(first["pos"]?.string)
            // This simulates a position from before a restore from a backup.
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
            old.stream = StreamToken(timelineNumber: 7, account: old.stream.account, positions: [])
            #expect(changed(try await sync(old.text)).contains(alice.id))
            try await server.ask("POST", path + "?pos=\(position)", body, token: alice.token)
                .expect(400, "M_UNKNOWN_POS")
        }
    }
}
