import Keyspace
import MatrixModel
import Primitives
import Reading
import Sync
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let people = [alice, bob, "@carol:t", "@dora:t"]

@Suite("Sliding sync over random histories")
struct SlidingHistoriesTests {
    @Test(
        "It adds up to what any sync adds up to, on any nodes, with repeated and cancelled requests",
        arguments: UInt64(0)..<60
    )
    func addsUp(seed: UInt64) throws {
        var story = SlidingStory(seed: seed)
        for _ in 0..<90 { try story.goOn() }
        try story.end()
    }
}

/// What a client knows of its rooms.
private struct KnownRooms: Equatable {
    struct Room: Equatable {
        var membership: String
        var state: [String: String] = [:]
        /// Since the last gap.
        var timeline: [EventID] = []
        var isOut: Bool { membership == "leave" || membership == "ban" }

        mutating func take(state events: JSONView?) {
            for event in events?.elements ?? JSONView.emptyArray.elements {
                let key = (event["type"]?.string ?? "") + " " + (event["state_key"]?.string ?? "")
                state[key] = event["event_id"]?.string
            }
        }

        mutating func take(timeline events: JSONView?, isLimited: Bool) {
            if isLimited { timeline = [] }
            for event in events.ids {
                #expect(!timeline.contains(event), "\(event) comes twice")
                timeline.append(event)
            }
        }
    }

    var rooms: [RoomID: Room] = [:]
}

/// Alice has two clients: one slides, the other asks for everything. Each asks one of three nodes at every
/// request, and these apply what happens at their own pace.
private struct SlidingStory {
    private let world = SyncWorld()
    private let nodes: [FollowingNode]
    private let user: Requester
    private var chance: SeededGenerator
    private var rooms: [RoomID] = []

    private var position: String?
    private var slid = KnownRooms()
    private var since: String?
    private var synced = KnownRooms()

    init(seed: UInt64) {
        chance = SeededGenerator(seed: seed)
        for person in people { world.user(person) }
        user = world.user(alice)
        nodes = [FollowingNode(world), FollowingNode(world), FollowingNode(world)]
    }

    private mutating func pick<Item>(_ items: [Item]) -> Item {
        items[Int(chance.next() % UInt64(items.count))]
    }

    mutating func goOn() throws {
        switch chance.next() % 20 {
        case 0 where rooms.count < 9:
            let room: RoomID = "!r\(rooms.count):t"
            world.room(room, by: bob)
            rooms.append(room)
            world.member(room, alice, "join")
        case 1 where !rooms.isEmpty: world.member(pick(rooms), alice, "join")
        case 2 where !rooms.isEmpty:
            world.member(pick(rooms), alice, pick(["leave", "ban", "invite"]), by: bob)
        case 3 where !rooms.isEmpty:
            world.member(pick(rooms), pick(Array(people.dropFirst(2))), pick(["join", "leave"]))
        case 4 where !rooms.isEmpty:
            world.setState(
                pick(rooms),
                bob,
                pick(["m.room.name", "m.room.topic"]),
                #"{"name":"x"}"#
            )
        case 5...9 where !rooms.isEmpty: world.send(pick(rooms), pick(people), "hello")
        case 10...13: try slide()
        case 14, 15: try sync()
        default: pick(nodes).advance(pick(world.map.all), by: Int(chance.next() % 4))
        }
    }

    // MARK: Sliding

    private mutating func slide(everything isWhole: Bool = false) throws {
        let end = isWhole ? 99 : Int(chance.next() % 10)
        let limit = isWhole ? 1 : 1 + Int(chance.next() % 3)
        let isPlain = isWhole || rooms.isEmpty || chance.next() % 2 == 0
        func body(subscribing room: RoomID?, showing events: Int = 20) -> String {
            let subscription = room.map {
                #""\#($0)":{"required_state":[["*","*"]],"timeline_limit":\#(events)}"#
            }
            return #"""
                {"lists":{"all":{"ranges":[[0,\#(end)]],"required_state":[["*","*"]],"timeline_limit":\#(limit)}},
                 "room_subscriptions":{\#(subscription ?? "")},
                 "extensions":{"account_data":{"enabled":true},"receipts":{"enabled":true},"typing":{"enabled":true}}}
                """#
        }
        if isPlain {
            // Whose rooms are gone through one by one, for the sake of one that is not there, is told the same.
            let node = pick(nodes)
            let usual = try node.slide(user, body(subscribing: nil), from: position)
            let careful = try node.slide(
                user,
                body(subscribing: "!none:t", showing: limit),
                from: position
            )
            if let usual = usual.result, let careful = careful.result {
                #expect(try usual.get() == careful.get())
            }
        }
        let body = body(subscribing: isPlain ? nil : pick(rooms + [""]))
        if chance.next() % 4 == 0 {
            // It goes away, whether it was answered or not, and nothing is lost.
            let node = pick(nodes)
            let given = try node.slide(user, body, from: position, timeout: 30_000)
            node.advance(pick(world.map.all), by: 2)
            node.cancel(given)
        }
        let node = pick(nodes)
        let answer = try node.slide(user, body, from: position, timeout: chance.next() % 2 * 30_000)
        try wait(for: answer, at: node)
        try hear(#require(try answer.view))
    }

    private mutating func wait(for answer: FollowingNode.Answer, at node: FollowingNode) throws {
        while answer.result == nil {
            if chance.next() % 8 == 0 {
                node.runOutOfTime()
            } else {
                node.advance(pick(world.map.all), by: 1 + Int(chance.next() % 3))
            }
        }
    }

    private mutating func hear(_ answer: JSONView) throws {
        position = try #require(answer["pos"]?.string)
        for member in answer["rooms"]?.members ?? JSONView.emptyArray.members {
            let isInitial = member.value["initial"]?.bool == true
            var room =
                slid.rooms[RoomID(trusted: member.key)] ?? KnownRooms.Room(membership: "join")
            if isInitial { room = KnownRooms.Room(membership: "join") }
            if let invited = member.value["invite_state"] {
                let own = invited.elements.first { $0["state_key"]?.string == alice.raw }
                room.membership = try #require(own?.at("content", "membership")?.string)
            } else {
                room.take(state: member.value["required_state"])
                room.take(
                    timeline: member.value["timeline"],
                    isLimited: member.value["limited"]?.bool == true
                )
                room.membership = "join"
                let own = member.value["required_state"]?.elements.first {
                    $0["type"]?.string == "m.room.member" && $0["state_key"]?.string == alice.raw
                }
                if let word = own?.at("content", "membership")?.string { room.membership = word }
            }
            #expect(
                isInitial || room.isOut || slid.rooms[RoomID(trusted: member.key)] != nil,
                "\(member.key) is unknown"
            )
            // The room may know that she is out, and even in again, before her account does.
            if room.isOut { room.timeline = [] }
            slid.rooms[RoomID(trusted: member.key)] = room
        }
    }

    // MARK: Any sync

    private mutating func sync() throws {
        let node = pick(nodes)
        let filter = #"{"room":{"timeline":{"limit":\#(1 + chance.next() % 5)}}}"#
        let answer = node.sync(user, since: since, filter: filter, state: .after)
        try wait(for: answer, at: node)
        let told = try #require(try answer.view)
        since = told.nextBatch
        for part in ["join", "leave", "invite"] {
            for member in told.at("rooms", part)?.members ?? JSONView.emptyArray.members {
                guard part != "leave" else {
                    synced.rooms[RoomID(trusted: member.key)] = nil
                    continue
                }
                var room =
                    synced.rooms[RoomID(trusted: member.key)] ?? KnownRooms.Room(membership: part)
                if part == "invite" || room.membership != part {
                    room = KnownRooms.Room(membership: part)
                }
                let timeline = member.value["timeline"]
                if timeline?["events"].types.first == "m.room.create" {
                    room = KnownRooms.Room(membership: part)
                }
                room.take(state: member.value.at("state_after", "events"))
                room.take(
                    timeline: timeline?["events"],
                    isLimited: timeline?["limited"]?.bool == true
                )
                synced.rooms[RoomID(trusted: member.key)] = room
            }
        }
    }

    // MARK: End

    mutating func end() throws {
        for node in nodes { node.advance() }
        for _ in 0..<4 {
            try sync()
            try slide(everything: true)
        }
        slid.rooms = slid.rooms.filter { !$0.value.isOut }
        #expect(slid.rooms.mapValues(\.membership) == synced.rooms.mapValues(\.membership))
        let filter = #"{"room":{"timeline":{"limit":1000}}}"#
        let truth = try #require(try nodes[0].sync(user, filter: filter).view)
        for (roomID, room) in slid.rooms {
            #expect(room.state == synced.rooms[roomID]?.state, "\(roomID)")
            let all = truth.joined(roomID)?.at("timeline", "events").ids ?? []
            #expect(room.timeline == all.suffix(room.timeline.count), "\(roomID) has a hole")
            let other = synced.rooms[roomID]?.timeline ?? []
            #expect(other == all.suffix(other.count), "\(roomID)")
        }
    }
}

extension JSONView {
    fileprivate static var emptyArray: JSONView {
        guard let document = try? JSONDocument(parsing: Array("[]".utf8)) else {
            preconditionFailure("[] is JSON")
        }
        return document.root
    }
}
