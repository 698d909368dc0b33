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

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
/// A room in the same partition. Its events advance every reader's position in that partition.
private let neighbour = PartitionMap(count: 4).neighbour(of: room)

/// Tests that syncs served from `RoomTailCache` equal the syncs that each reader would get without
/// the cache.
@Suite("The room tail cache")
struct RoomTailTests {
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
        switch Int.random(in: 0..<22, using: &random) {
        case 0: world.setState(room, sender, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
        case 1: world.member(room, sender, "join")
        case 2:
            if let event = sent.randomElement(using: &random) { world.redact(room, sender, event) }
        case 3:
            if let event = sent.randomElement(using: &random) { world.receipt(room, sender, event) }
        case 4:
            message(#"{"body":"hey","m.mentions":{"user_ids":["\#(bob)"]},"msgtype":"m.text"}"#)
        case 5:
            guard let root = sent.first else { break }
            message(
                #"{"body":"in thread","msgtype":"m.text"}"#,
                Relation(kind: "m.thread", eventID: root)
            )
        case 6:
            // The larger of the two sizes is too long to be cached.
            let words = Int.random(in: 1...2, using: &random) * 5_000
            message(#"{"body":"\#(String(repeating: "long", count: words))"}"#)
        case 7: message(#"{"body":"quiet","msgtype":"m.notice"}"#)
        case 8:
            world.member(room, users.last!, "leave")
            message(#"{"body":"gone?"}"#)
            world.member(room, users.last!, "join")
        case 9:
            guard let event = sent.randomElement(using: &random) else { break }
            let kind = (["m.annotation", "m.reference"] as [ByteString]).randomElement(
                using: &random
            )!
            message(#"{"body":"related"}"#, Relation(kind: kind, eventID: event))
        case 10...12: world.send(neighbour, alice, "elsewhere")
        default: message(#"{"body":"m\#(sent.count)","msgtype":"m.text"}"#)
        }
    }

    @Test(
        "Cached incremental syncs equal syncs read directly from the state store",
        arguments: 0..<4
    )
    func matchesUncached(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let users = [alice, bob, "@carol:t", "@dave:t", "@erin:t"]
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        for member in users.dropFirst() { world.member(room, member, "join") }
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
            nil, #"{"room":{"state":{"lazy_load_members":true}}}"#,
            #"{"room":{"timeline":{"limit":3}}}"#,
            #"{"room":{"timeline":{"not_types":["m.room.topic"],"unread_thread_notifications":true}}}"#,
            #"{"room":{"ephemeral":{"types":[]}}}"#,
        ]
        let readers = (0..<20).map { (world.user(users[$0 % 5]), filters[$0 / 4]) }
        var since: [String?] = try readers.map { try world.sync($0, filter: $1).nextBatch }
        var sent: [EventID] = []
        for _ in 0..<30 {
            // Advancing the clock makes the output that was cached for other readers stale.
            world.clock.withLock {
                $0 = $0.adding(milliseconds: UInt64.random(in: 10..<100, using: &random))
            }
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                applyRandomChange(world, users, &sent, &random)
            }
            for (number, (user, filter)) in readers.enumerated() where random.next() % 3 > 0 {
                let request = SyncRequest(requester: user, since: since[number], filter: filter)
                let response = try world.service.sync(request)
                let uncached = try world.restarted().0.sync(request)
                #expect(
                    String(decoding: response, as: UTF8.self)
                        == String(decoding: uncached, as: UTF8.self)
                )
                since[number] = try JSONDocument(parsing: response).root.nextBatch
            }
        }
    }

    @Test("Syncs with receipts and typing equal syncs without caches", arguments: 0..<4)
    func ephemeralMatchesUncached(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        // The room has more receipts than the cache holds.
        let users = [alice, bob] + (0..<18).map { UserID(trusted: "@user\($0):t") }
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        for member in users.dropFirst() { world.member(room, member, "join") }
        let readers = users.prefix(4).map(world.user)
        var since: [String?] = try readers.map { try world.sync($0).nextBatch }
        var sent = [world.send(room, alice, "first")]
        var typist: UserID?
        func type(on feed: ChangeFeed, _ isTyping: Bool) {
            let now = world.clock.withLock { $0 }
            let until = isTyping ? now.adding(milliseconds: 1_000_000) : nil
            if let typist { feed.setTyping(roomID: room, userID: typist, until: until, now: now) }
        }
        for _ in 0..<80 {
            world.clock.withLock { $0 = $0.adding(milliseconds: 100) }
            switch Int.random(in: 0..<10, using: &random) {
            case 0: applyRandomChange(world, users, &sent, &random)
            case 1, 2: sent.append(world.send(room, users.last!, "message"))
            case 3: for user in users.dropFirst(2) { world.receipt(room, user, sent.last!) }
            default: world.receipt(room, users.randomElement(using: &random)!, sent.last!)
            }
            if Bool.random(using: &random) {
                type(on: world.feed, false)
                typist = users.dropLast().randomElement(using: &random)
                type(on: world.feed, true)
            }
            for (number, user) in readers.enumerated() where random.next() % 3 > 0 {
                let request = SyncRequest(requester: user, since: since[number])
                let response = try world.service.sync(request)
                let (uncached, feed) = world.restarted()
                type(on: feed, true)
                #expect(
                    String(decoding: response, as: UTF8.self)
                        == String(decoding: try uncached.sync(request), as: UTF8.self)
                )
                since[number] = try JSONDocument(parsing: response).root.nextBatch
            }
        }
    }

    @Test("Only the first member who receives a receipt reads the state store")
    func sharedReceipt() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let members = [bob, "@carol:t"]
        for member in members { world.member(room, member, "join") }
        let event = world.send(room, alice, "one")
        let readers = members.map(world.user)
        let tokens = try readers.map { try world.sync($0).nextBatch }
        world.receipt(room, alice, event)
        let reads = try zip(readers, tokens).map { reader, token in
            try world.reads.during {
                let section = try world.sync(reader, since: token).at("rooms", "join")?.at(room)
                #expect(section?.at("ephemeral", "events") != nil)
                #expect(section?.at("unread_notifications", "notification_count")?.integer == 1)
            }
        }
        #expect(reads[0] > 0 && reads[1] == 0)
    }

    @Test("An incremental sync of a known room reads only the new event")
    func oneRead() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        let reader = world.user(bob)
        world.member(room, bob, "join")
        let slides = SlidingRequest(
            try SlidingSyncParameters(
                parsing: JSONDocument(
                    parsing: Array(
                        #"{"lists":{"all":{"ranges":[[0,9]],"timeline_limit":9}}}"#.utf8
                    )
                ).root
            )
        )
        func sync(_ since: String?) throws -> (next: String?, rooms: JSONView?) {
            let response = try world.sync(reader, since: since)
            return (response.nextBatch, response.at("rooms", "join"))
        }
        func slide(_ position: String?) throws -> (next: String?, rooms: JSONView?) {
            let request = SyncRequest(requester: reader, position: position, slides)
            let response = try JSONDocument(parsing: world.service.sync(request)).root
            return (response["pos"]?.string, response["rooms"])
        }
        for perform in [sync, slide] {
            var token = try perform(nil).next
            for text in ["one", "two", "three"] {
                world.send(room, alice, text)
                var response = (next: token, rooms: JSONView?.none)
                let reads = try world.reads.during { response = try perform(token) }
                token = response.next
                let timeline = response.rooms?.at(room)?["timeline"]
                #expect((timeline?["events"] ?? timeline).bodies == [text])
                // The first incremental sync also has to check the reader's access.
                if text != "one" { #expect(reads == 1) }
                world.send(neighbour, alice, "elsewhere")
                token = try perform(token).next
            }
        }
    }

    @Test(
        "An event that is too long to cache is delivered, and so are the following events",
        arguments: [true, false]
    )
    func long(isState: Bool) throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let reader = world.user(bob)
        world.member(room, bob, "join")
        var token = try world.sync(reader).nextBatch
        let long = String(repeating: "x", count: 40_000)
        for text in ["one", long, "two", "three"] {
            if isState, text == long {
                world.setState(room, alice, "m.room.topic", #"{"topic":"\#(long)"}"#)
            } else {
                world.send(room, alice, text)
            }
            let response = try world.sync(reader, since: token)
            token = response.nextBatch
            let timeline = response.at("rooms", "join")?.at(room)?["timeline"]
            #expect((timeline?["events"]).ids.count == 1)
        }
    }

    @Test("Identical sliding sync request bodies are parsed once")
    func identicalRequests() throws {
        let world = SyncWorld()
        let root = try JSONDocument(parsing: Array(#"{"conn_id":"a"}"#.utf8)).root
        var parseCount = 0
        func perform(_ body: String) throws -> SlidingRequest {
            try world.service.sliding(Array(body.utf8)) { () throws(MatrixError) in
                parseCount += 1
                return try SlidingSyncParameters(parsing: root)
            }
        }
        #expect(try perform("a") === perform("a"))
        #expect(parseCount == 1)
        _ = try perform("b")
        #expect(parseCount == 2)
        // Large requests are not cached, so that a client cannot make the server retain megabytes
        // of them.
        #expect(try !perform(String(repeating: " ", count: 5_000)).isCacheable)
    }

    @Test("Destroying a content key removes its content from the room tail cache")
    func destroyed() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let readers = [world.user(alice), world.user(bob)]
        world.member(room, bob, "join")
        let since = try readers.map { try world.sync($0).nextBatch }
        world.send(room, alice, "secret")
        let first = try world.sync(readers[0], since: since[0])
        #expect(first.joined(room)?.at("timeline", "events").bodies == ["secret"])
        world.destroyKey(of: alice)
        let second = try world.sync(readers[1], since: since[1])
        #expect(second.joined(room)?.at("timeline", "events").ids.count == 1)
        #expect(second.joined(room)?.at("timeline", "events").bodies == [])
    }
}

extension PartitionMap {
    func neighbour(of room: RoomID) -> RoomID {
        (0...).lazy.map { RoomID(trusted: "!n\($0):t") }.first {
            partition(of: $0) == partition(of: room)
        }!
    }
}
