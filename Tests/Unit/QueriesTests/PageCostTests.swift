import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"

/// Tests that limit the row reads and the response size of a page of events.
@Suite("The cost of pages of events")
struct PageCostTests {
    private func world(pageBytes: Int = 2 << 20, pageRows: Int = 20_000) -> SyncWorld {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.pageBytesMax = pageBytes
        settings.pageRowsMax = pageRows
        let world = SyncWorld(settings: settings)
        world.room(room, by: alice)
        return world
    }

    @discardableResult
    private func relate(
        _ world: SyncWorld,
        _ kind: ByteString,
        to target: EventID,
        bytes: Int = 1
    ) -> EventID {
        let content = #"{"body":"\#(String(repeating: "a", count: bytes))","m.new_content":{}}"#
        let event = world.draft(
            room,
            alice,
            "m.room.message",
            content,
            relation: Relation(kind: kind, eventID: target)
        )
        world.append(event, to: room)
        return event.eventID
    }

    @Test("A page reads the ignore list once, not once per event")
    func ignoreList() async throws {
        let world = world()
        let user = world.user(alice)
        let targets = (0..<30).map { _ in world.send(room, alice, "poll") }
        for target in targets { relate(world, "m.reference", to: target) }
        let view = try await world.latest
        func reads(limit: Int) throws -> Int {
            let request = MessagesRequest(
                roomID: room,
                dir: "f",
                limit: "\(limit)",
                filter: #"{"types":["m.room.message"]}"#
            )
            _ = try view.messages(request, by: user)
            return try world.reads.during { _ = try view.messages(request, by: user) }
        }
        // Each event needs its own row, its summary and two rows for its reference.
        #expect(try reads(limit: 30) - reads(limit: 10) == 20 * 4)
    }

    @Test(
        "Bundled edits count towards the size of a page, and no event is skipped",
        arguments: ["f", "b"]
    )
    func bundledEdits(direction: String) async throws {
        let world = world(pageBytes: 25_000)
        let originals = (0..<9).map { _ in world.send(room, alice, "old") }
        let edits = originals.map { relate(world, "m.replace", to: $0, bytes: 10_000) }
        var received: [EventID] = []
        var from: String?
        repeat {
            let page = try await world.messages(
                world.user(alice),
                room,
                from: from,
                dir: direction,
                limit: 100,
                filter: #"{"types":["m.room.message"]}"#
            )
            #expect(page["chunk"].ids.count <= 3)
            received += page["chunk"].ids
            from = page["end"]?.string
        } while from != nil
        #expect((direction == "f" ? received : received.reversed()) == originals + edits)
    }

    @Test("The latest events of threads count towards the size of a page of threads")
    func bundledThreads() async throws {
        let world = world(pageBytes: 25_000)
        for _ in 0..<9 {
            relate(world, "m.thread", to: world.send(room, alice, "root"), bytes: 10_000)
        }
        let bytes = try await world.latest.threads(
            roomID: room,
            include: nil,
            from: nil,
            limit: "100",
            by: world.user(alice)
        )
        let page = try JSONDocument(parsing: bytes).root
        #expect(page["chunk"].ids.count == 3)
        #expect(page["next_batch"] != nil)
    }

    @Test("The search for the latest edit stops when its budget is spent")
    func editBudget() async throws {
        let world = world()
        let original = world.send(room, alice, "old")
        // All edits have the same timestamp, so each of them could be the latest.
        for _ in 0..<400 { relate(world, "m.replace", to: original, bytes: 60_000) }
        let view = try await world.latest
        let reads = try world.reads.during {
            let bytes = try view.event(roomID: room, eventID: original, by: world.user(alice))
            #expect(
                try JSONDocument(parsing: bytes).root.at("unsigned", "m.relations", "m.replace")
                    != nil
            )
        }
        #expect(reads < 4 * 320, "each edit takes four reads")
    }

    @Test("Large events that contains_url rejects use up the row budget")
    func containsURL() async throws {
        let world = world(pageRows: 100)
        let user = world.user(alice)
        world.append(world.draft(room, alice, "m.room.message", #"{"url":"mxc://t/a"}"#), to: room)
        for _ in 0..<15 { world.send(room, alice, String(repeating: "a", count: 10_000)) }
        let filter = #"{"contains_url":true}"#
        let first = try await world.messages(user, room, filter: filter)
        #expect(first["chunk"].ids.isEmpty)
        let second = try await world.messages(
            user,
            room,
            from: first["end"]?.string,
            filter: filter
        )
        #expect(second["chunk"].ids.count == 1)
        let timeline = try world.sync(user, filter: #"{"room":{"timeline":\#(filter)}}"#).joined(
            room
        )?["timeline"]
        #expect(timeline?["events"].ids == [])
        #expect(timeline?["limited"]?.bool == true)
    }
}
