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

/// Tests of sliding sync (MSC4186): lists, subscriptions, required state, positions and extensions.
@Suite("Sliding sync")
struct SlidingSyncTests {
    /// A fixture in which Alice has joined several rooms, and Bob has sent one message to each in
    /// turn.
    private struct Fixture {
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
            for room in rooms { send(room, "hello") }
        }

        func send(_ room: RoomID, _ text: String) {
            world.clock.withLock { $0 = $0.adding(milliseconds: 1_000) }
            world.send(room, bob, text)
            node.advance()
        }

        func slide(
            _ body: String,
            from position: JSONView? = nil,
            timeout: UInt64 = 0
        ) throws -> FollowingNode.PendingSync {
            node.advance()
            return try node.slidingSync(
                user,
                body,
                from: position?["pos"]?.string,
                timeout: timeout
            )
        }

        func sync(_ body: String, from position: JSONView? = nil) throws -> JSONView {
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

    private func rooms(_ response: JSONView) -> Set<RoomID> {
        Set(response["rooms"]?.members.map { RoomID(trusted: $0.key) } ?? [])
    }

    @Test(
        "A list starts with the most recently active rooms, and a wider range adds the others"
    )
    func ranges() throws {
        let fixture = Fixture()
        fixture.send(fixture.rooms[0], "again")
        let first = try fixture.sync(list(0...1))
        #expect(rooms(first) == [fixture.rooms[0], fixture.rooms[4]])
        #expect(first.at("lists", "all", "count")?.integer == 5)
        let room = first.at("rooms", fixture.rooms[0])
        #expect(room?["initial"]?.bool == true && room?["limited"]?.bool == true)
        #expect(room?["timeline"].bodies == ["again"])
        let stamps = rooms(first).sorted().map { first.at("rooms", $0, "bump_stamp")?.integer ?? 0 }
        #expect(stamps[0] > stamps[1] && stamps[1] > 0)
        let second = try fixture.sync(list(0...2), from: first)
        #expect(rooms(second) == [fixture.rooms[3]])
        let third = try fixture.sync(list(0...99), from: second)
        #expect(rooms(third) == [fixture.rooms[1], fixture.rooms[2]])
        #expect(rooms(try fixture.sync(list(0...99), from: third)) == [])
        // The response depends on the client's position, not on state that the node retains.
        #expect(rooms(try fixture.sync(list(0...99), from: first)).count == 3)
    }

    @Test("Each room gets the union of the lists and the subscription that contain it")
    func overlappingLists() throws {
        let fixture = Fixture(rooms: 4)
        let response = try fixture.sync(
            #"""
            {"lists":{
              "a":{"ranges":[[0,0],[2,2]],"required_state":[["m.room.create",""]],"timeline_limit":1},
              "b":{"ranges":[[0,1]],"required_state":[["m.room.join_rules",""]],"timeline_limit":1},
              "c":{"ranges":[[1,1]],"required_state":[["m.room.create",""]],"timeline_limit":2}},
             "room_subscriptions":{"!r1:t":{"required_state":[["m.room.power_levels",""]]}}}
            """#
        )
        let rooms = fixture.rooms.reversed().map { response.at("rooms", $0) }
        let both = ["m.room.create", "m.room.join_rules"]
        #expect(
            rooms.map { $0?["required_state"].types.sorted() }
                == [both, both, ["m.room.create", "m.room.power_levels"], nil]
        )
        #expect(rooms.map { $0?["timeline"]?.count } == [1, 2, 1, nil])
    }

    @Test("A room that changed while out of range is sent as initial when it is in range again")
    func outOfRange() throws {
        let fixture = Fixture()
        var known = try fixture.sync(list(0...99))
        fixture.world.setState(fixture.rooms[0], bob, "m.room.topic", #"{"topic":"x"}"#)
        for room in fixture.rooms[3...] { fixture.send(room, "newer") }
        known = try fixture.sync(list(0...1), from: known)
        #expect(rooms(known) == Set(fixture.rooms[3...]))
        known = try fixture.sync(list(0...99), from: known)
        #expect(rooms(known) == [fixture.rooms[0]])
        #expect(known.at("rooms", fixture.rooms[0], "initial")?.bool == true)
    }

    @Test("Only the required state is returned, with support for $ME, $LAZY and *")
    func requiredState() throws {
        let fixture = Fixture(rooms: 1)
        let room = fixture.rooms[0]
        fixture.world.member(room, "@carol:t", "join")
        fixture.world.setState(room, bob, "m.space.child", #"{"via":["t"]}"#, key: "!a:t")
        fixture.world.setState(room, bob, "m.space.child", #"{"via":["t"]}"#, key: "!b:t")
        fixture.send(room, "hello")
        func state(_ response: JSONView) -> [String] {
            response.at("rooms", room, "required_state")?.elements.map {
                ($0["type"]?.string ?? "") + " " + ($0["state_key"]?.string ?? "")
            }.sorted() ?? []
        }
        let lazy = #"["m.room.member","$LAZY"],["m.room.create",""],["m.space.child","*"]"#
        let first = try fixture.sync(list(0...0, lazy))
        #expect(
            state(first) == [
                "m.room.create ", "m.room.member \(alice)", "m.room.member \(bob)",
                "m.space.child !a:t", "m.space.child !b:t",
            ]
        )
        #expect(
            state(try fixture.sync(list(0...0, #"["m.room.member","$ME"]"#))) == [
                "m.room.member \(alice)"
            ]
        )
        #expect(state(try fixture.sync(list(0...0))) == [])
        // Changed state is sent in addition to the timeline, because clients do not read state from
        // the timeline.
        fixture.world.setState(room, bob, "m.room.topic", #"{"topic":"x"}"#)
        fixture.world.member(room, "@carol:t", "leave")
        #expect(
            state(try fixture.sync(list(0...0, lazy), from: first))
                == ["m.room.member @carol:t"]
        )
    }

    @Test("A room subscription returns more of the room, and removing it resends nothing")
    func subscription() throws {
        let fixture = Fixture()
        let room = fixture.rooms[2]
        for number in 0..<5 { fixture.send(room, "\(number)") }
        let plain = list(0...99)
        let open =
            String(plain.dropLast())
            + #","room_subscriptions":{"\#(room)":{"required_state":[["m.room.create",""]],"timeline_limit":4}}}"#
        let first = try fixture.sync(plain)
        let opened = try fixture.sync(open, from: first)
        #expect(rooms(opened) == [room])
        #expect(opened.at("rooms", room, "timeline").bodies == ["1", "2", "3", "4"])
        #expect(opened.at("rooms", room, "required_state").types == ["m.room.create"])
        let closed = try fixture.sync(plain, from: opened)
        #expect(rooms(closed) == [])
        fixture.send(room, "more")
        let more = try fixture.sync(plain, from: closed)
        #expect(more.at("rooms", room, "initial") == nil)
        #expect(more.at("rooms", room, "timeline").bodies == ["more"])
    }

    @Test("Lists can be filtered by invitation, encryption, room type and direct chat")
    func filters() throws {
        let fixture = Fixture(rooms: 3)
        fixture.world.setState(fixture.rooms[0], bob, "m.room.encryption", #"{"algorithm":"m"}"#)
        fixture.world.setAccountData(alice, "m.direct", #"{"\#(bob)":["\#(fixture.rooms[1])"]}"#)
        fixture.world.room("!i:t", by: bob)
        fixture.world.member("!i:t", alice, "invite", by: bob)
        func chosen(_ filter: String) throws -> [RoomID] {
            let response = try fixture.sync(list(0...99, "", limit: 1, filter))
            #expect(response.at("lists", "all", "count")?.integer == Int64(rooms(response).count))
            return rooms(response).sorted()
        }
        #expect(try chosen(#"{"is_invite":true}"#) == ["!i:t"])
        #expect(try chosen(#"{"is_invite":false}"#) == fixture.rooms)
        #expect(try chosen(#"{"is_encrypted":true}"#) == [fixture.rooms[0]])
        #expect(try chosen(#"{"is_dm":true}"#) == [fixture.rooms[1]])
        #expect(
            try chosen(#"{"is_dm":false,"is_encrypted":false,"is_invite":false}"#) == [
                fixture.rooms[2]
            ]
        )
        #expect(try chosen(#"{"room_types":["m.space"]}"#) == [])
        #expect(try chosen(#"{"not_room_types":["m.space"]}"#).count == 4)
        #expect(try chosen(#"{"not_room_types":[null]}"#) == [])
    }

    @Test("An invitation includes stripped state, and joining sends the room as initial")
    func invitation() throws {
        let fixture = Fixture(rooms: 1)
        let known = try fixture.sync(list(0...99))
        fixture.world.room("!i:t", by: bob)
        fixture.world.member("!i:t", alice, "invite", by: bob)
        let invited = try fixture.sync(list(0...99), from: known)
        #expect(rooms(invited) == ["!i:t"])
        #expect(invited.at("rooms", "!i:t", "invite_state").types.contains("m.room.join_rules"))
        #expect(rooms(try fixture.sync(list(0...99), from: invited)) == [])
        fixture.world.member("!i:t", alice, "join")
        let joined = try fixture.sync(list(0...99), from: invited)
        #expect(joined.at("rooms", "!i:t", "initial")?.bool == true)
        #expect(joined.at("rooms", "!i:t", "invite_state") == nil)
        fixture.world.member("!i:t", alice, "leave", by: bob)
        let left = try fixture.sync(list(0...99), from: joined)
        let own = left.at("rooms", "!i:t", "required_state")?.elements.map {
            $0.at("content", "membership")?.string
        }
        #expect(own == ["leave"])
        // A room from which the user was kicked stays in the list until the user forgets it.
        #expect(left.at("lists", "all", "count")?.integer == 2)
        #expect(rooms(try fixture.sync(list(0...99), from: left)) == [])
    }

    @Test(
        "A position is valid only for its device, and one from another cluster timeline resends all rooms"
    )
    func positions() throws {
        let fixture = Fixture(rooms: 1)
        let known = try fixture.sync(list(0...99))
        let position = try #require(known["pos"]?.string)
        for (user, text) in [
            (fixture.user, "x"), (fixture.user, String(position.dropLast())),
            (Requester(userID: alice, deviceID: "OTHER"), position),
            (Requester(userID: bob, deviceID: fixture.user.deviceID), position),
        ] {
            let response = try fixture.node.slidingSync(user, "{}", from: text)
            #expect(throws: MatrixError.self) { _ = try response.view }
            if case .failure(let error)? = response.result {
                #expect(error.code == .unknownPosition && error.status == 400)
            }
        }
        let read = SlidingPosition.read(position, by: alice, fixture.user.deviceID)
        guard case .position(var old) = read else {
            Issue.record("it is good")
            return
        }
        old.stream = StreamToken(
            timelineNumber: old.stream.timelineNumber + 1,
            account: old.stream.account,
            positions: old.stream.positions
        )
        let response = try fixture.node.slidingSync(
            fixture.user,
            list(0...99),
            from: old.text,
            timeout: 30_000
        )
        let restarted = try #require(try response.view)
        #expect(restarted.at("rooms", fixture.rooms[0], "initial")?.bool == true)
    }

    @Test("An extension with a scope covers only the rooms of the named lists and subscriptions")
    func extensionScope() throws {
        let fixture = Fixture(rooms: 4)
        for room in fixture.rooms { fixture.world.setAccountData(alice, "m.tag", "{}", in: room) }
        let response = try fixture.sync(
            #"""
            {"lists":{"a":{"ranges":[[0,0]]},"b":{"ranges":[[1,1]]}},
             "room_subscriptions":{"!r0:t":{},"!r1:t":{}},
             "extensions":{"account_data":{"enabled":true,"lists":["b"],"rooms":["!r0:t"]}}}
            """#
        )
        let data = response.at("extensions", "account_data", "rooms")?.members.map(\.key)
        #expect(data == ["!r0:t", "!r2:t"])
    }

    @Test(
        "Extensions return account data, receipts and typing for rooms that the client has received"
    )
    func extensions() throws {
        let fixture = Fixture(rooms: 3)
        let extensionsJSON =
            #""extensions":{"account_data":{"enabled":true},"receipts":{"enabled":true,"rooms":["*"]},"typing":{"enabled":true}}}"#
        let body = String(list(0...0).dropLast()) + "," + extensionsJSON
        fixture.world.setAccountData(alice, "m.tag", "{}", in: fixture.rooms[2])
        fixture.world.setAccountData(alice, "m.tag", "{}", in: fixture.rooms[0])
        fixture.world.setAccountData(alice, "org.x", "{}")
        var known = try fixture.sync(body)
        #expect(
            known.at("extensions", "account_data", "global").types == ["org.x", "m.push_rules"]
        )
        let data = known.at("extensions", "account_data", "rooms")?.members.map(\.key)
        #expect(data == [fixture.rooms[2].raw])
        known = try fixture.sync(body, from: known)
        #expect(known.at("extensions", "account_data", "global")?.count == 0)
        let event = fixture.world.send(fixture.rooms[2], bob, "read me")
        known = try fixture.sync(body, from: known)
        let waiting = try fixture.slide(body, from: known, timeout: 30_000)
        #expect(waiting.result == nil)
        fixture.world.receipt(fixture.rooms[2], bob, event)
        fixture.node.advance()
        known = try #require(try waiting.view)
        let receipts = known.at("extensions", "receipts", "rooms", fixture.rooms[2])
        #expect(receipts?.at("content", event, "m.read", bob) != nil)
        #expect(rooms(known) == [])
        // Alice's own receipt, from another device, lowers the notification count.
        fixture.world.receipt(fixture.rooms[2], alice, event)
        known = try fixture.sync(body, from: known)
        #expect(known.at("rooms", fixture.rooms[2], "notification_count")?.integer == 0)
        let now = fixture.world.clock.withLock { $0 }
        fixture.node.feed.setTyping(
            roomID: fixture.rooms[2],
            userID: bob,
            until: now.adding(milliseconds: 10_000),
            now: now
        )
        known = try fixture.sync(body, from: known)
        let typists = known.at(
            "extensions",
            "typing",
            "rooms",
            fixture.rooms[2],
            "content",
            "user_ids"
        )
        #expect(typists?.strings == [bob.raw])
    }

    @Test(
        "Three connections of one device wait concurrently, and each wakes only for the data it requested"
    )
    func connections() throws {
        let fixture = Fixture(rooms: 2)
        let bodies = [
            #"{"conn_id":"encryption","extensions":{"to_device":{"enabled":true},"e2ee":{"enabled":true}}}"#,
            #"{"conn_id":"room-list",\#(list(0...99).dropFirst())"#,
            #"{"conn_id":"notifications","room_subscriptions":{"!r1:t":{"timeline_limit":5,"required_state":[]}}}"#,
        ]
        let known = try bodies.map { try fixture.sync($0) }
        let waiting = try zip(bodies, known).map {
            try fixture.slide($0.0, from: $0.1, timeout: 30_000)
        }
        #expect(waiting.allSatisfy { $0.result == nil })
        fixture.send("!r0:t", "x")
        #expect(waiting.map { $0.result == nil } == [true, false, true])
        fixture.send("!r1:t", "x")
        #expect(waiting.map { $0.result == nil } == [true, false, false])
        fixture.node.fireTimers()
        #expect(try waiting[0].view?["pos"]?.string?.isEmpty == false)
    }

    @Test("A connection without rooms wakes when a room is encrypted and when a user joins it")
    func encryptionConnection() throws {
        let fixture = Fixture(rooms: 1)
        let (room, body) = (fixture.rooms[0], #"{"extensions":{"e2ee":{"enabled":true}}}"#)
        func changedUsers(after change: () -> Void) throws -> [String]? {
            let waiting = try fixture.slide(body, from: fixture.sync(body), timeout: 30_000)
            fixture.send(room, "x")
            change()
            fixture.node.advance()
            return try waiting.view?.at("extensions", "e2ee", "device_lists", "changed")?.strings
        }
        let members = try changedUsers {
            fixture.world.setState(room, bob, "m.room.encryption", "{}")
        }
        #expect(members == [bob.raw])
        let joined = try changedUsers { fixture.world.member(room, "@carol:t", "join") }
        #expect(joined == ["@carol:t"])
    }

    @Test("The messages before a kick are sent although the account records the kick later")
    func messagesBeforeKick() throws {
        let fixture = Fixture(rooms: 1)
        let (room, body) = (fixture.rooms[0], list(0...9, limit: 9))
        let known = try fixture.sync(body)
        fixture.send(room, "last")
        let kick = fixture.world.member(room, alice, "leave", by: bob, isLate: true)
        fixture.send(room, "hidden")
        let first = try fixture.sync(body, from: known)
        fixture.world.recordMembership(room, alice, "leave", at: kick, event: "$kick", by: bob)
        let second = try fixture.sync(body, from: first)
        #expect([first, second].flatMap { $0.at("rooms", room, "timeline").bodies } == ["last"])
        #expect(second.at("rooms", room, "required_state").types == ["m.room.member"])
    }

    @Test("A kicked user has no unread events although the account records the kick later")
    func unreadAfterKick() throws {
        let fixture = Fixture(rooms: 1)
        let (room, body) = (fixture.rooms[0], list(0...9))
        fixture.send(room, "unread")
        let known = try fixture.sync(body)
        #expect(known.at("rooms", room, "notification_count")?.integer ?? 0 > 0)
        fixture.world.member(room, alice, "leave", by: bob, isLate: true)
        let kicked = try fixture.sync(body, from: known)
        #expect(kicked.at("rooms", room, "notification_count")?.integer == 0)
    }

    @Test("A forged position does not reveal whether a room was active after the user left")
    func activityAfterLeaving() throws {
        func sentRooms(isActive: Bool) throws -> SentRooms? {
            let fixture = Fixture(rooms: 1)
            let (world, room) = (fixture.world, fixture.rooms[0])
            func read(_ response: JSONView) -> SlidingPosition? {
                let text = response["pos"]?.string ?? ""
                let result = SlidingPosition.read(text, by: alice, fixture.user.deviceID)
                return if case .position(let position) = result { position } else { nil }
            }
            var forged = try #require(read(try fixture.sync(list(0...9))))
            let other = world.neighbour(of: room, apart: true)
            world.room(other, by: alice)
            let ban = world.member(room, alice, "ban", by: bob)
            if isActive { fixture.send(room, "hidden") }
            // The position is ahead in the other room's partition, which holds back the ban.
            forged.stream = StreamToken(
                timelineNumber: forged.stream.timelineNumber,
                account: forged.stream.account,
                positions: [
                    .init(world.map.partition(of: room), ban.index),
                    .init(world.map.partition(of: other), LogIndex(1_000_000)),
                ]
            )
            fixture.node.advance()
            let pending = try fixture.node.slidingSync(fixture.user, list(5...9), from: forged.text)
            fixture.node.fireTimers()
            return read(try #require(try pending.view))?.rooms
        }
        let (active, quiet) = (try sentRooms(isActive: true), try sentRooms(isActive: false))
        #expect(active != nil && active == quiet)
    }

    @Test("A renamed room returns its new name, and a room whose name is removed returns heroes")
    func renamed() throws {
        let fixture = Fixture(rooms: 1)
        let room = fixture.rooms[0]
        var known = try fixture.sync(list(0...0))
        fixture.world.setState(room, bob, "m.room.name", #"{"name":"New"}"#)
        fixture.send(room, "after it")
        known = try fixture.sync(list(0...0), from: known)
        #expect(known.at("rooms", room, "name")?.string == "New")
        fixture.world.setState(room, bob, "m.room.name", "{}")
        known = try fixture.sync(list(0...0), from: known)
        #expect(known.at("rooms", room, "heroes")?.count == 1)
    }
}
