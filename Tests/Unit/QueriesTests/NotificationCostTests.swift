import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests that limit the work of evaluating push rules for unread counts and `/notifications`.
@Suite("The cost of unread counts and notifications")
struct NotificationCostTests {
    private let world = SyncWorld()

    init() {
        world.room(room, by: alice)
        world.member(room, bob, "join")
    }

    private func setRules(_ kind: String, _ rules: [String]) {
        let list = rules.joined(separator: ",")
        world.setAccountData(bob, "m.push_rules", #"{"global":{"\#(kind)":[\#(list)]}}"#)
    }

    /// Gives Bob 2,496 conditions on the event type, and sends events with a long type that notify him.
    @discardableResult
    private func sendCostlyEvents(_ count: Int) -> [EventID] {
        let condition = #"{"kind":"event_match","key":"type","pattern":"*"}"#
        let conditions = Array(repeating: condition, count: 32).joined(separator: ",")
        setRules(
            "override",
            (0..<78).map {
                #"{"rule_id":"r\#($0)","enabled":true,"actions":["notify"],"conditions":[\#(conditions)]}"#
            }
        )
        return (0..<count).map { _ in
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
            let event = world.draft(
                room,
                alice,
                ByteString(String(repeating: "t", count: 255)),
                "{}"
            )
            world.append(event, to: room)
            return event.eventID
        }
    }

    private func unreadCount() throws -> Int64 {
        let section = try world.sync(world.user(bob)).joined(room)
        return try #require(section?.at("unread_notifications", "notification_count")?.integer)
    }

    private func page(_ view: ReadView, from: String? = nil, limit: Int = 1_000) throws -> JSONView
    {
        let bytes = try view.notifications(
            from: from,
            limit: "\(limit)",
            only: nil,
            by: world.user(bob)
        )
        return try JSONDocument(parsing: bytes).root
    }

    private func eventIDs(_ page: JSONView) -> [EventID] {
        page["notifications"]?.elements.compactMap {
            $0.at("event", "event_id")?.string.map(EventID.init(trusted:))
        } ?? []
    }

    @Test("The unread count for a badge reads no rows until the room or the rules change")
    func badgeCount() throws {
        func check(_ expected: Int) throws {
            let view = world.service.localView()
            let reader = try #require(try view.pushUser(bob))
            var counts = [try view.unreadCount(of: reader, in: room)]
            let reads = try world.reads.during {
                counts.append(try view.unreadCount(of: reader, in: room))
            }
            #expect(counts == [expected, expected])
            #expect(reads == 0)
        }
        try check(0)
        let first = world.send(room, alice, "one")
        world.send(room, alice, "two")
        try check(2)
        world.receipt(room, bob, first)
        try check(1)
        setRules("room", [#"{"rule_id":"!r:t","enabled":true,"actions":[]}"#])
        try check(0)
    }

    @Test("Conditions that read no content use up the budget of an unread count")
    func unreadBudget() throws {
        sendCostlyEvents(120)
        #expect((50..<120).contains(try unreadCount()))
    }

    @Test("Large events use up the budget of an unread count under the default rules")
    func largeEvents() throws {
        for _ in 0..<200 { world.send(room, alice, String(repeating: "a", count: 60_000)) }
        #expect((100..<200).contains(try unreadCount()))
    }

    @Test("All rooms of a sync share one budget, and the next sync completes the counts")
    func sharedBudget() throws {
        let rooms = (0..<8).map { RoomID(trusted: "!s\($0):t") }
        let pattern = String(repeating: "é", count: 85)
        let condition = #"{"kind":"event_match","key":"content.other","pattern":"*\#(pattern)"}"#
        setRules(
            "override",
            (0..<400).map {
                #"{"rule_id":"r\#($0)","enabled":true,"actions":[],"conditions":[\#(condition)]}"#
            }
        )
        for room in rooms {
            world.room(room, by: alice)
            world.member(room, bob, "join")
            for _ in 0..<15 { world.send(room, alice, String(repeating: "a", count: 1_000)) }
        }
        func completeCounts() throws -> Int {
            let response = try world.sync(world.user(bob))
            return rooms.count {
                response.joined($0)?.at("unread_notifications", "notification_count")?.integer == 15
            }
        }
        #expect(try (4..<8).contains(completeCounts()))
        #expect(try completeCounts() == 8)
    }

    @Test("A user who has muted 500 rooms still gets a count of 5,000 unread events")
    func ordinaryRules() throws {
        setRules("room", (0..<500).map { #"{"rule_id":"!m\#($0):t","enabled":true,"actions":[]}"# })
        for _ in 0..<5_000 { world.send(room, alice, "hello") }
        #expect(try unreadCount() == 5_000)
    }

    @Test(
        "Conditions that read no content end a page of notifications, and the next page continues"
    )
    func pageBudget() async throws {
        let sent = sendCostlyEvents(120)
        let view = try await world.latest
        let first = try page(view)
        let second = try page(view, from: try #require(first["next_token"]?.string))
        #expect(eventIDs(first) + eventIDs(second) == sent.reversed())
    }

    @Test("Notifications of several rooms are merged newest first")
    func order() async throws {
        let rooms = (0..<5).map { RoomID(trusted: "!o\($0):t") }
        for room in rooms {
            world.room(room, by: alice)
            world.member(room, bob, "join")
        }
        let sent = [3, 0, 0, 4, 1, 3, 2, 2, 0, 4, 1, 1, 3].map { index in
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
            return world.send(rooms[index], alice, "hello")
        }
        let all = try page(await world.latest)
        #expect(eventIDs(all) == sent.reversed())
        #expect(all["next_token"] == nil)
    }

    @Test("A page of notifications reads the receipts of a room once")
    func receipts() async throws {
        for _ in 0..<50 {
            let root = world.send(room, alice, "root")
            let reply = world.send(
                room,
                alice,
                "reply",
                relation: Relation(kind: "m.thread", eventID: root)
            )
            world.receipt(room, bob, reply, thread: ByteString(root))
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
        }
        let view = try await world.latest
        let read = try page(view)["notifications"]?.elements.map { $0["read"]?.bool }
        #expect(read == (0..<100).map { $0.isMultiple(of: 2) })
        #expect(try world.reads.during { _ = try page(view) } < 1_000)
    }
}
