import ChangeFeeds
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

/// Tests of the `/sync` response: timelines, state, gaps, membership changes, filters and account
/// data.
@Suite("Sync responses")
struct SyncTests {
    @Test("An initial sync contains the room's state, its newest events and the push rules")
    func first() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        for number in 0..<30 { world.send(room, alice, "m\(number)") }
        let response = try world.sync(user, filter: #"{"room":{"timeline":{"limit":4}}}"#)
        let section = try #require(response.joined(room))
        #expect(section.at("timeline", "events").bodies == ["m26", "m27", "m28", "m29"])
        #expect(section.at("timeline", "limited")?.bool == true)
        #expect(
            section.at("state", "events").types.sorted() == [
                "m.room.create", "m.room.history_visibility", "m.room.join_rules", "m.room.member",
                "m.room.power_levels",
            ]
        )
        #expect(response.at("account_data", "events").types == ["m.push_rules"])
        #expect(section.at("summary", "m.joined_member_count")?.integer == 1)
        #expect(section.at("unread_notifications", "notification_count")?.integer == 0)
    }

    @Test("The `state` section holds the state from before the timeline's events")
    func stateBeforeTimeline() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.name", #"{"name":"one"}"#)
        world.send(room, alice, "m")
        world.setState(room, alice, "m.room.name", #"{"name":"two"}"#)
        world.setState(room, alice, "m.room.topic", #"{"topic":"new"}"#)
        let response = try world.sync(user, filter: #"{"room":{"timeline":{"limit":2}}}"#)
        let section = try #require(response.joined(room))
        #expect(section.at("timeline", "events").types == ["m.room.name", "m.room.topic"])
        let state = try #require(section.at("state", "events"))
        #expect(!state.types.contains("m.room.topic"))
        let name = state.elements.first { $0["type"]?.string == "m.room.name" }
        #expect(name?.at("content", "name")?.string == "one")
        let newest = section.at("timeline", "events")?.elements.first { _ in true }
        #expect(newest?.at("unsigned", "prev_content", "name")?.string == "one")
    }

    @Test("Consecutive sync batches contain every event once, despite unrelated changes")
    func union() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.room("!other:t", by: alice)
        world.member(room, bob, "join")
        var since = try world.sync(user).nextBatch
        var seen: [EventID] = []
        var sent: [EventID] = []
        for step in 0..<60 {
            for number in 0..<(step % 4) {
                sent.append(world.send(room, step % 2 == 0 ? alice : bob, "\(step).\(number)"))
            }
            if step % 5 == 0 { world.send("!other:t", alice, "x") }
            if step % 7 == 0 { world.setAccountData(alice, "m.x", #"{"n":\#(step)}"#) }
            if step % 3 == 0 { continue }
            let response = try world.sync(user, since: since)
            #expect(response.joined(room)?.at("timeline", "limited")?.bool != true)
            seen += response.joined(room)?.at("timeline", "events").ids ?? []
            since = response.nextBatch
        }
        seen += try world.sync(user, since: since).joined(room)?.at("timeline", "events").ids ?? []
        #expect(seen == sent)
    }

    @Test(
        "A limited timeline continues in /messages without gaps or duplicates",
        arguments: [1, 3, 7]
    )
    func limited(limit: Int) async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        var sent: [EventID] = []
        for number in 0..<40 { sent.append(world.send(room, alice, "\(number)")) }
        let response = try world.sync(
            user,
            since: since,
            filter: #"{"room":{"timeline":{"limit":\#(limit)}}}"#
        )
        let timeline = try #require(response.joined(room)?["timeline"])
        #expect(timeline["limited"]?.bool == true)
        var all = Array(timeline["events"].ids.reversed())
        var from = timeline["prev_batch"]?.string
        while let token = from {
            let page = try await world.messages(user, room, from: token, to: since, limit: 6)
            all += page["chunk"].ids
            from = page["end"]?.string
        }
        #expect(all.reversed() == sent)
    }

    @Test("A limited sync includes the state that changed in the gap")
    func gapState() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        world.setState(room, alice, "m.room.name", #"{"name":"a"}"#)
        world.setState(room, alice, "m.room.name", #"{"name":"b"}"#)
        world.member(room, bob, "join")
        for number in 0..<5 { world.send(room, alice, "\(number)") }
        let response = try world.sync(
            user,
            since: since,
            filter: #"{"room":{"timeline":{"limit":2}}}"#
        )
        let state = try #require(response.joined(room)?.at("state", "events"))
        #expect(state.types == ["m.room.name", "m.room.member"])
        let name = state.elements.first { _ in true }
        #expect(name?.at("content", "name")?.string == "b")
        #expect(response.joined(room)?.at("summary", "m.joined_member_count")?.integer == 2)
    }

    @Test("With lazy loading, a limited sync includes the membership changes in the gap")
    func lazyGap() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join")
        let filter = #"{"room":{"timeline":{"limit":2},"state":{"lazy_load_members":true}}}"#
        let since = try world.sync(user, filter: filter).nextBatch
        world.member(room, bob, "leave", by: alice)
        world.member(room, "@carol:t", "join")
        for number in 0..<5 { world.send(room, alice, "\(number)") }
        let response = try world.sync(user, since: since, filter: filter)
        let state = response.joined(room)?.at("state", "events")?.elements.map { $0 } ?? []
        func membership(_ user: UserID) -> String? {
            state.first { $0["state_key"]?.string == user.raw }?.at("content", "membership")?.string
        }
        #expect(membership(bob) == "leave")
        #expect(membership("@carol:t") == "join")
    }

    @Test("A state event that the timeline filter excludes is returned in `state`")
    func filteredState() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let filter = #"{"room":{"timeline":{"types":["m.room.message"]}}}"#
        let since = try world.sync(user, filter: filter).nextBatch
        world.send(room, alice, "a")
        world.setState(room, alice, "m.room.name", #"{"name":"n"}"#)
        let section = try world.sync(user, since: since, filter: filter).joined(room)
        #expect(section?.at("timeline", "events").bodies == ["a"])
        #expect(section?.at("state", "events").types == ["m.room.name"])
    }

    @Test("A sync without changes returns no rooms and a valid token")
    func quiet() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let first = try world.sync(user).nextBatch
        let second = try world.sync(user, since: first)
        #expect(second["rooms"] == nil && second["account_data"] == nil)
        world.send(room, alice, "x")
        for token in [first, second.nextBatch] {
            let response = try world.sync(user, since: token)
            #expect(response.joined(room)?.at("timeline", "events").bodies == ["x"])
        }
    }

    @Test("A full-state sync with a token returns all rooms and the events since the token")
    func fullState() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.room("!quiet:t", by: alice)
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "x")
        let response = try world.sync(user, since: since, full: true)
        #expect(response.joined(room)?.at("timeline", "events").bodies == ["x"])
        #expect(response.joined(room)?.at("state", "events").types.count == 5)
        #expect(response.joined("!quiet:t")?.at("timeline", "events").ids == [])
        #expect(response.joined("!quiet:t")?.at("state", "events").types.count == 5)
    }

    @Test(
        "A room joined after the token is sent in full, even if the token has a position in its partition"
    )
    func joinedLater() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        // A room in the same partition, so that the token has a position there.
        world.room(world.neighbour(of: room), by: bob)
        world.send(room, alice, "before")
        let position = world.member(room, bob, "join", isLate: true)
        let early = try world.sync(user)
        #expect(early.joined(room) == nil)
        world.recordMembership(room, bob, "join", at: position, event: "$j")
        let response = try world.sync(user, since: early.nextBatch)
        let section = try #require(response.joined(room))
        #expect(section.at("timeline", "events").bodies == ["before"])
        #expect(section.at("timeline", "events").types.contains("m.room.create"))
        let later = try world.sync(user, since: response.nextBatch)
        #expect(later.joined(room) == nil)
    }

    @Test("A join that the account records before the room is applied is deferred, not lost")
    func accountAhead() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.room("!home:t", by: bob)
        let since = try world.sync(user).nextBatch
        world.recordMembership(room, bob, "join", at: world.nextPosition(of: room), event: "$j")
        let early = try world.sync(user, since: since)
        #expect(early.joined(room) == nil)
        world.member(room, bob, "join", isLate: true)
        let response = try world.sync(user, since: early.nextBatch)
        #expect(response.joined(room) != nil)
    }

    @Test("A user who leaves receives the room once more, up to the leave event")
    func leave() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.member(room, bob, "join")
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "last words")
        world.member(room, bob, "leave", by: alice)
        world.send(room, alice, "behind his back")
        let response = try world.sync(user, since: since)
        #expect(response.joined(room) == nil)
        let left = try #require(response.at("rooms", "leave", room))
        #expect(left.at("timeline", "events").bodies == ["last words"])
        #expect(left.at("timeline", "events").types == ["m.room.message", "m.room.member"])
        let next = try world.sync(user, since: response.nextBatch)
        #expect(next["rooms"] == nil)
        // A new session shows a kick even without `include_leave`.
        #expect(try world.sync(user).at("rooms", "leave", room) != nil)
        let all = try world.sync(user, filter: #"{"room":{"include_leave":true}}"#)
        let archived = try #require(all.at("rooms", "leave", room))
        #expect(!archived.at("timeline", "events").bodies.contains("behind his back"))
        world.forget(room, bob)
        let forgotten = try world.sync(user, filter: #"{"room":{"include_leave":true}}"#)
        #expect(forgotten.at("rooms", "leave", room) == nil)
        let reset = try world.sync(user, since: "sYwAAAAAAAETXm_I")
        #expect(reset.at("rooms", "leave", room, "timeline", "events").types == ["m.room.member"])
    }

    @Test("An invitation includes stripped state and the inviter, and rejecting it reports a leave")
    func invite() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.name", #"{"name":"den"}"#)
        let user = world.user(bob)
        let since = try world.sync(user).nextBatch
        world.member(room, bob, "invite", by: alice)
        let response = try world.sync(user, since: since)
        let events = try #require(response.at("rooms", "invite", room, "invite_state", "events"))
        #expect(
            events.types == [
                "m.room.create", "m.room.join_rules", "m.room.name", "m.room.member",
                "m.room.member",
            ]
        )
        let members = events.elements.filter { $0["type"]?.string == "m.room.member" }
        #expect(members.compactMap { $0["state_key"]?.string } == [alice.raw, bob.raw])
        #expect(
            members.compactMap { $0.at("content", "displayname")?.string } == [alice.raw, bob.raw]
        )
        #expect(events.elements.allSatisfy { $0["event_id"] == nil })
        let name = events.elements.first { $0["type"]?.string == "m.room.name" }
        #expect(name?.at("content", "name")?.string == "den")
        #expect(try world.sync(user).at("rooms", "invite", room) != nil)
        world.member(room, bob, "leave")
        let gone = try world.sync(user, since: response.nextBatch)
        let left = try #require(gone.at("rooms", "leave", room))
        #expect(left.at("timeline", "events").types == ["m.room.member"])
        #expect(left.at("state", "events").ids == [])
    }

    @Test("Lazy loading includes the member events of timeline senders and of the reader")
    func lazy() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        for number in 0..<20 { world.member(room, "@u\(number):t", "join") }
        world.send(room, "@u3:t", "hi")
        let filter = #"{"room":{"timeline":{"limit":1},"state":{"lazy_load_members":true}}}"#
        let response = try world.sync(user, filter: filter)
        let section = try #require(response.joined(room))
        let members = section.at("state", "events")!.elements
            .filter { $0["type"]?.string == "m.room.member" }
            .compactMap { $0["state_key"]?.string }
        #expect(members.sorted() == [alice.raw] + (0..<5).map { "@u\($0):t" })
        #expect(section.at("summary", "m.heroes")?.elements.compactMap(\.string).count == 5)
        #expect(section.at("summary", "m.joined_member_count")?.integer == 21)
        world.send(room, "@u9:t", "hello")
        let next = try world.sync(user, since: response.nextBatch, filter: filter)
        #expect(
            next.joined(room)?.at("state", "events")?.elements.compactMap {
                $0["state_key"]?.string
            } == ["@u9:t"]
        )
    }

    @Test("Heroes are returned only for rooms without a name")
    func heroes() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join")
        let heroes = try world.sync(user).joined(room)?.at("summary", "m.heroes")
        #expect(heroes?.elements.compactMap(\.string) == [bob.raw])
        world.setState(room, alice, "m.room.name", #"{"name":"n"}"#)
        #expect(try world.sync(user).joined(room)?.at("summary", "m.heroes") == nil)
    }

    @Test("Global and room account data are each returned once, in their own section")
    func accountData() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.setAccountData(alice, "m.direct", #"{"a":1}"#)
        world.setAccountData(alice, "m.tag", #"{"tags":{}}"#, in: room)
        let response = try world.sync(user)
        #expect(
            response.at("account_data", "events").types.sorted() == ["m.direct", "m.push_rules"]
        )
        #expect(response.joined(room)?.at("account_data", "events").types == ["m.tag"])
        world.setAccountData(alice, "m.fully_read", #"{"event_id":"$x"}"#, in: room)
        let next = try world.sync(user, since: response.nextBatch)
        #expect(next["account_data"] == nil)
        #expect(next.joined(room)?.at("account_data", "events").types == ["m.fully_read"])
        #expect(next.joined(room)?.at("timeline", "events").ids == [])
        #expect(try world.sync(user, since: next.nextBatch)["rooms"] == nil)
    }

    @Test("An incremental sync reads only the changed rows of an account")
    func accountParts() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.setAccountData(alice, "m.old", "{}")
        let since = try world.sync(user).nextBatch
        // The unchanged rows are corrupted so that reading them again would fail.
        let keys = StateKeys(.first(of: world.map.partition(of: alice)))
        let unchanged = keys.memberships(alice)
        try world.store.corrupt(from: unchanged.bytes, to: unchanged.end, in: .state)
        try world.store.corrupt(keys.accountData(alice, nil, "m.old").bytes, in: .state)
        world.setAccountData(alice, "m.new", "{}")
        let response = try world.sync(user, since: since)
        #expect(response.at("account_data", "events").types == ["m.new"])
    }

    @Test("The `federation` event format includes the envelope fields but not the salt")
    func federationFormat() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.send(room, alice, "x")
        let envelope = ["auth_events", "depth", "hashes", "prev_events", "room_id", "signatures"]
        let format = #"{"room":{"timeline":{"limit":1}},"event_format""#
        for (eventFormat, expected) in [("client", []), ("federation", envelope)] {
            let response = try world.sync(user, filter: format + #":"\#(eventFormat)"}"#)
            let section = try #require(response.joined(room))
            for part in ["timeline", "state"] {
                let event = section.at(part, "events")?.elements.first { _ in true }
                let keys = Set(event?.members.map(\.key) ?? [])
                #expect(keys.isSuperset(of: ["content", "event_id", "sender", "type"]))
                #expect(keys.intersection(envelope).sorted() == expected)
                #expect(!keys.contains("io.warbler.salt"))
                guard eventFormat == "federation" else { continue }
                let signatures = event?.at("signatures", "t")?.members.map(\.value.string)
                #expect(signatures?.map { $0?.utf8.count } == [86])
                #expect(event?.at("hashes", "sha256")?.string?.utf8.count == 43)
                #expect(event?["prev_events"]?.count == 1)
            }
        }
    }

    @Test("Only the sending device receives the transaction ID of an event")
    func transactions() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        world.append(
            world.draft(
                room,
                alice,
                "m.room.message",
                #"{"body":"x"}"#,
                device: user.deviceID,
                transaction: "t1"
            ),
            to: room
        )
        func transaction(_ requester: Requester) throws -> String? {
            try world.sync(requester, since: since).joined(room)?
                .at("timeline", "events")?.elements.first { _ in true }?
                .at("unsigned", "transaction_id")?.string
        }
        #expect(try transaction(user) == "t1")
        #expect(try transaction(Requester(userID: alice, deviceID: "OTHER")) == nil)
    }

    @Test(
        "A stored filter is found by its ID, and unknown filters and malformed tokens are rejected"
    )
    func storedFilter() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.send(room, alice, "x")
        world.storeFilter(alice, "1", #"{"room":{"timeline":{"limit":1}}}"#)
        let response = try world.sync(user, filter: "1")
        #expect(response.joined(room)?.at("timeline", "events").ids.count == 1)
        #expect(throws: MatrixError.self) { try world.sync(user, filter: "2") }
        #expect(throws: MatrixError.self) { try world.sync(user, filter: "{") }
        #expect(throws: MatrixError.self) { try world.sync(user, since: "nonsense") }
    }

    @Test("A cached filter is discarded when the key that encrypted it is destroyed")
    func erasedFilter() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.storeFilter(alice, "f1", #"{"room":{"rooms":["!secret:t"]}}"#)
        _ = try world.sync(user, filter: "f1")
        world.destroyKey(of: alice)
        #expect(throws: MatrixError.self) { try world.sync(user, filter: "f1") }
    }

    @Test("A restarted node returns the same updates for an earlier token")
    func restart() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.room("!quiet:t", by: alice)
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "x")
        let (service, _) = world.restarted()
        let bytes = try service.sync(SyncRequest(requester: user, since: since))
        let response = try JSONDocument(parsing: bytes).root
        #expect(response.joined(room)?.at("timeline", "events").bodies == ["x"])
        #expect(response.joined("!quiet:t") == nil)
    }

    @Test(
        "A room whose key has not arrived is deferred without loss while other rooms are returned"
    )
    func absentKey() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let other = world.neighbour(of: room, apart: true)
        world.room(other, by: alice)
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "hidden")
        world.send(other, alice, "plain")
        world.service.clearDecryptedCaches()
        let show = world.hideKey(of: room)
        let response = try world.sync(user, since: since)
        #expect(response.joined(room) == nil)
        #expect(response.joined(other)?.at("timeline", "events").bodies == ["plain"])
        show()
        let next = try world.sync(user, since: response.nextBatch)
        #expect(next.joined(room)?.at("timeline", "events").bodies == ["hidden"])
        #expect(next.joined(other) == nil)
    }

    @Test("An ignored user's non-state events are omitted from syncs, pages and unread counts")
    func ignored() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join")
        world.setAccountData(
            alice,
            "m.ignored_user_list",
            #"{"ignored_users":{"@bob:t":{}}}"#
        )
        world.member(room, "@carol:t", "join")
        let since = try world.sync(user).nextBatch
        world.send(room, bob, "noise")
        let voice = world.send(room, "@carol:t", "voice")
        world.setState(room, bob, "m.room.name", #"{"name":"n"}"#)
        func unread(_ response: JSONView) -> Int64? {
            response.joined(room)?.at("unread_notifications", "notification_count")?.integer
        }
        let response = try world.sync(user, since: since)
        let types = ["m.room.message", "m.room.name"]
        #expect(response.joined(room)?.at("timeline", "events").types == types)
        #expect(unread(response) == 1)
        #expect(try await world.messages(user, room, limit: 2)["chunk"].types == types.reversed())
        let context = try await JSONDocument(
            parsing: world.latest.context(
                roomID: room,
                eventID: voice,
                limit: "2",
                filter: nil,
                by: user
            )
        ).root
        #expect(context["events_before"].types == ["m.room.member"])
        // The events of a user who is no longer ignored count again.
        world.setAccountData(alice, "m.ignored_user_list", #"{"ignored_users":{}}"#)
        #expect(unread(try world.sync(user, since: since)) == 2)
    }

    @Test("A kicked user receives no later events, even before the account records the kick")
    func kicked() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.member(room, bob, "join")
        world.storeFilter(bob, "1", #"{"room":{"timeline":{"limit":1}}}"#)
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "last words")
        let position = world.member(room, bob, "leave", by: alice, isLate: true)
        let behind = world.send(room, alice, "behind his back")
        world.setState(room, alice, "m.room.topic", #"{"topic":"gossip"}"#)
        world.receipt(room, alice, behind)
        let early = try world.sync(user, since: since)
        let timeline = early.joined(room)?.at("timeline", "events")
        #expect(timeline.types == ["m.room.message", "m.room.member"])
        #expect(early.joined(room)?.at("ephemeral", "events")?.count == 0)
        world.send(room, alice, "and again")
        world.setState(room, alice, "m.room.topic", #"{"topic":"more"}"#)
        for full in [false, true] {
            let next = try world.sync(user, since: early.nextBatch, filter: "1", full: full)
            #expect(next.joined(room) == nil)
        }
        let first = try world.sync(user)
        #expect(!first.joined(room)!.at("timeline", "events").bodies.contains("and again"))
        #expect(!first.joined(room)!.at("state", "events").types.contains("m.room.topic"))
        world.recordMembership(room, bob, "leave", at: position, event: "$l")
        let response = try world.sync(user, since: early.nextBatch)
        #expect(response.at("rooms", "leave", room)?.at("timeline", "events").bodies == [])
    }

    @Test("Lazy loading includes the member events of a room's heroes")
    func lazyHeroes() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        for number in 0..<8 { world.member(room, "@u\(number):t", "join") }
        world.send(room, "@u7:t", "hi")
        let filter = #"{"room":{"timeline":{"limit":1},"state":{"lazy_load_members":true}}}"#
        let section = try #require(try world.sync(user, filter: filter).joined(room))
        let heroes = section.at("summary", "m.heroes")!.elements.compactMap(\.string)
        #expect(heroes == (0..<5).map { "@u\($0):t" })
        let members = section.at("state", "events")!.elements
            .filter { $0["type"]?.string == "m.room.member" }
            .compactMap { $0["state_key"]?.string }
        #expect(Set(members) == Set(heroes + [alice.raw, "@u7:t"]))
        #expect(members.count == 7)
    }

    @Test("A timeline limit of 0 still reports the gap, its state and a pagination token")
    func noTimeline() async throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        world.setState(room, alice, "m.room.name", #"{"name":"n"}"#)
        world.send(room, alice, "a")
        world.send(room, alice, "b")
        let response = try world.sync(
            user,
            since: since,
            filter: #"{"room":{"timeline":{"limit":0}}}"#
        )
        let section = try #require(response.joined(room))
        #expect(section.at("timeline", "events").ids == [])
        #expect(section.at("timeline", "limited")?.bool == true)
        #expect(section.at("state", "events").types == ["m.room.name"])
        let page = try await world.messages(
            user,
            room,
            from: section.at("timeline", "prev_batch")?.string,
            to: since
        )
        #expect(page["chunk"].bodies == ["b", "a"])
    }

    @Test("A user who leaves a room stops typing in it")
    func leavingStopsTyping() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        world.member(room, bob, "join")
        let now = world.clock.withLock { $0 }
        world.feed.setTyping(
            roomID: room,
            userID: bob,
            until: now.adding(milliseconds: 30_000),
            now: now
        )
        func typing(_ response: JSONView) -> [String]? {
            response.joined(room)?.at("ephemeral", "events")?.elements
                .first { $0["type"]?.string == "m.typing" }?
                .at("content", "user_ids")?.elements.compactMap(\.string)
        }
        let response = try world.sync(user)
        #expect(typing(response) == [bob.raw])
        world.member(room, bob, "leave")
        #expect(typing(try world.sync(user, since: response.nextBatch)) == [])
    }
}
