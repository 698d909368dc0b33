import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// A long-polling device of Alice, who is in rooms with Bob. Jobs run on the calling thread.
private final class Client {
    let world = SyncWorld()
    let user: Requester
    let rooms: [RoomID]
    let jobs = RowCount()
    let waiter: SyncWaiter
    private(set) var position: String?
    private(set) var parseCount = 0
    private let timers = Timers()
    /// The body of a sliding sync, or nil for `/sync`.
    private let body: [UInt8]?

    private final class Timers: Sendable { let pending = Mutex<[@Sendable () -> Void]>([]) }

    init(rooms count: Int, body: String?) {
        self.body = body.map { Array($0.utf8) }
        user = world.user(alice)
        rooms = (0..<count).map { RoomID(trusted: "!r\($0):t") }
        waiter = SyncWaiter(
            service: world.service,
            execute: { [jobs] job in
                jobs.add(1)
                job()
            },
            schedule: { [timers] _, job in
                timers.pending.withLock { $0.append(job) }
                return {}
            }
        )
        for room in rooms {
            tick()
            world.room(room, by: bob)
            world.member(room, alice, "join")
        }
    }

    func tick() { world.clock.withLock { $0 = $0.adding(milliseconds: 1_000) } }

    func request() throws -> SyncRequest {
        guard let body else { return SyncRequest(requester: user, since: position, timeout: 1) }
        let root = try JSONDocument(parsing: body).root
        let sliding = try waiter.sliding(body, of: user) { () throws(MatrixError) in
            parseCount += 1
            return try SlidingSyncParameters(parsing: root)
        }
        return SyncRequest(requester: user, position: position, timeout: 1, sliding)
    }

    /// Returns the next response, which arrives at the timeout if nothing has changed.
    @discardableResult
    func poll() throws -> String {
        let received = Mutex<Result<[UInt8], MatrixError>?>(nil)
        waiter.start(try request()) { result in received.withLock { $0 = result } }
        while received.withLock({ $0 == nil }),
            let timer = timers.pending.withLock({ $0.popLast() })
        {
            timer()
        }
        let bytes = try #require(received.withLock { $0 }).get()
        position = try JSONDocument(parsing: bytes).root[body == nil ? "next_batch" : "pos"]?.string
        return String(decoding: bytes, as: UTF8.self)
    }
}

private func slidingBody(_ ranges: String, filters: String = "{}", padding: Int = 0) -> String {
    #"""
    {"lists":{"all":{"ranges":\#(ranges),"timeline_limit":1,"filters":\#(filters)}},
     "room_subscriptions":{"!r1:t":{"timeline_limit":5}},\#(String(repeating: " ", count: padding))
     "extensions":{"account_data":{"enabled":true}}}
    """#
}

/// Tests that the work of a sync pass depends on what has changed, and not on the number of rooms.
@Suite("Cost of a sync pass")
struct PassCostTests {
    @Test(
        "A cached message needs no job, no read and no new selection for a user with many rooms",
        arguments: [nil, slidingBody("[[0,4]]"), slidingBody("[[0,99]]", padding: 5_000)]
    )
    func manyRooms(body: String?) throws {
        let client = Client(rooms: 90, body: body)
        let (world, room) = (client.world, client.rooms[88])
        try client.poll()
        for number in 0..<3 {
            client.tick()
            world.send(room, bob, "text\(number)")
            // The sync of another member would fill the shared caches in the same way.
            _ = try world.service.sync(client.request())
            func counts() -> [Int] {
                [client.jobs.count, world.reads.count, world.service.counters.fullSelections]
            }
            let before = counts()
            #expect(try client.poll().contains("text\(number)"))
            #expect(counts() == before)
        }
        #expect(client.parseCount <= 1)
    }

    @Test("A request after a timeout waits without a pass, although no response had updates")
    func afterTimeout() throws {
        let client = Client(rooms: 2, body: nil)
        try client.poll()
        // This advances the token of a pass that finds nothing.
        client.world.room(client.world.neighbour(of: client.rooms[0]), by: bob)
        client.world.feed.publishLocalLock(of: alice)
        let first = client.position
        try client.poll()
        #expect(client.position != first)
        #expect(try client.jobs.during { try client.poll() } == 0)
    }

    private static let bodies = [
        slidingBody("[[0,2]]"), slidingBody("[[0,0],[2,3]]"), slidingBody("[[0,99]]"),
        slidingBody("[[0,1]]", filters: #"{"is_encrypted":false}"#),
        slidingBody("[[0,99]]", filters: #"{"not_tags":["low"]}"#),
        slidingBody("[[0,1]]", filters: #"{"spaces":["!r0:t"]}"#),
    ]

    @Test(
        "A kept selection yields the response from the rows after random changes",
        arguments: 0..<12
    )
    func randomChanges(seed: Int) throws {
        let client = Client(rooms: 6, body: Self.bodies[seed % Self.bodies.count])
        let (world, counters) = (client.world, client.world.service.counters)
        var random = SeededGenerator(seed: UInt64(seed))
        func pick<Item>(_ items: [Item]) -> Item { items[Int(random.next() % UInt64(items.count))] }
        var keptCount = 0
        for step in 0..<50 {
            let (room, guest) = (pick(client.rooms), UserID(trusted: "@guest\(step):t"))
            if random.next() % 4 > 0 { client.tick() }
            switch random.next() % 24 {
            case 0: world.member(room, alice, pick(["leave", "ban", "invite"]), by: bob)
            case 1: world.member(room, alice, "join")
            case 2: world.setState(room, bob, "m.room.encryption", "{}")
            case 3, 4:
                world.setAccountData(
                    alice,
                    "m.tag",
                    pick(["{}", #"{"tags":{"low":{}}}"#]),
                    in: room
                )
            case 5...7:
                let content = pick(["{}", #"{"via":["t"]}"#, #"{"via":["t"]}"#])
                world.setState(
                    client.rooms[0],
                    bob,
                    "m.space.child",
                    content,
                    key: ByteString(room)
                )
            case 8:
                world.member(room, guest, "join")
                world.destroyKey(of: guest)
            case 9:
                let partition = world.map.partition(of: room)
                let applied = try #require(world.feed.published(partition))
                world.feed.publish(
                    [.partitionReplaced(partition)],
                    partition: partition,
                    applied: applied
                )
            default: world.send(room, bob, "text\(step)")
            }
            guard random.next() % 4 > 0 else { continue }
            // With an update to send, the poll does not time out with an older position.
            world.setAccountData(alice, "org.step", #"{"step":\#(step)}"#)
            let expected = String(
                decoding: try world.service.syncFromRows(client.request()),
                as: UTF8.self
            )
            let before = counters.fullSelections
            #expect(try client.poll() == expected, "step \(step)")
            if counters.fullSelections == before { keptCount += 1 }
        }
        if seed % Self.bodies.count == 2 { #expect(keptCount > 10) }
    }
}
