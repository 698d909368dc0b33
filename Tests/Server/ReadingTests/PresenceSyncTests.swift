import ChangeFeeds
import MatrixModel
import Primitives
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carl: UserID = "@carl:t"
private let room: RoomID = "!r:t"

@Suite("Presence in syncs")
struct PresenceSyncTests {
    /// Alice and bob share a room, carl is by himself.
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
            world.service.turnPresence()
        }
    }

    private func say(
        _ world: SyncWorld,
        _ user: UserID,
        _ presence: Presence,
        _ status: String = ""
    ) {
        world.service.presence?.set(presence, status: status, of: user, "D")
        pass(world, seconds: 6)
    }

    private func told(_ answer: JSONView) -> [String: String] {
        var told: [String: String] = [:]
        guard let events = answer.at("presence", "events") else { return told }
        for event in events.elements {
            told[event["sender"]!.string!] = event["content"]!["presence"]!.string!
        }
        return told
    }

    @Test("First those who are there are told, then what changed, to who shares a room")
    func story() throws {
        let world = world()
        say(world, bob, .online, "in the garden")
        let first = try world.sync(world.user(alice))
        #expect(told(first) == [bob.raw: "online"])
        let event = try #require(first.at("presence", "events")?.elements.first { _ in true })
        #expect(event["type"]?.string == "m.presence")
        #expect(event["content"]?["status_msg"]?.string == "in the garden")
        #expect(event["content"]?["currently_active"]?.bool == true)
        #expect(event["content"]?["last_active_ago"]?.integer == 6_000)
        #expect(try told(world.sync(world.user(carl))).isEmpty)

        let quiet = try world.sync(world.user(alice), since: first.nextBatch)
        #expect(quiet["presence"] == nil)
        #expect(quiet.nextBatch == first.nextBatch)
        say(world, bob, .offline)
        #expect(
            try told(world.sync(world.user(alice), since: quiet.nextBatch)) == [bob.raw: "offline"]
        )
        #expect(try told(world.sync(world.user(alice))).isEmpty, "who is new needs no word of it")
    }

    @Test("Who comes into a room is told who is there, and who left one is not told any more")
    func moving() throws {
        let world = world()
        say(world, bob, .online)
        let first = try world.sync(world.user(carl))
        world.member(room, carl, "join")
        let joined = try world.sync(world.user(carl), since: first.nextBatch)
        #expect(told(joined) == [bob.raw: "online"])
        world.member(room, carl, "leave")
        say(world, bob, .unavailable)
        #expect(try told(world.sync(world.user(carl), since: joined.nextBatch)).isEmpty)
    }

    @Test(
        "A filter says whose presence is wanted",
        arguments: [
            (#"{"presence":{"types":[]}}"#, false), (#"{"presence":{"not_types":["*"]}}"#, false),
            (#"{"presence":{"not_senders":["@bob:t"]}}"#, false),
            (#"{"presence":{"senders":["@bob:t"]}}"#, true), (#"{"room":{"rooms":[]}}"#, true),
        ]
    )
    func filters(filter: String, isTold: Bool) throws {
        let world = world()
        let since = try world.sync(world.user(alice), filter: filter).nextBatch
        say(world, bob, .online)
        let answer = try world.sync(world.user(alice), since: since, filter: filter)
        #expect(told(answer) == (isTold ? [bob.raw: "online"] : [:]))
    }

    @Test("Nobody is told of those whom they ignore")
    func ignored() throws {
        let world = world()
        world.setAccountData(alice, "m.ignored_user_list", #"{"ignored_users":{"@bob:t":{}}}"#)
        say(world, bob, .online)
        #expect(try told(world.sync(world.user(alice))).isEmpty)
    }

    @Test("Only who shares a room with somebody may ask, and does not learn whom there is")
    func asking() async throws {
        let world = world()
        say(world, bob, .unavailable)
        let view = try await world.latest
        let seen = try JSONDocument(parsing: view.presence(of: bob, by: world.user(alice))).root
        #expect(seen["presence"]?.string == "unavailable")
        let own = try JSONDocument(parsing: view.presence(of: carl, by: world.user(carl))).root
        #expect(own["presence"]?.string == "offline")
        for stranger in [bob, "@nobody:t"] {
            let refusal = #expect(throws: MatrixError.self) {
                try view.presence(of: stranger, by: world.user(carl))
            }
            #expect(refusal?.status == 403)
        }
    }
}
