import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

@Suite("Sliding sync")
struct SlidingSyncTests {
    /// Alice in some rooms, in each of which Bob said something, one after the other.
    private struct Scene {
        let world = SyncWorld()
        let node: FollowingNode
        let user: Requester
        let rooms: [RoomID]

        init(rooms count: Int = 5) {
            user = world.user(alice)
            rooms = (0..<count).map { RoomID(trusted: "!r\($0):t") }
            for room in rooms {
                world.room(room, by: bob)
                world.member(room, alice, "join")
            }
            node = FollowingNode(world)
            for room in rooms { say(room, "hello") }
        }

        func say(_ room: RoomID, _ text: String) {
            world.clock.withLock { $0 = $0.adding(milliseconds: 1_000) }
            world.send(room, bob, text)
            node.advance()
        }

        func slide(
            _ body: String,
            from position: JSONView? = nil,
            timeout: UInt64 = 0
        ) throws -> FollowingNode.Answer {
            node.advance()
            return try node.slide(user, body, from: position?["pos"]?.string, timeout: timeout)
        }

        func told(_ body: String, from position: JSONView? = nil) throws -> JSONView {
            try #require(try slide(body, from: position).view)
        }
    }

    private func list(
        _ range: ClosedRange<Int>,
        _ state: String = "",
        limit: Int = 1,
        _ filter: String = "{}"
    ) -> String {
        #"""
        {"lists":{"all":{"ranges":[[\#(range.lowerBound),\#(range.upperBound)]],
         "required_state":[\#(state)],"timeline_limit":\#(limit),"filters":\#(filter)}}}
        """#
    }

    private func rooms(_ answer: JSONView) -> Set<RoomID> {
        Set(answer["rooms"]?.members.map { RoomID(trusted: $0.key) } ?? [])
    }

    @Test(
        "The first places are the rooms where somebody spoke last; a wider range tells the others"
    )
    func ranges() throws {
        let scene = Scene()
        scene.say(scene.rooms[0], "again")
        let first = try scene.told(list(0...1))
        #expect(rooms(first) == [scene.rooms[0], scene.rooms[4]])
        #expect(first.at("lists", "all", "count")?.integer == 5)
        let room = first.at("rooms", scene.rooms[0])
        #expect(room?["initial"]?.bool == true && room?["limited"]?.bool == true)
        #expect(room?["timeline"].bodies == ["again"])
        let stamps = rooms(first).sorted().map { first.at("rooms", $0, "bump_stamp")?.integer ?? 0 }
        #expect(stamps[0] > stamps[1] && stamps[1] > 0)
        let second = try scene.told(list(0...2), from: first)
        #expect(rooms(second) == [scene.rooms[3]])
        let third = try scene.told(list(0...99), from: second)
        #expect(rooms(third) == [scene.rooms[1], scene.rooms[2]])
        #expect(rooms(try scene.told(list(0...99), from: third)) == [])
        // What is told goes by what the client knows, not by what this node remembers.
        #expect(rooms(try scene.told(list(0...99), from: first)).count == 3)
    }

    @Test("Each room gets the union of the lists and the subscription that contain it")
    func overlappingLists() throws {
        let scene = Scene(rooms: 4)
        let answer = try scene.told(
            #"""
            {"lists":{
              "a":{"ranges":[[0,0],[2,2]],"required_state":[["m.room.create",""]],"timeline_limit":1},
              "b":{"ranges":[[0,1]],"required_state":[["m.room.join_rules",""]],"timeline_limit":1},
              "c":{"ranges":[[1,1]],"required_state":[["m.room.create",""]],"timeline_limit":2}},
             "room_subscriptions":{"!r1:t":{"required_state":[["m.room.power_levels",""]]}}}
            """#
        )
        let rooms = scene.rooms.reversed().map { answer.at("rooms", $0) }
        let both = ["m.room.create", "m.room.join_rules"]
        #expect(
            rooms.map { $0?["required_state"].types.sorted() }
                == [both, both, ["m.room.create", "m.room.power_levels"], nil]
        )
        #expect(rooms.map { $0?["timeline"]?.count } == [1, 2, 1, nil])
    }

    @Test("What happens out of range is told once the room is in range, and then from anew")
    func outOfRange() throws {
        let scene = Scene()
        var known = try scene.told(list(0...99))
        scene.world.setState(scene.rooms[0], bob, "m.room.topic", #"{"topic":"x"}"#)
        known = try scene.told(list(0...1), from: known)
        #expect(rooms(known) == [])
        known = try scene.told(list(0...99), from: known)
        #expect(rooms(known) == [scene.rooms[0]])
        #expect(known.at("rooms", scene.rooms[0], "initial")?.bool == true)
    }

    @Test("Only the state that was asked for is told, with $ME, $LAZY and *")
    func requiredState() throws {
        let scene = Scene(rooms: 1)
        let room = scene.rooms[0]
        scene.world.member(room, "@carol:t", "join")
        scene.world.setState(room, bob, "m.space.child", #"{"via":["t"]}"#, key: "!a:t")
        scene.world.setState(room, bob, "m.space.child", #"{"via":["t"]}"#, key: "!b:t")
        scene.say(room, "hello")
        func state(_ answer: JSONView) -> [String] {
            answer.at("rooms", room, "required_state")?.elements.map {
                ($0["type"]?.string ?? "") + " " + ($0["state_key"]?.string ?? "")
            }.sorted() ?? []
        }
        let lazy = #"["m.room.member","$LAZY"],["m.room.create",""],["m.space.child","*"]"#
        let first = try scene.told(list(0...0, lazy))
        #expect(
            state(first) == [
                "m.room.create ", "m.room.member \(alice)", "m.room.member \(bob)",
                "m.space.child !a:t", "m.space.child !b:t",
            ]
        )
        #expect(
            state(try scene.told(list(0...0, #"["m.room.member","$ME"]"#))) == [
                "m.room.member \(alice)"
            ]
        )
        #expect(state(try scene.told(list(0...0))) == [])
        // State that changed comes beside the timeline, for clients read none from there.
        scene.world.setState(room, bob, "m.room.topic", #"{"topic":"x"}"#)
        scene.world.member(room, "@carol:t", "leave")
        #expect(
            state(try scene.told(list(0...0, lazy), from: first))
                == ["m.room.member @carol:t"]
        )
    }

    @Test("A subscription tells more of a room, and closing it nothing again")
    func subscription() throws {
        let scene = Scene()
        let room = scene.rooms[2]
        for number in 0..<5 { scene.say(room, "\(number)") }
        let plain = list(0...99)
        let open =
            String(plain.dropLast())
            + #","room_subscriptions":{"\#(room)":{"required_state":[["m.room.create",""]],"timeline_limit":4}}}"#
        let first = try scene.told(plain)
        let opened = try scene.told(open, from: first)
        #expect(rooms(opened) == [room])
        #expect(opened.at("rooms", room, "timeline").bodies == ["1", "2", "3", "4"])
        #expect(opened.at("rooms", room, "required_state").types == ["m.room.create"])
        let closed = try scene.told(plain, from: opened)
        #expect(rooms(closed) == [])
        scene.say(room, "more")
        let more = try scene.told(plain, from: closed)
        #expect(more.at("rooms", room, "initial") == nil)
        #expect(more.at("rooms", room, "timeline").bodies == ["more"])
    }

    @Test("Lists choose by invitation, encryption, type and whom one talks to")
    func filters() throws {
        let scene = Scene(rooms: 3)
        scene.world.setState(scene.rooms[0], bob, "m.room.encryption", #"{"algorithm":"m"}"#)
        scene.world.setAccountData(alice, "m.direct", #"{"\#(bob)":["\#(scene.rooms[1])"]}"#)
        scene.world.room("!i:t", by: bob)
        scene.world.member("!i:t", alice, "invite", by: bob)
        func chosen(_ filter: String) throws -> [RoomID] {
            let answer = try scene.told(list(0...99, "", limit: 1, filter))
            #expect(answer.at("lists", "all", "count")?.integer == Int64(rooms(answer).count))
            return rooms(answer).sorted()
        }
        #expect(try chosen(#"{"is_invite":true}"#) == ["!i:t"])
        #expect(try chosen(#"{"is_invite":false}"#) == scene.rooms)
        #expect(try chosen(#"{"is_encrypted":true}"#) == [scene.rooms[0]])
        #expect(try chosen(#"{"is_dm":true}"#) == [scene.rooms[1]])
        #expect(
            try chosen(#"{"is_dm":false,"is_encrypted":false,"is_invite":false}"#) == [
                scene.rooms[2]
            ]
        )
        #expect(try chosen(#"{"room_types":["m.space"]}"#) == [])
        #expect(try chosen(#"{"not_room_types":["m.space"]}"#).count == 4)
        #expect(try chosen(#"{"not_room_types":[null]}"#) == [])
    }

    @Test("An invitation comes with the room's stripped state, and who comes in is told the room")
    func invitation() throws {
        let scene = Scene(rooms: 1)
        let known = try scene.told(list(0...99))
        scene.world.room("!i:t", by: bob)
        scene.world.member("!i:t", alice, "invite", by: bob)
        let invited = try scene.told(list(0...99), from: known)
        #expect(rooms(invited) == ["!i:t"])
        #expect(invited.at("rooms", "!i:t", "invite_state").types.contains("m.room.join_rules"))
        #expect(rooms(try scene.told(list(0...99), from: invited)) == [])
        scene.world.member("!i:t", alice, "join")
        let joined = try scene.told(list(0...99), from: invited)
        #expect(joined.at("rooms", "!i:t", "initial")?.bool == true)
        #expect(joined.at("rooms", "!i:t", "invite_state") == nil)
        scene.world.member("!i:t", alice, "leave", by: bob)
        let left = try scene.told(list(0...99), from: joined)
        let own = left.at("rooms", "!i:t", "required_state")?.elements.map {
            $0.at("content", "membership")?.string
        }
        #expect(own == ["leave"])
        #expect(left.at("lists", "all", "count")?.integer == 1)
        #expect(rooms(try scene.told(list(0...99), from: left)) == [])
    }

    @Test("A position is its device's; one of another time is answered with the rooms from anew")
    func positions() throws {
        let scene = Scene(rooms: 1)
        let known = try scene.told(list(0...99))
        let position = try #require(known["pos"]?.string)
        for (user, text) in [
            (scene.user, "x"), (scene.user, String(position.dropLast())),
            (Requester(userID: alice, deviceID: "OTHER"), position),
            (Requester(userID: bob, deviceID: scene.user.deviceID), position),
        ] {
            let answer = try scene.node.slide(user, "{}", from: text)
            #expect(throws: MatrixError.self) { _ = try answer.view }
            if case .failure(let error)? = answer.result {
                #expect(error.code == .unknownPosition && error.status == 400)
            }
        }
        let read = SlidingPosition.read(position, by: alice, scene.user.deviceID)
        guard case .position(var old) = read else {
            Issue.record("it is good")
            return
        }
        old.stream = StreamToken(
            incarnation: old.stream.incarnation + 1,
            account: old.stream.account,
            positions: old.stream.positions
        )
        let answer = try scene.node.slide(scene.user, list(0...99), from: old.text, timeout: 30_000)
        let anew = try #require(try answer.view)
        #expect(anew.at("rooms", scene.rooms[0], "initial")?.bool == true)
    }

    @Test("An extension with a scope covers only the rooms of the named lists and subscriptions")
    func extensionScope() throws {
        let scene = Scene(rooms: 4)
        for room in scene.rooms { scene.world.setAccountData(alice, "m.tag", "{}", in: room) }
        let answer = try scene.told(
            #"""
            {"lists":{"a":{"ranges":[[0,0]]},"b":{"ranges":[[1,1]]}},
             "room_subscriptions":{"!r0:t":{},"!r1:t":{}},
             "extensions":{"account_data":{"enabled":true,"lists":["b"],"rooms":["!r0:t"]}}}
            """#
        )
        let data = answer.at("extensions", "account_data", "rooms")?.members.map(\.key)
        #expect(data == ["!r0:t", "!r2:t"])
    }

    @Test("Account data, receipts and typing come for rooms that the client was told of")
    func extensions() throws {
        let scene = Scene(rooms: 3)
        let wishes =
            #""extensions":{"account_data":{"enabled":true},"receipts":{"enabled":true,"rooms":["*"]},"typing":{"enabled":true}}}"#
        let body = String(list(0...0).dropLast()) + "," + wishes
        scene.world.setAccountData(alice, "m.tag", "{}", in: scene.rooms[2])
        scene.world.setAccountData(alice, "m.tag", "{}", in: scene.rooms[0])
        scene.world.setAccountData(alice, "org.x", "{}")
        var known = try scene.told(body)
        #expect(
            known.at("extensions", "account_data", "global").types == ["org.x", "m.push_rules"]
        )
        let data = known.at("extensions", "account_data", "rooms")?.members.map(\.key)
        #expect(data == [scene.rooms[2].raw])
        known = try scene.told(body, from: known)
        #expect(known.at("extensions", "account_data", "global")?.count == 0)
        let event = scene.world.send(scene.rooms[2], bob, "read me")
        known = try scene.told(body, from: known)
        let waiting = try scene.slide(body, from: known, timeout: 30_000)
        #expect(waiting.result == nil)
        scene.world.receipt(scene.rooms[2], bob, event)
        scene.node.advance()
        known = try #require(try waiting.view)
        let receipts = known.at("extensions", "receipts", "rooms", scene.rooms[2])
        #expect(receipts?.at("content", event, "m.read", bob) != nil)
        #expect(rooms(known) == [])
        // Her own, from another device: the count goes down.
        scene.world.receipt(scene.rooms[2], alice, event)
        known = try scene.told(body, from: known)
        #expect(known.at("rooms", scene.rooms[2], "notification_count")?.integer == 0)
        let now = scene.world.clock.withLock { $0 }
        scene.node.feed.setTyping(
            roomID: scene.rooms[2],
            userID: bob,
            until: now.adding(milliseconds: 10_000),
            now: now
        )
        known = try scene.told(body, from: known)
        let typists = known.at(
            "extensions",
            "typing",
            "rooms",
            scene.rooms[2],
            "content",
            "user_ids"
        )
        #expect(typists?.strings == [bob.raw])
    }

    @Test("Three connections of a device wait at once, and each is woken by what it asked for")
    func connections() throws {
        let scene = Scene(rooms: 2)
        let bodies = [
            #"{"conn_id":"encryption","extensions":{"to_device":{"enabled":true},"e2ee":{"enabled":true}}}"#,
            #"{"conn_id":"room-list",\#(list(0...99).dropFirst())"#,
            #"{"conn_id":"notifications","room_subscriptions":{"!r1:t":{"timeline_limit":5,"required_state":[]}}}"#,
        ]
        let known = try bodies.map { try scene.told($0) }
        let waiting = try zip(bodies, known).map {
            try scene.slide($0.0, from: $0.1, timeout: 30_000)
        }
        #expect(waiting.allSatisfy { $0.result == nil })
        scene.say("!r0:t", "x")
        #expect(waiting.map { $0.result == nil } == [true, false, true])
        scene.say("!r1:t", "x")
        #expect(waiting.map { $0.result == nil } == [true, false, false])
        scene.node.runOutOfTime()
        #expect(try waiting[0].view?["pos"]?.string?.isEmpty == false)
    }

    @Test("A room's new name is told, and whom it is called by once it has none")
    func renamed() throws {
        let scene = Scene(rooms: 1)
        let room = scene.rooms[0]
        var known = try scene.told(list(0...0))
        scene.world.setState(room, bob, "m.room.name", #"{"name":"New"}"#)
        scene.say(room, "after it")
        known = try scene.told(list(0...0), from: known)
        #expect(known.at("rooms", room, "name")?.string == "New")
        scene.world.setState(room, bob, "m.room.name", "{}")
        known = try scene.told(list(0...0), from: known)
        #expect(known.at("rooms", room, "heroes")?.count == 1)
    }
}
