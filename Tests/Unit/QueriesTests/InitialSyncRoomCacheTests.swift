import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let lazy = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":1}}}"#

/// Tests that initial syncs served from `InitialSyncRoomCache` equal those that each reader would
/// get without the cache.
@Suite("The initial sync room cache")
struct InitialSyncRoomCacheTests {
    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    /// Applies one random change to the room.
    private func applyRandomChange(
        _ world: SyncWorld,
        _ users: [UserID],
        _ sent: inout [EventID],
        _ random: inout SeededGenerator
    ) {
        let sender = users.randomElement(using: &random)!
        func message(_ content: String, _ relation: Relation? = nil) {
            let event = world.draft(
                room,
                sender,
                "m.room.message",
                content,
                relation: relation,
                device: "D\(sender.raw.dropFirst().prefix(1))",
                transaction: "t\(sent.count)"
            )
            world.append(event, to: room)
            sent.append(event.eventID)
        }
        switch Int.random(in: 0..<24, using: &random) {
        case 0, 1:
            sent.append(
                world.setState(room, sender, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
            )
        case 2: world.member(room, sender, "join")
        case 3, 4:
            if let event = sent.randomElement(using: &random) { world.redact(room, sender, event) }
        case 5, 6:
            let type: ByteString = Bool.random(using: &random) ? "m.read" : "m.read.private"
            if let event = sent.randomElement(using: &random) {
                world.receipt(room, sender, event, type: type)
            }
        case 7:
            message(#"{"body":"hey","m.mentions":{"user_ids":["\#(bob)"]},"msgtype":"m.text"}"#)
        case 8, 9:
            guard let root = sent.first else { break }
            message(
                #"{"body":"in thread","msgtype":"m.text"}"#,
                Relation(kind: "m.thread", eventID: root)
            )
        case 10: message(#"{"body":"quiet","msgtype":"m.notice"}"#)
        case 11:
            world.member(room, users.last!, "leave")
            message(#"{"body":"gone?"}"#)
            world.member(room, users.last!, "join")
        case 12:
            let settings = ["shared", "joined", "invited", "world_readable"]
            let setting = settings.randomElement(using: &random)!
            let content = #"{"history_visibility":"\#(setting)"}"#
            world.setState(room, alice, "m.room.history_visibility", content)
        case 13:
            let name = Bool.random(using: &random) ? "" : "A name"
            world.setState(room, alice, "m.room.name", #"{"name":"\#(name)"}"#)
        case 14:
            guard let event = sent.randomElement(using: &random) else { break }
            let kind = (["m.annotation", "m.reference", "m.replace"] as [ByteString]).randomElement(
                using: &random
            )!
            message(#"{"body":"related"}"#, Relation(kind: kind, eventID: event))
        default: message(#"{"body":"m\#(sent.count)","msgtype":"m.text"}"#)
        }
    }

    @Test(
        "Cached initial syncs equal uncached ones and need fewer than half the reads",
        arguments: 0..<6
    )
    func matchesUncached(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let users = [
            alice, bob, "@carol:t", "@dave:t", "@erin:t", "@frank:t", "@grace:t", "@heidi:t",
        ]
        world.room(room, by: alice)
        for user in users.dropFirst() { world.member(room, user, "join") }
        world.setAccountData(
            "@carol:t",
            "m.ignored_user_list",
            #"{"ignored_users":{"\#(alice)":{}}}"#
        )
        world.setAccountData(
            "@dave:t",
            "m.push_rules",
            #"{"global":{"sender":[{"rule_id":"\#(bob)","actions":[],"enabled":true}]}}"#
        )
        let filters = [
            nil, lazy, #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":4}}}"#,
            #"{"room":{"timeline":{"not_types":["m.room.topic"],"unread_thread_notifications":true}}}"#,
            #"{"room":{"state":{"lazy_load_members":true,"not_types":["m.room.topic"]}}}"#,
        ]
        let readers = users.map { world.user($0) }
        var sent: [EventID] = []
        var (cachedReads, uncachedReads) = (0, 0)
        for _ in 0..<12 {
            world.clock.withLock {
                $0 = $0.adding(milliseconds: UInt64.random(in: 10..<100, using: &random))
            }
            for _ in 0..<Int.random(in: 1...6, using: &random) {
                applyRandomChange(world, users, &sent, &random)
            }
            for filter in filters {
                let form = Bool.random(using: &random) ? StateForm.before : .after
                for reader in readers.shuffled(using: &random) {
                    let request = SyncRequest(requester: reader, filter: filter, stateForm: form)
                    let other = world.restarted().0
                    var (response, uncached): ([UInt8], [UInt8]) = ([], [])
                    cachedReads += try world.reads.during {
                        response = try world.service.sync(request)
                    }
                    uncachedReads += try world.reads.during { uncached = try other.sync(request) }
                    #expect(text(response) == text(uncached))
                }
            }
        }
        #expect(cachedReads * 2 < uncachedReads)
    }

    @Test("Later initial syncs of a room need a fraction of the reads of the first")
    func cheap() throws {
        let world = SyncWorld()
        let users = (0..<40).map { UserID(trusted: "@p\($0):t") }
        world.room(room, by: users[0])
        for user in users.dropFirst() { world.member(room, user, "join") }
        world.send(room, users[0], "hello")
        let readers = users.map { world.user($0) }
        var costs: [Int] = []
        for reader in readers.dropFirst() {
            costs.append(try world.reads.during { _ = try world.sync(reader, filter: lazy) })
        }
        #expect(costs[5...].max()! * 3 < costs[0])
    }

    @Test("Destroying a content key removes its content from the initial sync cache")
    func destroyed() throws {
        let world = SyncWorld()
        let users = [alice, bob, "@carol:t", "@dave:t"]
        world.room(room, by: alice)
        for user in users.dropFirst() { world.member(room, user, "join") }
        world.send(room, alice, "secret")
        func received(_ user: UserID) throws -> [String] {
            try world.sync(world.user(user), filter: lazy)
                .joined(room)?.at("timeline", "events").bodies ?? []
        }
        for user in users.dropLast() { #expect(try received(user) == ["secret"]) }
        world.destroyKey(of: alice)
        for user in users { #expect(try received(user) == []) }
    }

    @Test("The initial sync cache does not expose events that history visibility hides from a user")
    func hidden() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(
            room,
            alice,
            "m.room.history_visibility",
            #"{"history_visibility":"joined"}"#
        )
        let first: [UserID] = ["@a:t", "@b:t", "@c:t"]
        for user in first { world.member(room, user, "join") }
        world.send(room, alice, "before")
        let late: UserID = "@late:t"
        world.member(room, late, "join")
        world.send(room, alice, "after")
        let filter = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":9}}}"#
        func received(_ user: UserID) throws -> [String] {
            try world.sync(world.user(user), filter: filter)
                .joined(room)?.at("timeline", "events").bodies ?? []
        }
        for user in first { #expect(try received(user).suffix(2) == ["before", "after"]) }
        #expect(try received(late) == ["after"])
    }

    @Test("An initial sync never returns stale cached data after the room changes")
    func moves() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let users = [bob, "@carol:t", "@dave:t"]
        for user in users { world.member(room, user, "join") }
        for round in 0..<3 {
            let topic = world.setState(room, alice, "m.room.topic", #"{"topic":"\#(round)"}"#)
            world.send(room, alice, "m\(round)")
            for user in users {
                let received = try world.sync(world.user(user), filter: lazy).joined(room)
                #expect(received?.at("timeline", "events").bodies == ["m\(round)"])
                #expect(received?.at("state", "events").ids.contains(topic) == true)
            }
            world.redact(room, alice, topic)
            world.send(room, alice, "over")
            for user in users {
                let received = try world.sync(world.user(user), filter: lazy).joined(room)
                let topics = received?.at("state", "events")?.elements.filter {
                    $0["type"]?.string == "m.room.topic"
                }
                #expect(topics?.count == 1)
                #expect(topics?.first?.at("content", "topic") == nil)
            }
        }
    }
}
