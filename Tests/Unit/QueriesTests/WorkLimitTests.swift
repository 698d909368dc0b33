import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of reads that reach a limit on their work or memory.
@Suite("Limits on the work of a read")
struct WorkLimitTests {
    @Test("A member who joins after 1,000 state changes is a hero")
    func lateHero() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        for _ in 0..<1_000 { world.setState(room, alice, "org.call", "{}") }
        world.member(room, bob, "join")
        for (user, hero) in [(alice, bob), (bob, alice), (alice, bob)] {
            let summary = try world.sync(world.user(user)).joined(room)?["summary"]
            #expect(summary?["m.heroes"]?.strings == [hero.raw])
        }
    }

    @Test("Access checks read at most 5,000 visibility changes and hide what precedes them")
    func longVisibilityHistory() async throws {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: "joined")
        let secret = world.send(room, alice, "secret")
        for _ in 0..<5_500 {
            let content = #"{"history_visibility":"shared"}"#
            world.setState(room, alice, "m.room.history_visibility", content)
        }
        let recent = world.send(room, alice, "recent")
        world.member(room, bob, "join")
        let view = try await world.latest
        func canRead(_ event: EventID, _ user: UserID) -> Bool {
            (try? view.event(roomID: room, eventID: event, by: world.user(user))) != nil
        }
        let reads = world.reads.during { _ = canRead(recent, bob) }
        #expect(reads < 5_100)
        #expect(canRead(recent, bob) && canRead(secret, alice) && !canRead(secret, bob))
    }

    @Test("A space hierarchy beyond the row budget fails instead of omitting rooms")
    func largeHierarchy() async throws {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.hierarchyRowsMax = 50
        let world = SyncWorld(settings: settings)
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.create", #"{"type":"m.space"}"#)
        for number in 0..<10 {
            let child = RoomID(trusted: "!c\(number):t")
            world.room(child, by: alice)
            world.setState(room, alice, "m.space.child", #"{"via":["t"]}"#, key: ByteString(child))
        }
        let (view, user) = (try await world.latest, world.user(alice))
        var request = HierarchyRequest()
        let page = try JSONDocument(parsing: view.hierarchy(room, request, by: user)).root
        #expect(page["rooms"]?.count == 4)
        request.from = page["next_batch"]?.string
        let error = #expect(throws: MatrixError.self) {
            try view.hierarchy(room, request, by: user)
        }
        #expect(error?.status == 413)
    }

    @Test(
        "The state of a single room counts against the sync memory budget, which is then released"
    )
    func largeRoom() throws {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        (settings.syncBytesMax, settings.syncBytesHardMax) = (1_000, 100_000)
        let world = SyncWorld(settings: settings)
        let user = world.user(alice)
        world.room(room, by: alice)
        let content = #"{"text":"\#(String(repeating: "x", count: 40_000))"}"#
        for type: ByteString in ["a", "b", "c"] { world.setState(room, alice, type, content) }
        let error = #expect(throws: MatrixError.self) {
            try world.sync(user, filter: #"{"room":{"timeline":{"limit":0}}}"#)
        }
        #expect(error?.status == 413)
        let smaller = #"{"room":{"timeline":{"limit":0},"state":{"types":["a"]}}}"#
        for _ in 0..<5 { #expect(try world.sync(user, filter: smaller).joined(room) != nil) }
    }
}
