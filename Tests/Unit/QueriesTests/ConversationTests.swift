import Homeserver
import MatrixModel
import Primitives
import Queries
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests the messages that the assistant receives as context.
@Suite("Conversations")
struct ConversationTests {
    private let world = SyncWorld()

    /// Returns the texts that Alice may read and that all readers of a new event may see.
    private func context(thread: EventID? = nil) async throws -> [String] {
        let requester = world.user(alice)
        let view = try await world.latest
        let messages = try view.conversation(in: room, thread: thread, limit: 10, by: requester)
        return try view.visibleToAllReaders(messages, in: room).map(\.body)
    }

    private func setVisibility(_ name: String) {
        let content = #"{"history_visibility":"\#(name)"}"#
        world.setState(room, alice, "m.room.history_visibility", content)
    }

    @Test("A thread contains its root and replies after edits, without redacted messages")
    func thread() async throws {
        world.room(room, by: alice)
        let root = world.send(room, alice, "root")
        let relation = Relation(kind: "m.thread", eventID: root)
        world.send(room, alice, "outside")
        world.redact(room, alice, world.send(room, alice, "redacted", relation: relation))
        let reply = world.send(room, alice, "typo", relation: relation)
        let content = """
            {"body":"* fixed","m.new_content":{"body":"fixed"},\
            "m.relates_to":{"event_id":"\(reply)","rel_type":"m.replace"}}
            """
        let edit = Relation(kind: "m.replace", eventID: reply)
        world.append(world.draft(room, alice, "m.room.message", content, relation: edit), to: room)
        #expect(try await context(thread: root) == ["fixed", "root"])
        #expect(try await context() == ["fixed", "outside", "root"])
    }

    @Test("A message is omitted while a member who may not see it can read the answer")
    func laterMember() async throws {
        world.room(room, by: alice, visibility: "joined")
        world.send(room, alice, "before")
        world.member(room, bob, "invite", by: alice)
        #expect(try await context() == ["before"])
        world.member(room, bob, "join")
        world.send(room, alice, "after")
        #expect(try await context() == ["after"])
        world.member(room, bob, "leave")
        #expect(try await context() == ["after", "before"])
    }

    @Test("A message is omitted if the history visibility has become wider since")
    func widerVisibility() async throws {
        world.room(room, by: alice, visibility: "joined")
        world.send(room, alice, "joined")
        setVisibility("shared")
        world.send(room, alice, "shared")
        #expect(try await context() == ["shared"])
        setVisibility("world_readable")
        world.send(room, alice, "public")
        #expect(try await context() == ["public"])
    }
}
