import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the sync responses that a user receives after leaving a room or being removed from it.
@Suite("Sync after leaving a room")
struct DepartureTests {
    @Test("A banned user cannot discover later members with an old or forged sync token")
    func laterMembers() throws {
        let world = SyncWorld()
        let user = world.user(bob)
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.encryption", #"{"algorithm":"m"}"#)
        world.member(room, "@early:t", "join")
        world.member(room, bob, "join")
        let since = try world.sync(user).nextBatch
        let other = world.neighbour(of: room, apart: true)
        world.room(other, by: bob)
        world.member(room, bob, "ban", by: alice)
        world.member(room, "@early:t", "leave")
        world.member(room, "@late:t", "join")
        let response = try world.sync(user, since: since)
        #expect(response.at("device_lists", "left")?.strings == [alice.raw, "@early:t"])
        // The forged token is ahead of this node in the other room's partition, so the ban is
        // deferred behind the entry for that room.
        let old = try #require(StreamToken(since))
        let ahead = StreamToken.Position(world.map.partition(of: other), LogIndex(1_000_000))
        let forged = StreamToken(
            timelineNumber: old.timelineNumber,
            account: old.account,
            positions: old.positions + [ahead]
        )
        #expect(try world.sync(user, since: forged.text)["device_lists"] == nil)
    }

    @Test(
        "A room left and forgotten on one device is reported as left to a device that was offline"
    )
    func forgottenElsewhere() throws {
        let world = SyncWorld()
        let user = world.user(bob)
        world.room(room, by: alice)
        world.room(world.neighbour(of: room), by: bob)
        world.member(room, bob, "join")
        let node = FollowingNode(world)
        node.advance()
        let list = #"{"lists":{"all":{"ranges":[[0,9]],"timeline_limit":1}}}"#
        let position = try node.slidingSync(user, list).view?["pos"]?.string
        let asleep = try world.sync(user).nextBatch
        world.member(room, bob, "leave")
        let awake = try world.sync(user, since: asleep).nextBatch
        world.forget(room, bob)
        node.advance()
        let response = try world.sync(user, since: asleep)
        #expect(response.at("rooms", "leave", room) != nil)
        #expect(try world.sync(user, since: response.nextBatch)["rooms"] == nil)
        #expect(try world.sync(user, since: awake)["rooms"] == nil)
        let slid = try #require(try node.slidingSync(user, list, from: position).view)
        #expect(slid.at("rooms", room, "required_state").types == ["m.room.member"])
    }
}
