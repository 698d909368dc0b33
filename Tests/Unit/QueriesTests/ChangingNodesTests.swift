import ChangeFeeds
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

/// Tests of `/sync` for a client that alternates between nodes with different replication lag.
@Suite("Sync across nodes")
struct ChangingNodesTests {
    /// A fixture with two nodes and two rooms of Alice: `home` is in her account's partition, and
    /// `away` is in another partition.
    private struct Fixture {
        let world = SyncWorld()
        let ahead: FollowingNode
        let behind: FollowingNode
        let user: Requester
        let home: RoomID
        let away: RoomID

        init() {
            user = world.user(alice)
            home = world.neighbour(of: alice)
            away = world.neighbour(of: alice, apart: true)
            world.room(home, by: alice)
            world.room(away, by: alice)
            ahead = FollowingNode(world)
            behind = FollowingNode(world)
            ahead.advance()
            behind.advance()
        }

        /// An ID for a new room that is not in the partition of Alice's account.
        var newRoomApart: RoomID {
            (0...).lazy.map { RoomID(trusted: "!new\($0):t") }
                .first { world.map.partition(of: $0) != world.map.partition(of: alice) }!
        }
    }

    private func bodies(_ response: JSONView?, _ room: RoomID) -> [String] {
        response?.joined(room)?.at("timeline", "events").bodies ?? []
    }

    @Test(
        "A sync with a token ahead of the node waits until the node catches up and misses no events"
    )
    func waits() throws {
        let fixture = Fixture()
        let first = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        fixture.world.send(fixture.away, alice, "one")
        fixture.ahead.advance()
        let synced = try #require(try fixture.ahead.sync(fixture.user, since: first).view)
        #expect(bodies(synced, fixture.away) == ["one"])
        fixture.world.send(fixture.away, alice, "two")
        let response = fixture.behind.sync(fixture.user, since: synced.nextBatch, timeout: 30_000)
        #expect(response.result == nil)
        fixture.behind.advance(fixture.world.map.partition(of: fixture.home))
        #expect(response.result == nil)
        fixture.behind.advance(fixture.world.map.partition(of: fixture.away))
        #expect(bodies(try response.view, fixture.away) == ["two"])
        // The pending timers must not complete the request a second time.
        fixture.behind.fireTimers()
    }

    @Test(
        "A node that does not catch up returns the available events and never moves the token back"
    )
    func tooLong() throws {
        let fixture = Fixture()
        let first = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        fixture.world.send(fixture.away, alice, "one")
        fixture.ahead.advance()
        let token = try #require(try fixture.ahead.sync(fixture.user, since: first).view).nextBatch
        fixture.world.send(fixture.home, alice, "here")
        fixture.behind.advance(fixture.world.map.partition(of: fixture.home))
        let response = fixture.behind.sync(fixture.user, since: token)
        #expect(response.result == nil)
        fixture.behind.fireTimers()
        let synced = try #require(try response.view)
        #expect(bodies(synced, fixture.home) == ["here"])
        #expect(synced.joined(fixture.away) == nil)
        let partition = fixture.world.map.partition(of: fixture.away)
        #expect(StreamToken(synced.nextBatch)?[partition] == StreamToken(token)?[partition])
    }

    @Test("A node that lags in the account's partition fails with 503")
    func accountBehind() throws {
        let fixture = Fixture()
        let first = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        fixture.world.member(fixture.away, alice, "leave")
        fixture.ahead.advance()
        let left = try #require(try fixture.ahead.sync(fixture.user, since: first).view)
        #expect(left.at("rooms", "leave", fixture.away) != nil)
        // On this node, Alice's account still lists her as joined.
        fixture.behind.advance(fixture.world.map.partition(of: fixture.away))
        let response = fixture.behind.sync(fixture.user, since: left.nextBatch)
        fixture.behind.fireTimers()
        #expect(response.isBehind)
    }

    /// A regression test for a bug that the simulator found: a display name change, propagated to
    /// all rooms, moved the log positions from which a join was reported.
    @Test(
        "A join in the account's partition waits for the room's partition and appears in the same sync"
    )
    func joinWaitsForRoomPartition() throws {
        let fixture = Fixture()
        let first = try #require(try fixture.behind.sync(fixture.user).view).nextBatch
        let map = fixture.world.map
        let room = fixture.newRoomApart
        fixture.world.room(room, by: alice)
        fixture.world.send(fixture.home, alice, "here")
        fixture.behind.advance(map.partition(of: alice))
        let response = fixture.behind.sync(fixture.user, since: first, timeout: 30_000)
        #expect(response.result == nil)
        fixture.behind.advance(map.partition(of: room))
        let synced = try #require(try response.view)
        #expect(synced.joined(room) != nil && bodies(synced, fixture.home) == ["here"])
    }

    @Test(
        "A sync that starts before the account records a join returns the room, and later messages wake the client"
    )
    func joinOnTheWay() throws {
        let fixture = Fixture()
        let first = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        let map = fixture.world.map
        let room = fixture.newRoomApart
        fixture.world.room(room, by: bob)
        fixture.world.member(room, alice, "join")
        fixture.behind.advance(map.partition(of: room))
        let joining = fixture.behind.sync(fixture.user, since: first, timeout: 30_000)
        #expect(joining.result == nil)
        fixture.behind.advance()
        let joined = try #require(try joining.view)
        #expect(joined.joined(room) != nil)
        let response = fixture.behind.sync(fixture.user, since: joined.nextBatch, timeout: 30_000)
        fixture.world.send(room, bob, "hello")
        fixture.behind.advance()
        #expect(bodies(try response.view, room) == ["hello"])
    }

    /// Sends a message as Alice through one node, then starts her sync on another node that has
    /// applied only a different message.
    private func afterOwnWrite(
        canReachLeaders: Bool
    ) throws -> (FollowingNode, FollowingNode.PendingSync, Fixture) {
        let fixture = Fixture()
        let node = FollowingNode(fixture.world, isSingleNode: false)
        let first = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        node.advance()
        fixture.world.send(fixture.away, alice, "mine")
        fixture.world.send(fixture.home, alice, "here")
        node.advance(fixture.world.map.partition(of: fixture.home))
        node.canReachLeaders = canReachLeaders
        return (node, node.sync(fixture.user, since: first, timeout: 30_000), fixture)
    }

    @Test("A user's recent write through another node is included in the next sync response")
    func ownWrites() throws {
        let (_, response, fixture) = try afterOwnWrite(canReachLeaders: true)
        let synced = try #require(try response.view)
        #expect(bodies(synced, fixture.home) == ["here"])
        #expect(bodies(synced, fixture.away) == ["mine"])
    }

    @Test("A node that cannot reach the leaders returns its local data after a timeout")
    func ownWritesOutOfTouch() throws {
        let (node, response, fixture) = try afterOwnWrite(canReachLeaders: false)
        #expect(response.result == nil)
        node.fireTimers()
        let synced = try #require(try response.view)
        #expect(bodies(synced, fixture.home) == ["here"])
        #expect(synced.joined(fixture.away) == nil)
    }

    @Test("The start and end of typing are each reported once, whichever node serves the sync")
    func typing() throws {
        let fixture = Fixture()
        let nodes = [fixture.ahead, fixture.behind]
        let now = fixture.world.clock.withLock { $0 }
        func setTyping(until end: WallTime?) {
            for node in nodes {
                node.feed.setTyping(roomID: fixture.away, userID: bob, until: end, now: now)
            }
        }
        var since = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        func typists(at node: FollowingNode) throws -> [String]? {
            let response = try #require(try node.sync(fixture.user, since: since).view)
            since = response.nextBatch
            return response.joined(fixture.away)?.at("ephemeral", "events")?.elements
                .first { $0["type"]?.string == "m.typing" }?
                .at("content", "user_ids")?.strings
        }
        setTyping(until: now.adding(milliseconds: 30_000))
        #expect(try typists(at: fixture.behind) == [bob.raw])
        #expect(try typists(at: fixture.ahead) == nil)
        #expect(try typists(at: fixture.behind) == nil)
        setTyping(until: nil)
        #expect(try typists(at: fixture.ahead) == [])
        #expect(try typists(at: fixture.behind) == nil)
        // A node that never received the typing notification reports that typing has ended.
        fixture.ahead.feed.setTyping(
            roomID: fixture.away,
            userID: bob,
            until: now.adding(milliseconds: 30_000),
            now: now
        )
        #expect(try typists(at: fixture.ahead) == [bob.raw])
        #expect(try typists(at: fixture.behind) == [])
    }

    @Test("A full-state sync fails with 503 rather than return state older than the token")
    func fullState() throws {
        let fixture = Fixture()
        fixture.world.send(fixture.away, alice, "one")
        fixture.ahead.advance()
        let token = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        let response = fixture.behind.sync(fixture.user, since: token, full: true)
        fixture.behind.fireTimers()
        let error = #expect(throws: MatrixError.self) { try response.view }
        #expect(error?.status == 503)
    }

    @Test(
        "A full-state sync fails with 400 if no node has its token's positions",
        arguments: [UInt16(1), 4_000]
    )
    func foreignToken(partition: UInt16) throws {
        let fixture = Fixture()
        let text = try #require(try fixture.ahead.sync(fixture.user).view).nextBatch
        let own = try #require(StreamToken(text))
        let token = StreamToken(
            timelineNumber: own.timelineNumber,
            account: own.account,
            positions: [.init(PartitionID(partition), LogIndex(1_000_000))]
        )
        let response = fixture.ahead.sync(fixture.user, since: token.text, full: true)
        fixture.ahead.fireTimers()
        let error = #expect(throws: MatrixError.self) { try response.view }
        #expect(error?.status == 400)
    }

    @Test(
        "Alternating between nodes causes no gaps and no duplicates in timelines",
        arguments: UInt64(0)..<60
    )
    func alternatingNodes(seed: UInt64) throws {
        var scenario = RoamingScenario(seed: seed)
        try scenario.sync()
        for _ in 0..<90 { try scenario.step() }
        try scenario.end()
    }
}

/// A randomised scenario in which Alice sends each sync to one of two nodes while memberships
/// change and messages arrive. The nodes apply the log of each partition independently.
private struct RoamingScenario {
    private static let everything = #"{"room":{"timeline":{"limit":1000}}}"#
    private let world = SyncWorld()
    private let nodes: [FollowingNode]
    private let user: Requester
    private var random: SeededGenerator
    private var rooms: [RoomID] = []
    /// The rooms that Alice has joined, according to the rooms' own state.
    private var isIn: Set<RoomID> = []
    private var joins: [RoomID: Int] = [:]
    private var leaves: [RoomID: Int] = [:]

    // The state that Alice's client has received.
    private var since: String?
    private var timelines: [RoomID: [EventID]] = [:]
    private var synced: Set<RoomID> = []
    private var beginnings: [RoomID: Int] = [:]
    private var endings: [RoomID: Int] = [:]

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
        user = world.user(alice)
        world.user(bob)
        nodes = [FollowingNode(world), FollowingNode(world)]
    }

    private mutating func pick<Item>(_ items: [Item]) -> Item {
        items[Int(random.next() % UInt64(items.count))]
    }

    mutating func step() throws {
        switch random.next() % 16 {
        case 0 where rooms.count < 12:
            let room: RoomID = "!r\(rooms.count):t"
            world.room(room, by: bob)
            rooms.append(room)
            join(room)
        case 1 where !rooms.isEmpty: join(pick(rooms))
        case 2 where !isIn.isEmpty:
            let room = pick(isIn.sorted())
            isIn.remove(room)
            leaves[room, default: 0] += 1
            world.member(room, alice, "leave", by: random.next() % 2 == 0 ? bob : nil)
        case 3 where !rooms.isEmpty:
            let room = pick(rooms)
            if !isIn.contains(room) { world.member(room, alice, "invite", by: bob) }
        case 4:
            world.setAccountData(alice, "org.x", "{}", in: pick(rooms.map(Optional.some) + [nil]))
        case 5...8 where !rooms.isEmpty: world.send(pick(rooms), bob, "hello")
        case 9...12: try sync()
        default: pick(nodes).advance(pick(world.map.all), by: Int(random.next() % 4))
        }
    }

    private mutating func join(_ room: RoomID) {
        guard isIn.insert(room).inserted else { return }
        joins[room, default: 0] += 1
        world.member(room, alice, "join")
    }

    mutating func sync() throws {
        let node = pick(nodes)
        let response = node.sync(
            user,
            since: since,
            filter: Self.everything,
            timeout: random.next() % 2 * 30_000
        )
        while response.result == nil {
            if random.next() % 8 == 0 {
                node.fireTimers()
            } else {
                node.advance(pick(world.map.all), by: 1 + Int(random.next() % 3))
            }
        }
        // Only a node that lacks changes of the account may refuse.
        if response.isBehind { return #expect(node.lags(behind: since, for: alice)) }
        try receive(#require(try response.view))
    }

    private mutating func receive(_ response: JSONView) throws {
        let before = since.flatMap { StreamToken($0) }
        let next = try #require(StreamToken(response.nextBatch))
        if let before {
            #expect(next.account >= before.account)
            for position in before.positions {
                #expect(next[position.partition].map { $0 >= position.index } ?? true)
            }
        }
        since = response.nextBatch
        for (room, section) in sections("join", response) {
            take(section, of: room)
            if synced.insert(room).inserted { #expect(timelines[room]?.isEmpty == false) }
        }
        // An invitation implies that Alice has left the room, if she was joined.
        for (room, _) in sections("invite", response) { synced.remove(room) }
        for (room, section) in sections("leave", response) {
            guard joins[room] != nil else { continue }
            take(section, of: room)
            synced.remove(room)
            endings[room, default: 0] += 1
            #expect(endings[room]! <= leaves[room] ?? 0, "\(room) was left once too often")
        }
    }

    private func sections(_ kind: String, _ response: JSONView) -> [(room: RoomID, JSONView)] {
        response.at("rooms", kind).map { $0.members.map { (RoomID(trusted: $0.key), $0.value) } }
            ?? []
    }

    private mutating func take(_ section: JSONView, of room: RoomID) {
        let events = section.at("timeline", "events")
        #expect(section.at("timeline", "limited")?.bool != true)
        if events.types.first == "m.room.create" {
            // The timeline restarts from the beginning of the room, which only a join may cause.
            timelines[room] = []
            beginnings[room, default: 0] += 1
            #expect(beginnings[room]! <= joins[room] ?? 0, "\(room) came again as new")
        }
        for event in events.ids {
            #expect(timelines[room]?.contains(event) == false, "\(room) repeats \(event)")
            timelines[room, default: []].append(event)
        }
    }

    /// Brings both nodes up to date and checks that Alice's accumulated timelines match an initial
    /// sync.
    mutating func end() throws {
        for node in nodes { node.advance() }
        for _ in 0..<4 { try sync() }
        let truth = try #require(try nodes[0].sync(user, filter: Self.everything).view)
        let joined = sections("join", truth)
        #expect(synced.sorted() == joined.map(\.room).sorted())
        for (room, section) in joined {
            #expect(timelines[room] == section.at("timeline", "events").ids, "\(room)")
        }
    }
}
