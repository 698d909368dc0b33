import MatrixModel
import Primitives
import Queries
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the state that is visible after leaving a room. The full matrix of visibility setting,
/// membership and endpoint is in `ClientAPITests/Rooms`.
@Suite("History visibility")
struct VisibilityTests {
    @Test("A user who left sees the state, members and state events as of the leave")
    func stateAtLeave() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.setState(room, alice, "m.room.name", #"{"name":"before"}"#)
        world.member(room, bob, "join")
        world.member(room, bob, "leave")
        world.setState(room, alice, "m.room.name", #"{"name":"after"}"#)
        world.setState(room, alice, "m.room.topic", #"{"topic":"new"}"#)
        world.member(room, "@carol:t", "join")
        let view = try await world.latest
        let name = try view.stateEvent(
            roomID: room,
            type: "m.room.name",
            stateKey: "",
            format: nil,
            by: user
        )
        #expect(String(decoding: name, as: UTF8.self) == #"{"name":"before"}"#)
        #expect(throws: MatrixError.self) {
            try view.stateEvent(
                roomID: room,
                type: "m.room.topic",
                stateKey: "",
                format: nil,
                by: user
            )
        }
        let members = try JSONDocument(
            parsing: view.members(
                roomID: room,
                at: nil,
                membership: nil,
                notMembership: nil,
                by: user
            )
        ).root["chunk"]
        #expect(members?.elements.compactMap { $0["state_key"]?.string } == [alice.raw, bob.raw])
        #expect(throws: MatrixError.self) { try view.joinedMembers(roomID: room, by: user) }
        world.forget(room, bob)
        let later = try await world.latest
        #expect(throws: MatrixError.self) { try later.state(roomID: room, by: user) }
    }
}
