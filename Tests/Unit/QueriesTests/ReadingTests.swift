import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the room read endpoints: messages, context, state, members and the public directory.
@Suite("Room queries")
struct QueriesTests {
    private func parse(_ bytes: [UInt8]) throws -> JSONView {
        try JSONDocument(parsing: bytes).root
    }

    @Test("Paginating in either direction returns every event once", arguments: [1, 4, 100])
    func pages(limit: Int) async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        for number in 0..<23 { world.send(room, alice, "\(number)") }
        func walk(_ dir: String) async throws -> [EventID] {
            var found: [EventID] = []
            var from: String? = ""
            while let token = from {
                let page = try await world.messages(user, room, from: token, dir: dir, limit: limit)
                found += page["chunk"].ids
                from = page["end"]?.string
            }
            return found
        }
        let backwards = try await walk("b")
        #expect(backwards.count == 28 && Set(backwards).count == 28)
        #expect(try await walk("f") == backwards.reversed())
    }

    @Test("A filtered page skips excluded events, and the next page continues after them")
    func filteredPages() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join")
        for number in 0..<20 { world.send(room, number % 5 == 0 ? bob : alice, "\(number)") }
        let filter = #"{"senders":["@bob:t"],"types":["m.room.message"],"lazy_load_members":true}"#
        let first = try await world.messages(user, room, limit: 3, filter: filter)
        #expect(first["chunk"].bodies == ["15", "10", "5"])
        #expect(first["state"]?.elements.compactMap { $0["state_key"]?.string } == [bob.raw])
        let second = try await world.messages(
            user,
            room,
            from: first["end"]?.string,
            limit: 3,
            filter: filter
        )
        #expect(second["chunk"].bodies == ["0"])
        let third = try await world.messages(
            user,
            room,
            from: second["end"]?.string,
            limit: 3,
            filter: filter
        )
        #expect(third["chunk"].bodies == [])
        #expect(third["end"] == nil)
    }

    @Test("A redacted event is immediately stripped in /event, /sync and /messages")
    func redaction() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        let event = world.send(room, alice, "regret")
        _ = try world.sync(user, since: since)
        world.redact(room, alice, event)
        let whole = try parse(await world.latest.event(roomID: room, eventID: event, by: user))
        #expect(whole["content"]?.count == 0)
        #expect(
            whole.at("unsigned", "redacted_because", "content", "redacts")?.string == event.raw
        )
        #expect(whole.at("unsigned", "redacted_because", "redacts")?.string == event.raw)
        let timeline = try world.sync(user, since: since).joined(room)?.at("timeline", "events")
        #expect(timeline.bodies == [])
        #expect(try await world.messages(user, room)["chunk"].bodies == [])
    }

    @Test("Destroying a room key strips events as a redaction does and marks them as erased")
    func shredded() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let event = world.send(room, alice, "secret")
        world.setState(room, alice, "m.room.name", #"{"name":"secret"}"#)
        _ = try await world.messages(user, room)
        world.destroyKey(of: room)
        let whole = try parse(await world.latest.event(roomID: room, eventID: event, by: user))
        #expect(whole["content"]?.count == 0)
        #expect(whole.at("unsigned", "io.warbler.erased")?.bool == true)
        let page = try await world.messages(user, room, limit: 100)["chunk"]
        #expect(page.bodies == [])
        let member = page?.elements.first { $0["type"]?.string == "m.room.member" }
        #expect(member?.at("content", "membership")?.string == "join")
        #expect(member?.at("content", "displayname") == nil)
    }

    @Test("A lost key blanks the content that it encrypted and does not block syncs")
    func lostKey() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join", by: alice)
        world.send(room, alice, "kept")
        let event = world.send(room, bob, "lost")
        world.loseKey(of: bob)
        world.service.clearDecryptedCaches()
        #expect(try await world.messages(user, room)["chunk"].bodies == ["kept"])
        let whole = try parse(await world.latest.event(roomID: room, eventID: event, by: user))
        #expect(whole.at("unsigned", "io.warbler.erased")?.bool == true)
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "after")
        let response = try world.sync(user, since: since)
        #expect(response.joined(room)?["timeline"]?["events"].bodies == ["after"])
        world.loseKey(of: room)
        world.service.clearDecryptedCaches()
        #expect(try await world.messages(user, room)["chunk"].bodies == [])
    }

    @Test(
        "An event that fails to decrypt is blanked without affecting others, and the failure is reported"
    )
    func corrupt() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        var event = world.draft(room, alice, "m.room.message", #"{"body":"lost"}"#)
        event.senderSealed[event.senderSealed.count - 1] ^= 1
        world.append(event, to: room)
        world.send(room, alice, "kept")
        let timeline = try world.sync(user, since: since).joined(room)?.at("timeline", "events")
        #expect(timeline.bodies == ["kept"])
        #expect(timeline.ids.first == event.eventID)
        #expect(try await world.messages(user, room, limit: 2)["chunk"].ids.count == 2)
        #expect(world.failures.load(ordering: .relaxed) == 1)
    }

    @Test("A key that has not been replicated yet causes a 503 instead of blank content")
    func absent() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.send(room, alice, "x")
        let show = world.hideKey(of: room)
        world.service.clearDecryptedCaches()
        let error = await #expect(throws: MatrixError.self) { try await world.messages(user, room) }
        #expect(error?.status == 503)
        show()
        #expect(try await world.messages(user, room)["chunk"].bodies == ["x"])
    }

    @Test(
        "An invitee's display name is encrypted with the invitee's key and merged into the content"
    )
    func mergedContent() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "invite", by: alice)
        let content = try parse(
            await world.latest.stateEvent(
                roomID: room,
                type: "m.room.member",
                stateKey: ByteString(bob),
                format: nil,
                by: user
            )
        )
        #expect(content["displayname"]?.string == bob.raw)
        #expect(content["membership"]?.string == "invite")
        #expect(content.isCanonical)
        world.destroyKey(of: bob)
        let whole = try parse(
            await world.latest.stateEvent(
                roomID: room,
                type: "m.room.member",
                stateKey: ByteString(bob),
                format: "event",
                by: user
            )
        )
        #expect(whole["content"]?["displayname"] == nil)
        #expect(whole.at("unsigned", "io.warbler.erased")?.bool == true)
    }

    @Test(
        "/context splits the limit before and after the event and returns tokens that continue from there"
    )
    func context() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let ids = (0..<20).map { world.send(room, alice, "\($0)") }
        let response = try parse(
            await world.latest.context(
                roomID: room,
                eventID: ids[10],
                limit: "5",
                filter: nil,
                by: user
            )
        )
        #expect(response["events_before"].bodies == ["9", "8"])
        #expect(response["event"]?["event_id"]?.string == ids[10].raw)
        #expect(response["events_after"].bodies == ["11", "12", "13"])
        #expect(response["state"]?.count == 5)
        let older = try await world.messages(user, room, from: response["start"]?.string, limit: 1)
        #expect(older["chunk"].bodies == ["7"])
        let newer = try await world.messages(
            user,
            room,
            from: response["end"]?.string,
            dir: "f",
            limit: 1
        )
        #expect(newer["chunk"].bodies == ["14"])
    }

    @Test("Members can be listed at present, by membership and as of a sync token")
    func members() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let before = try world.sync(user).nextBatch
        world.member(room, bob, "join")
        world.member(room, "@carol:t", "invite", by: alice)
        func names(
            at: String? = nil,
            _ membership: String? = nil,
            not: String? = nil
        ) async throws
            -> [String]
        {
            try parse(
                await world.latest.members(
                    roomID: room,
                    at: at,
                    membership: membership,
                    notMembership: not,
                    by: user
                )
            )["chunk"]!.elements.compactMap { $0["state_key"]?.string }
        }
        #expect(try await names() == [alice.raw, bob.raw, "@carol:t"])
        #expect(try await names("join") == [alice.raw, bob.raw])
        #expect(try await names(not: "join") == ["@carol:t"])
        #expect(try await names("join", not: "invite") == [alice.raw, bob.raw])
        #expect(try await names("join", not: "join") == [alice.raw, bob.raw, "@carol:t"])
        #expect(try await names("join", not: "ban") == [alice.raw, bob.raw, "@carol:t"])
        #expect(try await names(at: before) == [alice.raw])
        await #expect(throws: MatrixError.self) { try await names("present") }
        let joined = try parse(await world.latest.joinedMembers(roomID: room, by: user))
        #expect(joined.at("joined", bob, "display_name")?.string == bob.raw)
        #expect(joined["joined"]?.count == 2)
    }

    @Test("The public room directory supports listing, search and pagination")
    func publicRooms() async throws {
        let world = SyncWorld()
        world.user(alice)
        for number in 0..<5 {
            world.room("!p\(number):t", by: alice)
            world.setState("!p\(number):t", alice, "m.room.name", #"{"name":"Room \#(number)"}"#)
            world.publishRoom("!p\(number):t")
        }
        world.room(room, by: alice)
        world.member("!p3:t", bob, "join")
        let all = try parse(await world.latest.publicRooms(PublicRoomsRequest()))
        #expect(all["chunk"]?.count == 5)
        let first = all["chunk"]?.elements.first { _ in true }
        #expect(first?["name"]?.string == "Room 3")
        #expect(first?["num_joined_members"]?.integer == 2)
        #expect(first?["join_rule"]?.string == "public")
        let found = try parse(
            await world.latest.publicRooms(PublicRoomsRequest(searchTerm: "ROOM 4"))
        )
        #expect(found["chunk"]?.count == 1)
        var since: String?
        var names: Set<String> = []
        repeat {
            let page = try parse(
                await world.latest.publicRooms(PublicRoomsRequest(limit: 2, since: since))
            )
            names.formUnion(page["chunk"]!.elements.compactMap { $0["name"]?.string })
            since = page["next_batch"]?.string
        } while since != nil
        #expect(names.count == 5)
        let spaces = try parse(
            await world.latest.publicRooms(PublicRoomsRequest(roomTypes: ["m.space"]))
        )
        #expect(spaces["chunk"]?.count == 0)
    }

    @Test(
        "Invalid /messages parameters are rejected with 400",
        arguments: [
            MessagesRequest(roomID: room, dir: "x"), MessagesRequest(roomID: room, limit: "-1"),
            MessagesRequest(roomID: room, limit: "ten"), MessagesRequest(roomID: room, from: "?"),
            MessagesRequest(roomID: room, to: "s"), MessagesRequest(roomID: room, filter: "{"),
            MessagesRequest(roomID: room, filter: "[]"),
        ]
    )
    func invalidParameters(request: MessagesRequest) async {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let error = await #expect(throws: MatrixError.self) {
            try await world.latest.messages(request, by: user)
        }
        #expect(error?.status == 400)
    }

    @Test("A directory search always reflects the current name and topic of a room")
    func directoryChanges() async throws {
        let world = SyncWorld()
        world.user(alice)
        world.room(room, by: alice)
        world.publishRoom(room)
        func found(_ term: String) async throws -> Int {
            let request = PublicRoomsRequest(searchTerm: term)
            return try parse(await world.latest.publicRooms(request))["chunk"]?.count ?? 0
        }
        let first = world.setState(room, alice, "m.room.name", #"{"name":"Tea"}"#)
        #expect(try await (found("tea"), found("coffee")) == (1, 0))
        world.setState(room, alice, "m.room.name", #"{"name":"Coffee"}"#)
        #expect(try await (found("tea"), found("coffee")) == (0, 1))
        let second = world.setState(room, alice, "m.room.topic", #"{"topic":"cocoa"}"#)
        #expect(try await found("cocoa") == 1)
        world.redact(room, alice, second)
        #expect(try await found("cocoa") == 0)
        world.redact(room, alice, first)
        world.destroyKey(of: room)
        #expect(try await found("coffee") == 0)
    }

    @Test("A page of the directory reads no rows of unchanged rooms")
    func quietDirectory() async throws {
        let world = SyncWorld()
        for name: RoomID in ["!a:t", "!b:t"] {
            world.room(name, by: alice)
            world.publishRoom(name)
        }
        func listed() async throws -> [String] {
            let response = try parse(await world.latest.publicRooms(PublicRoomsRequest()))
            return response["chunk"]!.elements.map {
                "\($0["room_id"]!.string!) \($0["num_joined_members"]!.integer!)"
            }
        }
        #expect(try await listed() == ["!a:t 1", "!b:t 1"])
        // The row is corrupted so that reading it again would fail.
        let keys = StateKeys(.first(of: world.map.partition(of: "!a:t")))
        try world.store.corrupt(keys.roomByID("!a:t").bytes, in: .state)
        world.member("!b:t", bob, "join")
        #expect(try await listed() == ["!b:t 2", "!a:t 1"])
    }

    @Test(
        "State events include `redacted_because`, and the state of a sync gap includes `prev_content`"
    )
    func stateExtras() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.name", #"{"name":"one"}"#)
        let since = try world.sync(user).nextBatch
        world.setState(room, alice, "m.room.name", #"{"name":"two"}"#)
        let topic = world.setState(room, alice, "m.room.topic", #"{"topic":"x"}"#)
        world.redact(room, alice, topic)
        world.send(room, alice, "m")
        let filter = #"{"room":{"timeline":{"limit":1}}}"#
        func state(_ response: JSONView, _ type: ByteString) -> JSONView? {
            response.joined(room)?.at("state", "events")?.elements
                .first { $0["type"]?.string == type.raw }?["unsigned"]
        }
        let gap = try world.sync(user, since: since, filter: filter)
        #expect(state(gap, "m.room.name")?.at("prev_content", "name")?.string == "one")
        #expect(state(gap, "m.room.topic")?.at("redacted_because", "sender")?.string == alice.raw)
        let whole = try world.sync(user, filter: filter)
        #expect(state(whole, "m.room.topic")?.at("redacted_because", "sender")?.string == alice.raw)
        #expect(state(whole, "m.room.name") == nil)
        let events = try parse(await world.latest.state(roomID: room, by: user))
        let own = events.elements.first { $0["type"]?.string == "m.room.topic" }
        #expect(own?.at("unsigned", "redacted_because", "type")?.string == "m.room.redaction")
    }

    @Test("A user who left does not receive `redacted_because` for later redactions")
    func redactedLater() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.member(room, bob, "join")
        let (early, late) = (world.send(room, alice, "a"), world.send(room, alice, "b"))
        world.redact(room, alice, early)
        world.member(room, bob, "leave")
        world.redact(room, alice, late)
        func because(_ event: EventID) async throws -> JSONView? {
            try parse(await world.latest.event(roomID: room, eventID: event, by: user))
                .at("unsigned", "redacted_because")
        }
        #expect(try await because(early) != nil)
        #expect(try await because(late) == nil)
    }

    @Test("A sync token from before a join or after a leave divides the room's history")
    func tokenWithoutRoom() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        func token() throws -> String {
            defer { world.clock.withLock { $0 = $0.adding(milliseconds: 5_000) } }
            return try world.sync(user).nextBatch
        }
        func bodies(_ dir: String, from: String? = nil, to: String? = nil) async throws -> [String]
        {
            try await world.messages(user, room, from: from, to: to, dir: dir)["chunk"].bodies
        }
        world.send(room, alice, "old")
        let early = try token()
        world.send(room, alice, "new")
        world.member(room, bob, "join")
        #expect(try await bodies("f", from: early) == ["new"])
        #expect(try await bodies("b", from: early) == ["old"])
        #expect(try await bodies("f", to: early) == ["old"])
        #expect(try await bodies("b", to: early) == ["new"])
        world.member(room, bob, "leave")
        let late = try token()
        world.send(room, alice, "hidden")
        #expect(try await world.messages(user, room, from: late, dir: "f")["chunk"].ids == [])
        #expect(try await bodies("b", from: late) == ["new", "old"])
        // The position of a token does not reveal whether hidden events preceded it.
        let pages = [
            try await world.messages(user, room, from: late),
            try await world.messages(user, room, from: token()),
        ]
        #expect(pages[0]["start"]?.string == pages[1]["start"]?.string)
    }

    @Test("State keys are compared by bytes, not by Unicode equivalence")
    func equivalentKeys() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        let keys: [ByteString] = ["e\u{301}", "\u{e9}"]
        #expect(keys[0].raw == keys[1].raw)
        world.setState(room, alice, "x", #"{"n":0}"#, key: keys[0])
        world.send(room, alice, "in between")
        world.setState(room, alice, "x", #"{"n":1}"#, key: keys[1])
        func numbers(_ since: String?, _ filter: String) throws -> [Int64] {
            try #require(try world.sync(user, since: since, filter: filter).joined(room))
                .at("state", "events")?.elements.filter { $0["type"]?.string == "x" }
                .compactMap { $0.at("content", "n")?.integer }.sorted() ?? []
        }
        #expect(try numbers(since, #"{"room":{"timeline":{"limit":0}}}"#) == [0, 1])
        // One event is in the state before the timeline, and the filter excluded the other from the
        // timeline.
        let hiding = #"{"room":{"timeline":{"limit":1,"not_types":["x"]}}}"#
        world.send(room, alice, "last")
        #expect(try numbers(nil, hiding) == [0, 1])
    }
}
