import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

extension SyncWorld {
    /// Expires one message, but not the events before it.
    func expireEarly(_ event: EventID, in room: RoomID) throws {
        let position = try #require(try makeView().home(of: room).location(of: event)).position
        let expired = EventsExpired(roomID: room, positions: [position], end: .zero)
        apply([.messagesExpired(MessagesExpired(expired))], in: map.partition(of: room))
    }
}

/// Tests that reads, and the caches behind them, omit expired messages.
@Suite("Expired events")
struct ExpiredEventTests {
    private static let room: RoomID = "!r:t"
    private static let anna: UserID = "@anna:t"
    private let world = SyncWorld()
    private let reader: Requester

    init() {
        world.room(Self.room, by: Self.anna)
        world.member(Self.room, "@bert:t", "join")
        reader = world.user("@bert:t")
    }

    private func expire(_ events: EventID...) throws {
        let rows = world.makeView().home(of: Self.room)
        let positions = try events.map { try #require(try rows.location(of: $0)).position }
        let end = try #require(positions.last).next
        world.apply(
            [.eventsExpired(EventsExpired(roomID: Self.room, positions: positions, end: end))],
            in: world.map.partition(of: Self.room)
        )
    }

    private func bodies(_ response: JSONView) -> [String] {
        (response.joined(Self.room)?.at("timeline", "events")).bodies
    }

    private func unread(_ response: JSONView) -> Int64? {
        response.joined(Self.room)?.at("unread_notifications", "notification_count")?.integer
    }

    @Test(
        "Syncs and pages that were cached do not return expired messages",
        arguments: [false, true]
    )
    func caches(isEarly: Bool) async throws {
        let token = try world.sync(reader).nextBatch
        if isEarly { (world.recordsArrivals, world.backdatedTo) = (true, 5) }
        let old = world.send(Self.room, Self.anna, "old")
        world.send(Self.room, Self.anna, "new")
        for expected in [["old", "new"], ["new"]] {
            if expected.count == 1 {
                try isEarly ? world.expireEarly(old, in: Self.room) : expire(old)
            }
            for since in [token, token, token, nil, nil, nil] {
                let response = try world.sync(reader, since: since)
                #expect(bodies(response) == expected)
                #expect(unread(response) == Int64(expected.count))
            }
            let page = try await world.messages(reader, Self.room)
            #expect(page["chunk"].bodies == expected.reversed())
        }
    }

    @Test("A sync reports the new unread count once, and only to users who had unread messages")
    func unreadCounts() throws {
        let event = world.send(Self.room, Self.anna, "old")
        world.receipt(Self.room, Self.anna, event)
        let anna = world.user(Self.anna)
        let (token, annaToken) = (try world.sync(reader).nextBatch, try world.sync(anna).nextBatch)
        try expire(event)
        let response = try world.sync(reader, since: token)
        #expect(unread(response) == 0)
        #expect(try world.sync(reader, since: response.nextBatch).joined(Self.room) == nil)
        #expect(try world.sync(anna, since: annaToken).joined(Self.room) == nil)
    }

    @Test("Pagination continues from a token between expired messages")
    func pagination() async throws {
        let events = ["1", "2", "3"].map { world.send(Self.room, Self.anna, $0) }
        let token = try await world.messages(reader, Self.room, limit: 2)["end"]?.string
        try expire(events[0], events[1])
        let later = try await world.messages(reader, Self.room, from: token, dir: "f")
        #expect(later["chunk"].bodies == ["3"])
        let earlier = try await world.messages(reader, Self.room, from: token)
        #expect(earlier["chunk"].bodies.isEmpty && earlier["chunk"].types.last == "m.room.create")
    }

    @Test("Receipts are accepted in a thread whose root has expired and for an expired last event")
    func receipts() async throws {
        let root = world.send(Self.room, Self.anna, "root")
        let relation = Relation(kind: "m.thread", eventID: root)
        let reply = world.send(Self.room, Self.anna, "reply", relation: relation)
        try expire(root)
        var view = try await world.latest
        let position = try view.receiptTarget(
            roomID: Self.room,
            eventID: reply,
            thread: ByteString(root),
            by: reader
        )
        let threads = try view.threads(
            roomID: Self.room,
            include: nil,
            from: nil,
            limit: nil,
            by: reader
        )
        #expect(try JSONDocument(parsing: threads).root["chunk"].ids.isEmpty)
        try expire(reply)
        view = try await world.latest
        #expect(try view.receiptTarget(roomID: Self.room, eventID: reply, by: reader) == position)
        #expect(throws: MatrixError.notFound("Event not found")) {
            try view.event(roomID: Self.room, eventID: reply, by: reader)
        }
    }
}
