import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of edits, reactions and threads.
@Suite("Event relations")
struct RelationTests {
    private func relate(
        _ user: TestUser,
        _ room: String,
        _ kind: String,
        _ target: String,
        _ transaction: String,
        type: String = "m.room.message"
    ) async throws -> TestResponse {
        let relation =
            #"{"rel_type":"\#(kind)","event_id":"\#(target)","key":"+1"}"#
        return try await user.ask(
            "PUT",
            "/rooms/\(room)/send/\(type)/\(transaction)",
            #"{"msgtype":"m.text","body":"x","m.new_content":{"body":"y"},"m.relates_to":\#(relation)}"#
        )
    }

    @Test(
        "Edits, reactions and threads are aggregated separately, deduplicated and listed by /relations"
    )
    func aggregation() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            let root = try await alice.say("root", in: room)
            let edit = try await relate(alice, room, "m.replace", root, "e").expect(200)
            let reply = try #require(
                try await relate(bob, room, "m.thread", root, "t").expect(200)["event_id"]?.string
            )
            let reaction = try await relate(
                bob,
                room,
                "m.annotation",
                root,
                "r",
                type: "m.reaction"
            )
            .expect(200)
            // A retry of the same transaction returns the same response, but a second identical
            // reaction is rejected.
            let again = try await relate(bob, room, "m.annotation", root, "r", type: "m.reaction")
                .expect(200)
            #expect(again == reaction)
            try await relate(bob, room, "m.annotation", root, "s", type: "m.reaction")
                .expect(400, "M_DUPLICATE_ANNOTATION")
            _ = try await relate(alice, room, "m.annotation", root, "r", type: "m.reaction")
                .expect(200)
            try await relate(bob, room, "m.thread", reply, "u").expect(400, "M_UNKNOWN")

            let relations = try await bob.get("/rooms/\(room)/event/\(root)")["unsigned"]?[
                "m.relations"
            ]
            #expect(relations?["m.replace"]?["event_id"] == edit["event_id"])
            #expect(relations?["m.thread"]?["latest_event"]?["event_id"]?.string == reply)
            #expect(relations?["m.thread"]?["current_user_participated"] == true)

            func first(_ path: String) async throws -> TestResponse {
                let path = "/_matrix/client/v1/rooms/\(room)/" + path
                return try await server.ask("GET", path, token: alice.token)
            }
            func found(_ path: String) async throws -> Int? {
                try await first("relations/" + path).expect(200)["chunk"]?.elements?.count
            }
            #expect(try await found(root) == 4)
            #expect(try await found(root + "?limit=3&dir=f&recurse=true") == 3)
            #expect(try await found(root + "/m.annotation") == 2)
            #expect(try await found(root + "/m.thread/m.room.message") == 1)
            #expect(try await found(root + "/m.thread/m.reaction") == 0)
            try await first("relations/$none").expect(404, "M_NOT_FOUND")
            try await first("relations/\(root)?dir=x").expect(400, "M_INVALID_PARAM")
            try await first("relations/\(root)?recurse=x").expect(400, "M_INVALID_PARAM")
            let threads = try await first("threads?include=participated").expect(200)
            #expect(threads["chunk"]?.elements?.map { $0["event_id"] } == [.string(root)])
            try await first("threads?include=mine").expect(400, "M_INVALID_PARAM")
        }
    }
}
