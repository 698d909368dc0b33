import MatrixModel
import Primitives
import Queries
import TestLiterals
import Testing

/// Tests of the length limit on identifiers in account data.
///
/// `SyncWorld` does not validate identifiers. A user or a room can therefore have an oversized ID
/// here, which shows whether the matching entry in the account data was discarded.
@Suite("Oversized identifiers in account data")
struct IdentifierLimitTests {
    private let alice: UserID = "@alice:t"

    private func identifier(_ sigil: String, bytes: Int) -> String {
        sigil + String(repeating: "a", count: bytes - 3) + ":t"
    }

    @Test("The ignore list discards a user ID of more than 255 bytes", arguments: [255, 256])
    func ignoreList(bytes: Int) throws {
        let world = SyncWorld()
        let (user, room) = (world.user(alice), "!r:t" as RoomID)
        let sender = UserID(trusted: identifier("@", bytes: bytes))
        world.room(room, by: alice)
        world.member(room, sender, "join")
        world.setAccountData(alice, "m.ignored_user_list", #"{"ignored_users":{"\#(sender)":{}}}"#)
        world.send(room, sender, "noise")
        world.send(room, alice, "hello")
        let bodies = try world.sync(user).at("rooms", "join", room, "timeline", "events").bodies
        #expect(bodies == (bytes == 255 ? ["hello"] : ["noise", "hello"]))
    }

    @Test("`m.direct` discards a room ID of more than 255 bytes", arguments: [255, 256])
    func directRooms(bytes: Int) throws {
        let world = SyncWorld()
        let (user, room) = (world.user(alice), RoomID(trusted: identifier("!", bytes: bytes)))
        world.room(room, by: alice)
        world.setAccountData(alice, "m.direct", #"{"@bob:t":["\#(room)"]}"#)
        let request = """
            {"lists":{"direct":{"filters":{"is_dm":true}},"other":{"filters":{"is_dm":false}}}}
            """
        let node = FollowingNode(world)
        node.advance()
        let response = try #require(try node.slidingSync(user, request).view)
        let counts = ["direct", "other"].map { response.at("lists", $0, "count")?.integer }
        #expect(counts == (bytes == 255 ? [1, 0] : [0, 1]))
    }
}
