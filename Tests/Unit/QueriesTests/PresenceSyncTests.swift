import ChangeFeeds
import MatrixModel
import Primitives
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carl: UserID = "@carl:t"
private let room: RoomID = "!r:t"

/// Tests of presence events in `/sync` responses and of presence queries.
@Suite("Presence in syncs")
struct PresenceSyncTests {
    /// Creates a world in which Alice and Bob share a room and Carl shares none.
    private func world() -> SyncWorld {
        let world = SyncWorld(hasPresence: true)
        for user in [alice, bob, carl] { world.user(user) }
        world.room(room, by: alice)
        world.member(room, bob, "join")
        world.room("!own:t", by: carl)
        pass(world, seconds: 1)
        return world
    }

    private func pass(_ world: SyncWorld, seconds: UInt64) {
        for _ in 0..<seconds {
            world.clock.withLock { $0 = $0.adding(milliseconds: 1_000) }
            world.service.tickPresence()
        }
    }

    private func setPresence(
        _ world: SyncWorld,
        _ user: UserID,
        _ presence: Presence,
        _ status: String = ""
    ) {
        world.service.presence?.set(presence, status: status, of: user, "D")
        pass(world, seconds: 6)
    }

    private func presences(_ response: JSONView) -> [String: String] {
        var presences: [String: String] = [:]
        guard let events = response.at("presence", "events") else { return presences }
        for event in events.elements {
            presences[event["sender"]!.string!] = event["content"]!["presence"]!.string!
        }
        return presences
    }

    @Test(
        "Users who share a room receive current presence in the initial sync and changes afterwards"
    )
    func initialAndIncremental() throws {
        let world = world()
        setPresence(world, bob, .online, "in the garden")
        let first = try world.sync(world.user(alice))
        #expect(presences(first) == [bob.raw: "online"])
        let event = try #require(first.at("presence", "events")?.elements.first { _ in true })
        #expect(event["type"]?.string == "m.presence")
        #expect(event["content"]?["status_msg"]?.string == "in the garden")
        #expect(event["content"]?["currently_active"]?.bool == true)
        #expect(event["content"]?["last_active_ago"]?.integer == 6_000)
        #expect(try presences(world.sync(world.user(carl))).isEmpty)

        let quiet = try world.sync(world.user(alice), since: first.nextBatch)
        #expect(quiet["presence"] == nil)
        #expect(quiet.nextBatch == first.nextBatch)
        setPresence(world, bob, .offline)
        #expect(
            try presences(world.sync(world.user(alice), since: quiet.nextBatch)) == [
                bob.raw: "offline"
            ]
        )
        #expect(
            try presences(world.sync(world.user(alice))).isEmpty,
            "who is new needs no word of it"
        )
    }

    @Test("A user receives the members' presence on joining a room and no updates after leaving")
    func moving() throws {
        let world = world()
        setPresence(world, bob, .online)
        let first = try world.sync(world.user(carl))
        world.member(room, carl, "join")
        let joined = try world.sync(world.user(carl), since: first.nextBatch)
        #expect(presences(joined) == [bob.raw: "online"])
        world.member(room, carl, "leave")
        setPresence(world, bob, .unavailable)
        #expect(try presences(world.sync(world.user(carl), since: joined.nextBatch)).isEmpty)
    }

    @Test(
        "A sync filter selects presence events by type and sender",
        arguments: [
            (#"{"presence":{"types":[]}}"#, false), (#"{"presence":{"not_types":["*"]}}"#, false),
            (#"{"presence":{"not_senders":["@bob:t"]}}"#, false),
            (#"{"presence":{"limit":0}}"#, false), (#"{"presence":{"limit":9}}"#, true),
            (#"{"presence":{"senders":["@bob:t"]}}"#, true), (#"{"room":{"rooms":[]}}"#, true),
        ]
    )
    func filters(filter: String, isIncluded: Bool) throws {
        let world = world()
        let since = try world.sync(world.user(alice), filter: filter).nextBatch
        setPresence(world, bob, .online)
        let response = try world.sync(world.user(alice), since: since, filter: filter)
        #expect(presences(response) == (isIncluded ? [bob.raw: "online"] : [:]))
    }

    @Test("A response with a message carries 20 presence events, and a later one carries the rest")
    func withMessage() throws {
        let world = world()
        let crowd: [UserID] = (0..<50).map { "@p\($0):t" }
        for user in crowd { world.member(room, user, "join") }
        let since = try world.sync(world.user(alice)).nextBatch
        for user in crowd { world.service.presence?.set(.online, status: "", of: user, "D") }
        pass(world, seconds: 1)
        let message = world.send(room, bob, "hello")
        let first = try world.sync(world.user(alice), since: since)
        #expect(first.at("rooms", "join", room, "timeline", "events").ids == [message])
        #expect(presences(first).count == 20)
        let rest = presences(try world.sync(world.user(alice), since: first.nextBatch))
        #expect(Set(rest.keys) == Set(crowd.map(\.raw)).subtracting(presences(first).keys))
    }

    @Test("The presence of ignored users is omitted from a sync")
    func ignored() throws {
        let world = world()
        world.setAccountData(alice, "m.ignored_user_list", #"{"ignored_users":{"@bob:t":{}}}"#)
        setPresence(world, bob, .online)
        #expect(try presences(world.sync(world.user(alice))).isEmpty)
    }

    @Test("A presence query needs a shared room and does not reveal whether a user exists")
    func query() async throws {
        let world = world()
        setPresence(world, bob, .unavailable)
        let view = try await world.latest
        let seen = try JSONDocument(parsing: view.presence(of: bob, by: world.user(alice))).root
        #expect(seen["presence"]?.string == "unavailable")
        let own = try JSONDocument(parsing: view.presence(of: carl, by: world.user(carl))).root
        #expect(own["presence"]?.string == "offline")
        for target in [bob, "@nobody:t"] {
            let error = #expect(throws: MatrixError.self) {
                try view.presence(of: target, by: world.user(carl))
            }
            #expect(error?.status == 403)
        }
    }
}
