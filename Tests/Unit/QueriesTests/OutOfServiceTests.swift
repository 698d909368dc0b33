import MatrixModel
import MultiRaft
import Primitives
import Projections
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests that the data of a corrupt partition is omitted from responses and is never reported as
/// removed.
@Suite("Reading while a partition is out of service")
struct OutOfServiceTests {
    /// Creates two rooms for Alice: `away` is outside her account's partition, and `home` is in it.
    private func prepared() -> (SyncWorld, Requester, away: RoomID, home: RoomID) {
        let world = SyncWorld()
        let user = world.user(alice)
        let away = world.neighbour(of: alice, apart: true)
        let home = world.neighbour(of: alice)
        world.room(away, by: alice)
        world.room(home, by: alice)
        return (world, user, away, home)
    }

    @Test(
        "Rooms of an out-of-service partition are not reported as left and later resume without a gap"
    )
    func resumes() throws {
        let (world, user, away, home) = prepared()
        let first = try world.sync(user).nextBatch
        world.withheld = [world.map.partition(of: away)]
        world.send(home, alice, "there")
        let during = try world.sync(user, since: first)
        #expect(during.at("rooms", "leave", away) == nil)
        #expect(during.joined(away) == nil)
        #expect(during.joined(home)?.at("timeline", "events").bodies == ["there"])
        world.withheld = []
        world.send(away, alice, "back")
        let after = try world.sync(user, since: during.nextBatch)
        #expect(after.joined(away)?.at("timeline", "events").bodies == ["back"])
        #expect(after.joined(away)?.at("timeline", "limited")?.bool == false)
    }

    @Test("A room that the client has not yet received is sent in full when its partition recovers")
    func newRoom() throws {
        let (world, user, away, home) = prepared()
        let first = try world.sync(user).nextBatch
        let new = (0...).lazy.map { RoomID(trusted: "!new\($0):t") }.first {
            world.map.partition(of: $0) == world.map.partition(of: away)
        }!
        world.room(new, by: alice)
        world.withheld = [world.map.partition(of: away)]
        world.send(home, alice, "there")
        let during = try world.sync(user, since: first)
        #expect(during.joined(home)?.at("timeline", "events").bodies == ["there"])
        world.withheld = []
        let after = try world.sync(user, since: during.nextBatch)
        let section = try #require(after.joined(new))
        let all =
            section.at("state", "events").types + section.at("timeline", "events").types
        #expect(all.contains("m.room.create"), "the room's state was never sent")
        #expect(after.joined(away) == nil, "nothing is new in the room beside it")
        #expect(StreamToken(after.nextBatch)?.positions.allSatisfy { $0.roomsUntil == nil } == true)
    }

    @Test(
        "A leave is reported from the account's partition while the room's partition is out of service"
    )
    func left() throws {
        let (world, user, away, _) = prepared()
        let first = try world.sync(user).nextBatch
        world.member(away, alice, "leave")
        world.withheld = [world.map.partition(of: away)]
        let during = try world.sync(user, since: first)
        #expect(during.at("rooms", "leave", away) != nil)
        #expect(during.joined(away) == nil)
    }

    @Test("The room directory lists the rooms of the partitions that are in service")
    func directory() async throws {
        let (world, _, away, home) = prepared()
        world.publishRoom(away)
        world.publishRoom(home)
        world.withheld = [world.map.partition(of: away)]
        let bytes = try await world.latest.publicRooms(PublicRoomsRequest())
        let listed = try JSONDocument(parsing: bytes).root["chunk"]?.elements
            .compactMap { $0["room_id"]?.string }
        #expect(listed == [home.raw])
    }

    @Test("An initial sync does not wait for an out-of-service partition")
    func firstSync() throws {
        let (world, user, away, home) = prepared()
        let corrupt = world.map.partition(of: away)
        world.withheld = [corrupt]
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in job() },
            schedule: { _, _ in {} }
        )
        let didSucceed = Atomic<Bool>(false)
        waiter.start(SyncRequest(requester: user)) { result in
            didSucceed.store((try? result.get()) != nil, ordering: .relaxed)
        }
        let succeeded = didSucceed.load(ordering: .relaxed)
        #expect(succeeded)
        #expect(world.awaited.contains(world.map.partition(of: home)))
        #expect(!world.awaited.contains(corrupt))
    }

    @Test("Listing reports succeeds while a partition is out of service")
    func reports() async throws {
        let (world, _, away, _) = prepared()
        world.withheld = [world.map.partition(of: away)]
        #expect(try await world.latest.reports().isEmpty)
    }

    @Test("Reading a room of an out-of-service partition fails with an out-of-service error")
    func refused() async throws {
        let (world, user, away, _) = prepared()
        world.withheld = [world.map.partition(of: away)]
        await #expect(throws: MatrixError.outOfService) {
            _ = try await world.messages(user, away)
        }
    }
}
