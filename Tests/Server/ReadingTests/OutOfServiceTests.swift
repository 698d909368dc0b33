import Keyspace
import MatrixModel
import MultiRaft
import Primitives
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// What is damaged is missing from an answer. It is not told as gone.
@Suite("Reading while a partition is out of service")
struct OutOfServiceTests {
    /// A room that lives apart from her account, and one that lives with it.
    private func prepared() -> (SyncWorld, Requester, away: RoomID, home: RoomID) {
        let world = SyncWorld()
        let user = world.user(alice)
        let away = world.neighbour(of: alice, apart: true)
        let home = world.neighbour(of: alice)
        world.room(away, by: alice)
        world.room(home, by: alice)
        return (world, user, away, home)
    }

    @Test("Its rooms are not told as left, and go on where they were")
    func goesOn() throws {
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

    @Test("A room that the client never saw comes whole afterwards")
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
        #expect(all.contains("m.room.create"), "its state was never told")
        #expect(after.joined(away) == nil, "nothing is new in the room beside it")
        #expect(StreamToken(after.nextBatch)?.positions.allSatisfy { $0.roomsUntil == nil } == true)
    }

    @Test("Who is put out hears of it all the same, for the account says so")
    func left() throws {
        let (world, user, away, _) = prepared()
        let first = try world.sync(user).nextBatch
        world.member(away, alice, "leave")
        world.withheld = [world.map.partition(of: away)]
        let during = try world.sync(user, since: first)
        #expect(during.at("rooms", "leave", away) != nil)
        #expect(during.joined(away) == nil)
    }

    @Test("The directory lists the rooms of the others")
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

    @Test("A first sync waits for the others only: nobody could answer for it")
    func firstSync() throws {
        let (world, user, away, home) = prepared()
        let damaged = world.map.partition(of: away)
        world.withheld = [damaged]
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in job() },
            schedule: { _, _ in {} }
        )
        let isAnswered = Atomic<Bool>(false)
        waiter.start(SyncRequest(requester: user)) { result in
            isAnswered.store((try? result.get()) != nil, ordering: .relaxed)
        }
        let wasAnswered = isAnswered.load(ordering: .relaxed)
        #expect(wasAnswered)
        #expect(world.awaited.contains(world.map.partition(of: home)))
        #expect(!world.awaited.contains(damaged))
    }

    @Test("What users reported in the rooms of the others is listed")
    func reports() async throws {
        let (world, _, away, _) = prepared()
        world.withheld = [world.map.partition(of: away)]
        #expect(try await world.latest.reports().isEmpty)
    }

    @Test("Whoever asks for a room of it is told that it is out of service")
    func refused() async throws {
        let (world, user, away, _) = prepared()
        world.withheld = [world.map.partition(of: away)]
        await #expect(throws: MatrixError.outOfService) {
            _ = try await world.messages(user, away)
        }
    }
}
