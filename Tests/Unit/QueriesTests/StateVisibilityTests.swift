import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carol: UserID = "@carol:t"

/// Tests of the room state that a user can see, depending on current and past membership.
@Suite("State visibility by membership")
struct StateVisibilityTests {
    private func parse(_ bytes: [UInt8]) throws -> JSONView {
        try JSONDocument(parsing: bytes).root
    }

    /// Returns the token with a position in the room's partition that is beyond anything a node has
    /// applied.
    private func raised(_ token: String) throws -> String {
        let known = try #require(StreamToken(token))
        let partition = SyncWorld().map.partition(of: room)
        return StreamToken(
            timelineNumber: known.timelineNumber,
            account: known.account,
            positions: known.positions + [.init(partition, LogIndex(1 << 51))],
            typing: known.typing
        ).text
    }

    private static let filters = [
        "{}", #"{"room":{"state":{"lazy_load_members":true}}}"#,
        #"{"room":{"timeline":{"limit":0}}}"#, #"{"room":{"timeline":{"types":[]}}}"#,
    ]

    @Test(
        "A user who never joined receives no state when a knock or invitation ends, with any filter",
        arguments: filters
    )
    func neverJoined(filter: String) throws {
        for ends in ["leave", "ban"] {
            for begins in ["knock", "invite"] {
                let world = SyncWorld()
                world.room(room, by: alice)
                world.setState(room, alice, "m.room.topic", #"{"topic":"secret"}"#)
                let user = world.user(bob)
                let since = try world.sync(user).nextBatch
                world.member(room, bob, begins, by: begins == "knock" ? bob : alice)
                world.member(room, bob, ends, by: ends == "ban" ? alice : bob)
                for token in [since, try raised(since)] {
                    for full in [false, true] {
                        let response = try world.sync(
                            user,
                            since: token,
                            filter: filter,
                            full: full
                        )
                        let left = try #require(response.at("rooms", "leave", room))
                        #expect(left.at("state", "events").types == [])
                        #expect(left.at("timeline", "events").types == ["m.room.member"])
                    }
                }
            }
        }
    }

    @Test(
        "A kicked user receives only the state as of the kick, with any filter",
        arguments: filters
    )
    func kicked(filter: String) throws {
        for visibility in ["shared", "invited", "joined"] {
            let world = SyncWorld()
            world.room(room, by: alice, visibility: visibility)
            let user = world.user(bob)
            world.setState(room, alice, "m.room.name", #"{"name":"early"}"#)
            world.member(room, bob, "join")
            let since = try world.sync(user).nextBatch
            world.send(room, alice, "last words")
            world.member(room, bob, "leave", by: alice)
            world.setState(room, alice, "m.room.name", #"{"name":"late"}"#)
            world.setState(room, alice, "m.room.topic", #"{"topic":"late"}"#)
            world.member(room, carol, "join")
            // Bob may see this event, which follows several that he may not see.
            world.member(room, bob, "invite", by: alice)
            world.member(room, bob, "leave")
            for token in [since, try raised(since), nil] {
                for full in [false, true] {
                    let response = try world.sync(
                        user,
                        since: token,
                        filter: token == nil
                            ? #"{"room":{"include_leave":true}}"# : filter,
                        full: full
                    )
                    let left = try #require(response.at("rooms", "leave", room))
                    let events =
                        (left.at("state", "events")?.elements.map { $0 } ?? [])
                        + (left.at("timeline", "events")?.elements.map { $0 } ?? [])
                    #expect(!events.contains { $0["type"]?.string == "m.room.topic" })
                    #expect(!events.contains { $0["state_key"]?.string == carol.raw })
                    #expect(!events.contains { $0.at("content", "name")?.string == "late" })
                    guard full, filter == "{}" else { continue }
                    #expect(events.contains { $0.at("content", "name")?.string == "early" })
                }
            }
        }
    }

    @Test("/context returns the full state to members and only the visible state to other users")
    func context() async throws {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: "invited")
        world.setState(room, alice, "m.room.topic", #"{"topic":"secret"}"#)
        let user = world.user(bob)
        world.member(room, bob, "join")
        world.member(room, bob, "leave", by: alice)
        world.setState(room, alice, "m.room.topic", #"{"topic":"more secret"}"#)
        world.member(room, carol, "join")
        world.member(room, "@dora:t", "invite", by: alice)
        world.member(room, bob, "invite", by: alice)
        let event = world.send(room, carol, "to the invited")
        func state(_ user: Requester, filter: String? = nil) async throws -> [JSONView] {
            let bytes = try await world.latest.context(
                roomID: room,
                eventID: event,
                limit: nil,
                filter: filter,
                by: user
            )
            return try parse(bytes)["state"]?.elements.map { $0 } ?? []
        }
        func topic(_ state: [JSONView]) -> String? {
            state.first { $0["type"]?.string == "m.room.topic" }?.at("content", "topic")?.string
        }
        let lazy = #"{"lazy_load_members":true}"#
        #expect(try await topic(state(world.user(alice))) == "more secret")
        #expect(try await topic(state(user)) == "secret")
        #expect(try await !state(user).contains { $0["state_key"]?.string == carol.raw })
        #expect(
            try await !state(user, filter: lazy).contains { $0["state_key"]?.string == carol.raw }
        )
        let dora = world.user("@dora:t")
        #expect(try await state(dora).allSatisfy { $0["type"]?.string == "m.room.member" })
        #expect(try await !state(dora).contains { $0["state_key"]?.string == carol.raw })
        #expect(
            try await !state(dora, filter: lazy).contains { $0["state_key"]?.string == carol.raw }
        )
        #expect(try await topic(state(dora)) == nil)
        let page = try await world.messages(user, room, filter: lazy)
        #expect(page["chunk"].bodies == ["to the invited"])
        #expect(page["state"]?.elements.contains { $0["state_key"]?.string == carol.raw } == false)
    }

    @Test("A joining user receives the state that was set while the history was hidden")
    func joining() async throws {
        for filter in ["{}", #"{"room":{"state":{"lazy_load_members":true}}}"#] {
            for visibility in ["joined", "invited"] {
                let world = SyncWorld()
                world.room(room, by: alice, visibility: visibility)
                let user = world.user(bob)
                let early = try world.sync(user).nextBatch
                world.setState(room, alice, "m.room.name", #"{"name":"old"}"#)
                world.setState(room, alice, "m.room.name", #"{"name":"new"}"#)
                world.member(room, carol, "join")
                world.send(room, carol, "unheard")
                world.member(room, bob, "join")
                world.send(room, carol, "heard")
                for since in [nil, early] {
                    let response = try world.sync(user, since: since, filter: filter)
                    let section = try #require(response.joined(room))
                    #expect(section.at("timeline", "events").bodies == ["heard"])
                    #expect(section.at("timeline", "limited")?.bool == true)
                    let state = section.at("state", "events")?.elements.map { $0 } ?? []
                    let names = state.compactMap { $0.at("content", "name")?.string }
                    #expect(names == ["new"])
                    #expect(state.contains { $0["state_key"]?.string == carol.raw })
                    #expect(state.contains { $0["type"]?.string == "m.room.create" })
                    // Earlier visible events remain available through `/messages`.
                    let page = try await world.messages(
                        user,
                        room,
                        from: section.at("timeline", "prev_batch")?.string
                    )
                    #expect(page["chunk"].types.last == "m.room.create")
                    #expect(!page["chunk"].types.contains("m.room.name"))
                }
            }
        }
    }

    @Test("A timeline continues across hidden events if none of them changed the state")
    func rejoining() throws {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: "joined")
        let user = world.user(bob)
        world.member(room, bob, "join")
        world.send(room, alice, "before")
        world.member(room, bob, "leave")
        world.send(room, alice, "unheard")
        world.member(room, bob, "join")
        let section = try #require(try world.sync(user).joined(room))
        #expect(section.at("timeline", "events").bodies == ["before"])
        #expect(section.at("timeline", "limited")?.bool != true)
    }

    @Test("`prev_content` is omitted for a state event that the user could not see")
    func replacedUnseen() async throws {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: "joined")
        let user = world.user(bob)
        world.setState(room, alice, "m.room.name", #"{"name":"unseen"}"#)
        world.setState(room, alice, "m.room.name", #"{"name":"found"}"#)
        world.member(room, bob, "join")
        func name() async throws -> JSONView {
            try parse(
                await world.latest.stateEvent(
                    roomID: room,
                    type: "m.room.name",
                    stateKey: "",
                    format: "event",
                    by: user
                )
            )
        }
        #expect(try await name().at("content", "name")?.string == "found")
        #expect(try await name().at("unsigned", "prev_content") == nil)
        world.setState(room, alice, "m.room.name", #"{"name":"seen"}"#)
        #expect(try await name().at("unsigned", "prev_content", "name")?.string == "found")
    }

    @Test("A user who is banned after leaving receives only the membership event")
    func bannedLater() throws {
        for end in ["ban", "invite"] {
            let world = SyncWorld()
            world.room(room, by: alice)
            let user = world.user(bob)
            world.member(room, bob, "join")
            world.send(room, alice, "old words")
            world.member(room, bob, "leave")
            let since = try world.sync(user).nextBatch
            world.member(room, bob, end, by: alice)
            if end == "invite" { world.member(room, bob, "leave") }
            let response = try world.sync(user, since: since)
            let left = try #require(response.at("rooms", "leave", room))
            #expect(left.at("timeline", "events").types == ["m.room.member"])
            #expect(left.at("state", "events").ids == [])
        }
    }

    @Test("A left and forgotten room is not reported as joined while account updates are deferred")
    func forgottenMeanwhile() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let user = world.user(bob)
        world.room(world.neighbour(of: room), by: bob)
        let other = world.neighbour(of: room, apart: true)
        world.room(other, by: alice)
        world.member(room, bob, "join")
        world.member(room, bob, "leave")
        let since = try world.sync(user).nextBatch
        world.setAccountData(bob, "m.tag", #"{"tags":{}}"#, in: room)
        // The account records a join before this node has applied it in the room, so later account
        // updates are deferred too.
        world.recordMembership(other, bob, "join", at: world.nextPosition(of: other), event: "$j")
        world.forget(room, bob)
        world.send(room, alice, "behind his back")
        #expect(try world.sync(user, since: since).joined(room) == nil)
    }

    @Test("Events sent while a user was absent stay hidden before the account records the absence")
    func accountBehind() throws {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: "joined")
        let user = world.user(bob)
        world.member(room, bob, "join")
        world.member(room, bob, "leave", isLate: true)
        world.send(room, alice, "elsewhere")
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "unheard")
        world.member(room, bob, "join", isLate: true)
        world.send(room, alice, "heard")
        let response = try world.sync(user, since: since)
        #expect(response.joined(room)?.at("timeline", "events").bodies == ["heard"])
    }
}
