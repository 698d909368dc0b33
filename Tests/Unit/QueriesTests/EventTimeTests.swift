import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let rooms: [RoomID] = ["!a:t", "!b:t", "!c:t"]

/// Tests of reads in rooms whose timestamps do not ascend.
@Suite("Event times")
struct EventTimeTests {
    private let world: SyncWorld

    init() {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.pageRowsMax = 200
        world = SyncWorld(settings: settings)
        world.recordsArrivals = true
        for room in rooms {
            world.room(room, by: alice, visibility: "joined")
            world.member(room, bob, "join")
        }
    }

    /// Sends ordinary messages, then backdated ones among them. The clock is a day ahead for a while.
    private func sendHistory() -> [RoomID: [String]] {
        var random = SeededGenerator(seed: 64)
        var sent: [RoomID: [String]] = [:]
        for number in 0..<UInt64(45) {
            let ahead: UInt64 = (25..<27).contains(number) ? 86_400_000 : 0
            let now = WallTime(milliseconds: 1_700_000_000_000 + number * 2_000 + ahead)
            world.clock.withLock { $0 = now }
            let times: [WallTime?] = [
                nil, 7, WallTime(milliseconds: 50 - number), now.subtracting(milliseconds: 9_000),
            ]
            world.backdatedTo = number < 9 ? nil : times[Int(random.next() % 4)]
            let room = rooms[Int(random.next() % 3)]
            sent[room, default: []].insert(world.send(room, alice, "needle").raw, at: 0)
        }
        return sent
    }

    private func nearest(
        _ time: Int64,
        isForward: Bool,
        in room: RoomID,
        _ view: ReadView
    ) -> String? {
        let time = WallTime(milliseconds: UInt64(time))
        let bytes = try? view.event(
            nearest: time,
            isForward: isForward,
            in: room,
            by: world.user(bob)
        )
        return bytes.flatMap { try? JSONDocument(parsing: $0).root["event_id"]?.string }
    }

    @Test(
        "Pages of every size follow the timelines",
        arguments: ["recent", "rank", "notifications"]
    )
    func paging(kind: String) async throws {
        let sent = sendHistory()
        let (view, reader) = (try await world.latest, world.user(bob))
        func page(_ limit: Int, _ token: String?) async throws -> ([JSONView]?, JSONView?) {
            if kind == "notifications" {
                let bytes = try view.notifications(
                    from: token,
                    limit: "\(limit)",
                    only: nil,
                    by: reader
                )
                let page = try JSONDocument(parsing: bytes).root
                return (page[kind]?.elements.compactMap { $0["event"] }, page["next_token"])
            }
            let body =
                #"{"search_term":"needle","order_by":"\#(kind)","filter":{"limit":\#(limit)}}"#
            let request = try SearchRequest(
                parsing: JSONDocument(parsing: body).root,
                nextBatch: token
            )
            let page = try JSONDocument(parsing: await view.search(request, by: reader)).root
            return (page["results"]?.elements.compactMap { $0["result"] }, page["next_batch"])
        }
        for limit in 1...46 {
            var found: [String] = []
            var token: String?
            repeat {
                let (events, next) = try await page(limit, token)
                found += try #require(events).compactMap { $0["event_id"]?.string }
                token = next?.string
            } while token != nil && found.count < 100
            for events in sent.values { #expect(found.filter { events.contains($0) } == events) }
        }
    }

    @Test("Jump to date finds the same event as a sort of the visible timeline")
    func jumpToDate() async throws {
        _ = sendHistory()
        world.backdatedTo = 20
        world.member(rooms[0], bob, "leave")
        for _ in 0..<300 { world.send(rooms[0], alice, "hidden") }
        world.backdatedTo = 30
        world.member(rooms[0], bob, "join")
        let view = try await world.latest
        for room in rooms {
            let page = try await world.messages(world.user(bob), room, dir: "f", limit: 100)
            let events = try #require(page["chunk"]).elements
                .map { (time: $0["origin_server_ts"]!.integer!, id: $0["event_id"]?.string) }
                .sorted { $0.time < $1.time }
            for time in events.flatMap({ ($0.time - 1)...($0.time + 1) }) {
                let (next, previous) = (
                    events.first { $0.time >= time }, events.last { $0.time <= time }
                )
                #expect(nearest(time, isForward: true, in: room, view) == next?.id)
                #expect(nearest(time, isForward: false, in: room, view) == previous?.id)
            }
        }
    }

    @Test("Jump to date reads few rows of a long backdated history")
    func jumpCost() async throws {
        let sent = (0..<UInt64(1_000)).map {
            world.backdatedTo = WallTime(milliseconds: 1_000 - $0)
            return world.send(rooms[0], alice, "old").raw
        }
        let view = try await world.latest
        let reads = world.reads.during {
            #expect(nearest(500, isForward: true, in: rooms[0], view) == sent[500])
        }
        #expect(reads < 50)
    }

    @Test("The edit with the highest timestamp applies, even if backdated edits follow it")
    func edits() async throws {
        let relation = Relation(kind: "m.replace", eventID: world.send(rooms[0], alice, "first"))
        let edits = ([90_000, 10_000, 50_000] as [WallTime]).map {
            world.backdatedTo = $0
            let content = #"{"m.new_content":{"body":"new"}}"#
            let edit = world.draft(rooms[0], alice, "m.room.message", content, relation: relation)
            world.append(edit, to: rooms[0])
            return edit.eventID.raw
        }
        let bytes = try await world.latest.event(
            roomID: rooms[0],
            eventID: relation.eventID,
            by: world.user(bob)
        )
        let bundled = try JSONDocument(parsing: bytes).root.at(
            "unsigned",
            "m.relations",
            "m.replace"
        )
        #expect(bundled?["event_id"]?.string == edits[0])
    }

    @Test("A pusher catches up on a message that many backdated events follow")
    func missedNotifications() async throws {
        let message = world.send(rooms[0], alice, "live")
        world.backdatedTo = 5
        for _ in 0..<100 { world.setState(rooms[0], alice, "m.bridge", "{}") }
        let view = try await world.latest
        let reader = try #require(try view.pushUser(bob))
        let missed = try view.missedNotifications(to: reader, after: [:], since: 1_000)
        #expect(missed.map(\.eventID) == [message])
    }
}
