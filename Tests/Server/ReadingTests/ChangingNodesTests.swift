import ChangeFeeds
import Keyspace
import MatrixModel
import Primitives
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

@Suite("Syncing at whichever node")
struct ChangingNodesTests {
    /// Alice in one room in the partition of her account, and in one elsewhere; two nodes know of it.
    private struct Scene {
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

        /// A name for a new room in another partition than her account's.
        var newRoomApart: RoomID {
            (0...).lazy.map { RoomID(trusted: "!new\($0):t") }
                .first { world.map.partition(of: $0) != world.map.partition(of: alice) }!
        }
    }

    private func bodies(_ answer: JSONView?, _ room: RoomID) -> [String] {
        answer?.joined(room)?.at("timeline", "events").bodies ?? []
    }

    @Test("Who knows more than this node waits until it has applied that, and misses nothing")
    func waits() throws {
        let scene = Scene()
        let first = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        scene.world.send(scene.away, alice, "one")
        scene.ahead.advance()
        let told = try #require(try scene.ahead.sync(scene.user, since: first).view)
        #expect(bodies(told, scene.away) == ["one"])
        scene.world.send(scene.away, alice, "two")
        let answer = scene.behind.sync(scene.user, since: told.nextBatch, timeout: 30_000)
        #expect(answer.result == nil)
        scene.behind.advance(scene.world.map.partition(of: scene.home))
        #expect(answer.result == nil)
        scene.behind.advance(scene.world.map.partition(of: scene.away))
        #expect(bodies(try answer.view, scene.away) == ["two"])
        // What it waited for is not told late either.
        scene.behind.runOutOfTime()
    }

    @Test("A node that does not catch up tells what it can, and takes nothing back")
    func tooLong() throws {
        let scene = Scene()
        let first = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        scene.world.send(scene.away, alice, "one")
        scene.ahead.advance()
        let token = try #require(try scene.ahead.sync(scene.user, since: first).view).nextBatch
        scene.world.send(scene.home, alice, "here")
        scene.behind.advance(scene.world.map.partition(of: scene.home))
        let answer = scene.behind.sync(scene.user, since: token)
        #expect(answer.result == nil)
        scene.behind.runOutOfTime()
        let told = try #require(try answer.view)
        #expect(bodies(told, scene.home) == ["here"])
        #expect(told.joined(scene.away) == nil)
        let place = scene.world.map.partition(of: scene.away)
        #expect(StreamToken(told.nextBatch)?[place] == StreamToken(token)?[place])
    }

    @Test("Where a node does not know which rooms the client is in, it tells nothing of any")
    func accountBehind() throws {
        let scene = Scene()
        let first = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        scene.world.member(scene.away, alice, "leave")
        scene.ahead.advance()
        let left = try #require(try scene.ahead.sync(scene.user, since: first).view)
        #expect(left.at("rooms", "leave", scene.away) != nil)
        // Here she seems to be in still.
        scene.behind.advance(scene.world.map.partition(of: scene.away))
        let answer = scene.behind.sync(scene.user, since: left.nextBatch)
        scene.behind.runOutOfTime()
        let told = try #require(try answer.view)
        #expect(told["rooms"] == nil)
        #expect(told.nextBatch == left.nextBatch)
    }

    /// Found by the simulator: a new name, told to all rooms, moved the records that a join was told by.
    @Test(
        "What an account says of a room waits for the room's own records, and comes with this very sync"
    )
    func newsOfRooms() throws {
        let scene = Scene()
        let first = try #require(try scene.behind.sync(scene.user).view).nextBatch
        let map = scene.world.map
        let room = scene.newRoomApart
        scene.world.room(room, by: alice)
        scene.world.send(scene.home, alice, "here")
        scene.behind.advance(map.partition(of: alice))
        let answer = scene.behind.sync(scene.user, since: first, timeout: 30_000)
        #expect(answer.result == nil)
        scene.behind.advance(map.partition(of: room))
        let told = try #require(try answer.view)
        #expect(told.joined(room) != nil && bodies(told, scene.home) == ["here"])
    }

    @Test("Who asks before their account has heard of a join is woken by what is said in that room")
    func joinOnTheWay() throws {
        let scene = Scene()
        let first = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        let map = scene.world.map
        let room = scene.newRoomApart
        scene.world.room(room, by: bob)
        scene.world.member(room, alice, "join")
        scene.behind.advance(map.partition(of: room))
        let joining = scene.behind.sync(scene.user, since: first, timeout: 30_000)
        #expect(joining.result == nil)
        scene.behind.advance()
        let joined = try #require(try joining.view)
        #expect(joined.joined(room) != nil)
        let answer = scene.behind.sync(scene.user, since: joined.nextBatch, timeout: 30_000)
        scene.world.send(room, bob, "hello")
        scene.behind.advance()
        #expect(bodies(try answer.view, room) == ["hello"])
    }

    /// Alice says something through one node, and asks another that has only heard of something else.
    private func afterOwnWrite(
        isInTouch: Bool
    ) throws -> (FollowingNode, FollowingNode.Answer, Scene) {
        let scene = Scene()
        let node = FollowingNode(scene.world, isAlone: false)
        let first = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        node.advance()
        scene.world.send(scene.away, alice, "mine")
        scene.world.send(scene.home, alice, "here")
        node.advance(scene.world.map.partition(of: scene.home))
        node.isInTouch = isInTouch
        return (node, node.sync(scene.user, since: first, timeout: 30_000), scene)
    }

    @Test("What one wrote through another node a moment ago is told with the next news")
    func ownWrites() throws {
        let (_, answer, scene) = try afterOwnWrite(isInTouch: true)
        let told = try #require(try answer.view)
        #expect(bodies(told, scene.home) == ["here"])
        #expect(bodies(told, scene.away) == ["mine"])
    }

    @Test("A node that cannot ask what it may have missed tells what it has after a while")
    func ownWritesOutOfTouch() throws {
        let (node, answer, scene) = try afterOwnWrite(isInTouch: false)
        #expect(answer.result == nil)
        node.runOutOfTime()
        let told = try #require(try answer.view)
        #expect(bodies(told, scene.home) == ["here"])
        #expect(told.joined(scene.away) == nil)
    }

    @Test("Who types is told once, whichever node is asked, and so is that they have stopped")
    func typing() throws {
        let scene = Scene()
        let nodes = [scene.ahead, scene.behind]
        let now = scene.world.clock.withLock { $0 }
        func tell(until end: WallTime?) {
            for node in nodes {
                node.feed.setTyping(roomID: scene.away, userID: bob, until: end, now: now)
            }
        }
        var since = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        func typists(at node: FollowingNode) throws -> [String]? {
            let answer = try #require(try node.sync(scene.user, since: since).view)
            since = answer.nextBatch
            return answer.joined(scene.away)?.at("ephemeral", "events")?.elements
                .first { $0["type"]?.string == "m.typing" }?
                .at("content", "user_ids")?.strings
        }
        tell(until: now.adding(milliseconds: 30_000))
        #expect(try typists(at: scene.behind) == [bob.raw])
        #expect(try typists(at: scene.ahead) == nil)
        #expect(try typists(at: scene.behind) == nil)
        tell(until: nil)
        #expect(try typists(at: scene.ahead) == [])
        #expect(try typists(at: scene.behind) == nil)
        // What the other never heard of is over there.
        scene.ahead.feed.setTyping(
            roomID: scene.away,
            userID: bob,
            until: now.adding(milliseconds: 30_000),
            now: now
        )
        #expect(try typists(at: scene.ahead) == [bob.raw])
        #expect(try typists(at: scene.behind) == [])
    }

    @Test("The whole state is not told as it was before")
    func fullState() throws {
        let scene = Scene()
        scene.world.send(scene.away, alice, "one")
        scene.ahead.advance()
        let token = try #require(try scene.ahead.sync(scene.user).view).nextBatch
        let answer = scene.behind.sync(scene.user, since: token, full: true)
        scene.behind.runOutOfTime()
        let error = #expect(throws: MatrixError.self) { try answer.view }
        #expect(error?.status == 503)
    }

    @Test("Going to and fro between nodes shows no gap and no repeat", arguments: UInt64(0)..<60)
    func toAndFro(seed: UInt64) throws {
        var story = RoamingStory(seed: seed)
        try story.sync()
        for _ in 0..<90 { try story.goOn() }
        try story.end()
    }
}

/// Alice asks one of two nodes at every request while rooms come, go and talk. The nodes apply the log
/// of each partition at their own pace.
private struct RoamingStory {
    private static let everything = #"{"room":{"timeline":{"limit":1000}}}"#
    private let world = SyncWorld()
    private let nodes: [FollowingNode]
    private let user: Requester
    private var chance: SeededGenerator
    private var rooms: [RoomID] = []
    /// Rooms that she is in, as the rooms have it.
    private var isIn: Set<RoomID> = []
    private var joins: [RoomID: Int] = [:]
    private var leaves: [RoomID: Int] = [:]

    // What she has heard.
    private var since: String?
    private var timelines: [RoomID: [EventID]] = [:]
    private var told: Set<RoomID> = []
    private var beginnings: [RoomID: Int] = [:]
    private var endings: [RoomID: Int] = [:]

    init(seed: UInt64) {
        chance = SeededGenerator(seed: seed)
        user = world.user(alice)
        world.user(bob)
        nodes = [FollowingNode(world), FollowingNode(world)]
    }

    private mutating func pick<Item>(_ items: [Item]) -> Item {
        items[Int(chance.next() % UInt64(items.count))]
    }

    mutating func goOn() throws {
        switch chance.next() % 16 {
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
            world.member(room, alice, "leave", by: chance.next() % 2 == 0 ? bob : nil)
        case 3 where !rooms.isEmpty:
            let room = pick(rooms)
            if !isIn.contains(room) { world.member(room, alice, "invite", by: bob) }
        case 4:
            world.setAccountData(alice, "org.x", "{}", in: pick(rooms.map(Optional.some) + [nil]))
        case 5...8 where !rooms.isEmpty: world.send(pick(rooms), bob, "hello")
        case 9...12: try sync()
        default: pick(nodes).advance(pick(world.map.all), by: Int(chance.next() % 4))
        }
    }

    private mutating func join(_ room: RoomID) {
        guard isIn.insert(room).inserted else { return }
        joins[room, default: 0] += 1
        world.member(room, alice, "join")
    }

    mutating func sync() throws {
        let node = pick(nodes)
        let answer = node.sync(
            user,
            since: since,
            filter: Self.everything,
            timeout: chance.next() % 2 * 30_000
        )
        while answer.result == nil {
            if chance.next() % 8 == 0 {
                node.runOutOfTime()
            } else {
                node.advance(pick(world.map.all), by: 1 + Int(chance.next() % 3))
            }
        }
        let heard = try #require(try answer.view)
        try hear(heard)
    }

    private mutating func hear(_ answer: JSONView) throws {
        let before = since.flatMap { StreamToken($0) }
        let next = try #require(StreamToken(answer.nextBatch))
        if let before {
            #expect(next.account >= before.account)
            for position in before.positions {
                #expect(next[position.partition].map { $0 >= position.index } ?? true)
            }
        }
        since = answer.nextBatch
        for (room, section) in sections("join", answer) {
            take(section, of: room)
            if told.insert(room).inserted { #expect(timelines[room]?.isEmpty == false) }
        }
        // Who is invited has left, if they were in.
        for (room, _) in sections("invite", answer) { told.remove(room) }
        for (room, section) in sections("leave", answer) {
            guard joins[room] != nil else { continue }
            take(section, of: room)
            told.remove(room)
            endings[room, default: 0] += 1
            #expect(endings[room]! <= leaves[room] ?? 0, "\(room) was left once too often")
        }
    }

    private func sections(_ kind: String, _ answer: JSONView) -> [(room: RoomID, JSONView)] {
        answer.at("rooms", kind).map { $0.members.map { (RoomID(trusted: $0.key), $0.value) } }
            ?? []
    }

    private mutating func take(_ section: JSONView, of room: RoomID) {
        let events = section.at("timeline", "events")
        #expect(section.at("timeline", "limited")?.bool != true)
        if events.types.first == "m.room.create" {
            // New to her: from the beginning. Only coming in makes it so.
            timelines[room] = []
            beginnings[room, default: 0] += 1
            #expect(beginnings[room]! <= joins[room] ?? 0, "\(room) came again as new")
        }
        for event in events.ids {
            #expect(timelines[room]?.contains(event) == false, "\(room) repeats \(event)")
            timelines[room, default: []].append(event)
        }
    }

    /// Once both nodes have everything, what she heard is what there is.
    mutating func end() throws {
        for node in nodes { node.advance() }
        for _ in 0..<4 { try sync() }
        let truth = try #require(try nodes[0].sync(user, filter: Self.everything).view)
        let joined = sections("join", truth)
        #expect(told.sorted() == joined.map(\.room).sorted())
        for (room, section) in joined {
            #expect(timelines[room] == section.at("timeline", "events").ids, "\(room)")
        }
    }
}
