import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let users = [alice, bob, "@carol:t", "@dora:t"]

/// Randomised tests that compare the state accumulated through sliding sync with that accumulated
/// through `/sync`.
@Suite("Sliding sync over random histories")
struct SlidingHistoriesTests {
    @Test(
        "Sliding sync converges to the same state as /sync across nodes, with repeated and cancelled requests",
        arguments: UInt64(0)..<60
    )
    func converges(seed: UInt64) throws {
        var scenario = SlidingScenario(seed: seed)
        for _ in 0..<90 { try scenario.step() }
        try scenario.end()
    }
}

/// The room state and timelines that a client has accumulated.
private struct KnownRooms: Equatable {
    struct Room: Equatable {
        var membership: String
        var state: [String: String] = [:]
        /// The events received since the last gap.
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

/// A randomised scenario in which Alice has one sliding sync client and one `/sync` client. Each
/// request goes to one of three nodes, which apply the log independently.
private struct SlidingScenario {
    private let world = SyncWorld()
    private let nodes: [FollowingNode]
    private let user: Requester
    private var random: SeededGenerator
    private var rooms: [RoomID] = []

    private var position: String?
    private var slid = KnownRooms()
    private var since: String?
    private var synced = KnownRooms()

    init(seed: UInt64) {
        random = SeededGenerator(seed: seed)
        for member in users { world.user(member) }
        user = world.user(alice)
        nodes = [FollowingNode(world), FollowingNode(world), FollowingNode(world)]
    }

    private mutating func pick<Item>(_ items: [Item]) -> Item {
        items[Int(random.next() % UInt64(items.count))]
    }

    mutating func step() throws {
        switch random.next() % 20 {
        case 0 where rooms.count < 9:
            let room: RoomID = "!r\(rooms.count):t"
            world.room(room, by: bob)
            rooms.append(room)
            world.member(room, alice, "join")
        case 1 where !rooms.isEmpty: world.member(pick(rooms), alice, "join")
        case 2 where !rooms.isEmpty:
            world.member(pick(rooms), alice, pick(["leave", "ban", "invite"]), by: bob)
        case 3 where !rooms.isEmpty:
            world.member(pick(rooms), pick(Array(users.dropFirst(2))), pick(["join", "leave"]))
        case 4 where !rooms.isEmpty:
            world.setState(
                pick(rooms),
                bob,
                pick(["m.room.name", "m.room.topic"]),
                #"{"name":"x"}"#
            )
        case 5...9 where !rooms.isEmpty: world.send(pick(rooms), pick(users), "hello")
        case 10...13: try slide()
        case 14, 15: try sync()
        default: pick(nodes).advance(pick(world.map.all), by: Int(random.next() % 4))
        }
    }

    // MARK: Sliding sync

    private mutating func slide(everything isWhole: Bool = false) throws {
        let end = isWhole ? 99 : Int(random.next() % 10)
        let limit = isWhole ? 1 : 1 + Int(random.next() % 3)
        let isPlain = isWhole || rooms.isEmpty || random.next() % 2 == 0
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
            // A subscription to a nonexistent room forces the server to examine each room. The
            // response must be the same as without it.
            let node = pick(nodes)
            let usual = try node.slidingSync(user, body(subscribing: nil), from: position)
            let careful = try node.slidingSync(
                user,
                body(subscribing: "!none:t", showing: limit),
                from: position
            )
            if let usual = usual.result, let careful = careful.result {
                #expect(usual == careful)
            }
        }
        let body = body(subscribing: isPlain ? nil : pick(rooms + [""]))
        if random.next() % 4 == 0 {
            // The client disconnects, with or without a response. No data may be lost.
            let node = pick(nodes)
            let given = try node.slidingSync(user, body, from: position, timeout: 30_000)
            node.advance(pick(world.map.all), by: 2)
            node.cancel(given)
        }
        let node = pick(nodes)
        let response = try node.slidingSync(
            user,
            body,
            from: position,
            timeout: random.next() % 2 * 30_000
        )
        try wait(for: response, at: node)
        if response.isBehind { return #expect(node.lags(behind: position, for: alice)) }
        try receive(#require(try response.view))
    }

    private mutating func wait(
        for response: FollowingNode.PendingSync,
        at node: FollowingNode
    ) throws {
        while response.result == nil {
            if random.next() % 8 == 0 {
                node.fireTimers()
            } else {
                node.advance(pick(world.map.all), by: 1 + Int(random.next() % 3))
            }
        }
    }

    private mutating func receive(_ response: JSONView) throws {
        position = try #require(response["pos"]?.string)
        for member in response["rooms"]?.members ?? JSONView.emptyArray.members {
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
                if let membership = own?.at("content", "membership")?.string {
                    room.membership = membership
                }
            }
            #expect(
                isInitial || room.isOut || slid.rooms[RoomID(trusted: member.key)] != nil,
                "\(member.key) is unknown"
            )
            // The room's partition may record that Alice left, and even rejoined, before her
            // account does.
            if room.isOut { room.timeline = [] }
            slid.rooms[RoomID(trusted: member.key)] = room
        }
    }

    // MARK: Classic sync

    private mutating func sync() throws {
        let node = pick(nodes)
        let filter = #"{"room":{"timeline":{"limit":\#(1 + random.next() % 5)}}}"#
        let response = node.sync(user, since: since, filter: filter, state: .after)
        try wait(for: response, at: node)
        if response.isBehind { return #expect(node.lags(behind: since, for: alice)) }
        let received = try #require(try response.view)
        since = received.nextBatch
        for part in ["join", "leave", "invite"] {
            for member in received.at("rooms", part)?.members ?? JSONView.emptyArray.members {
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

    // MARK: Final comparison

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
