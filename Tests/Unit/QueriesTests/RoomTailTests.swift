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

private let webFilter =
    #"{"room":{"state":{"lazy_load_members":true},"timeline":{"unread_thread_notifications":true}}}"#

/// A device that syncs in one particular way and remembers its token.
private final class Reader {
    private let makeRequest: (_ token: String?) -> SyncRequest
    private var token: String?

    init(_ user: Requester, filter: String?, _ form: StateForm = .before) {
        makeRequest = { SyncRequest(requester: user, since: $0, filter: filter, stateForm: form) }
    }

    /// Creates a reader with a sliding sync request like that of Element X.
    init(sliding user: Requester, limit: Int) throws {
        let body = """
            {"lists":{"all":{"ranges":[[0,19]],"timeline_limit":\(limit),"required_state":
            [["m.room.name",""],["m.room.member","$LAZY"],["m.room.member","$ME"]]}},
            "extensions":{"receipts":{"enabled":true,"rooms":["*"]},"typing":{"enabled":true},
            "account_data":{"enabled":true},"e2ee":{"enabled":true}}}
            """
        let root = try JSONDocument(parsing: Array(body.utf8)).root
        let request = SlidingRequest(try SlidingSyncParameters(parsing: root))
        makeRequest = { SyncRequest(requester: user, position: $0, request) }
    }

    /// Syncs, and checks that the response equals the one that is built from rows.
    ///
    /// - Returns: The response, and the number of rows that were read for it.
    @discardableResult
    func sync(_ world: SyncWorld) throws -> (text: String, reads: Int) {
        let request = makeRequest(token)
        var response: [UInt8] = []
        let reads = try world.reads.during { response = try world.service.sync(request) }
        let text = String(decoding: response, as: UTF8.self)
        if token != nil {
            let reference = String(decoding: try world.service.syncFromRows(request), as: UTF8.self)
            try #require(text == reference)
        }
        let root = try JSONDocument(parsing: response).root
        token = (root["next_batch"] ?? root["pos"])?.string
        return (text, reads)
    }
}

extension SyncWorld {
    fileprivate func setTyping(_ isTyping: Bool, for user: UserID, in room: RoomID) {
        let now = clock.withLock { $0 }
        let until = isTyping ? now.adding(milliseconds: 30_000) : nil
        feed.setTyping(roomID: room, userID: user, until: until, now: now)
    }

    fileprivate func mute(_ sender: UserID, for user: UserID) {
        let rules = #"{"global":{"sender":[{"rule_id":"\#(sender)","actions":[],"enabled":true}]}}"#
        setAccountData(user, "m.push_rules", rules)
    }
}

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
        switch Int.random(in: 0..<44, using: &random) {
        case 0: world.setState(room, sender, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
        case 1: world.member(room, sender, "join")
        case 2:
            if let event = sent.randomElement(using: &random) { world.redact(room, sender, event) }
        case 3: message(#"{"body":"all","m.mentions":{"room":true},"msgtype":"m.text"}"#)
        case 4:
            message(#"{"body":"hey","m.mentions":{"user_ids":["\#(bob)"]},"msgtype":"m.text"}"#)
        case 5:
            guard let root = sent.first else { break }
            message(
                #"{"body":"in thread","msgtype":"m.text"}"#,
                Relation(kind: "m.thread", eventID: root)
            )
        case 6:
            // A tail has room for only two such events.
            message(#"{"body":"\#(String(repeating: "long", count: 11_000))"}"#)
        case 7: message(#"{"body":"quiet","msgtype":"m.notice"}"#)
        case 8:
            world.member(room, users.last!, "leave")
            message(#"{"body":"gone?"}"#)
            world.member(room, users.last!, "join")
        case 9:
            guard let event = sent.randomElement(using: &random) else { break }
            let kind = (["m.annotation", "m.reference", "m.replace"] as [ByteString]).randomElement(
                using: &random
            )!
            message(#"{"body":"related"}"#, Relation(kind: kind, eventID: event))
        case 10...12: world.send(neighbour, alice, "elsewhere")
        case 13...22:
            guard let event = sent.suffix(3).randomElement(using: &random) else { break }
            let type: ByteString = random.next() % 3 == 0 ? "m.read.private" : "m.read"
            let thread = ["", "main", ByteString(sent[0])].randomElement(using: &random)!
            world.receipt(room, sender, event, type: type, thread: thread)
        case 23...25: world.setTyping(Bool.random(using: &random), for: sender, in: room)
        case 26: world.setState(room, alice, "m.room.power_levels", #"{"users":{"\#(sender)":50}}"#)
        case 27:
            let name = Bool.random(using: &random) ? "Name" : ""
            world.setState(room, sender, "m.room.name", #"{"name":"\#(name)"}"#)
        case 28:
            let content = #"{"history_visibility":"joined"}"#
            world.setState(room, sender, "m.room.history_visibility", content)
        case 29, 30:
            // The account's partition does not learn of the change.
            let membership = Bool.random(using: &random) ? "join" : "leave"
            world.member(room, users.last!, membership, isLate: true)
        case 31: world.member(room, UserID(trusted: "@new\(sent.count):t"), "join")
        case 32: world.setState(room, sender, "m.room.encryption", "{}")
        case 33:
            let change = DeviceListChanged(userID: sender, roomID: room)
            world.apply([.deviceListChanged(change)], in: world.map.partition(of: room))
        case 34: world.setAccountData(sender, "m.fully_read", "{}", in: room)
        case 35:
            let rows = world.makeView().home(of: room)
            let positions = sent.compactMap { try? rows.location(of: $0)?.position }
            guard let end = positions.last?.next else { break }
            let expired = EventsExpired(roomID: room, positions: positions, end: end)
            world.apply([.eventsExpired(expired)], in: rows.partition)
            sent = []
        case 36: world.service.clearDecryptedCaches()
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
        world.mute(bob, for: "@dave:t")
        let lazy = #""state":{"lazy_load_members":true}"#
        let filters = [
            nil, webFilter, #"{"room":{\#(lazy),"timeline":{"limit":1}}}"#,
            #"{"room":{\#(lazy),"timeline":{"not_types":["m.room.topic","m.room.member"]}}}"#,
            #"{"room":{"ephemeral":{"types":[]}}}"#,
            #"{"room":{"ephemeral":{"not_senders":["\#(bob)"]}}}"#,
        ]
        let readers = try users.map(world.user).flatMap { user in
            try filters.shuffled(using: &random).prefix(2).map { Reader(user, filter: $0) } + [
                Reader(user, filter: filters.randomElement(using: &random)!, .after),
                Reader(sliding: user, limit: Int.random(in: 1...3, using: &random)),
            ]
        }
        var sent: [EventID] = []
        for _ in 0..<60 {
            for reader in readers.shuffled(using: &random).prefix(10) {
                world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
                try reader.sync(world)
            }
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                applyRandomChange(world, users, &sent, &random)
            }
        }
        let counters = world.service.counters
        #expect(counters.sections(.cache) > counters.sections(.rows))
    }

    @Test("Only the first member reads the rows of messages, receipts and harmless state events")
    func sharedReads() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.encryption", "{}")
        let users = [bob, "@carol:t", "@dave:t"]
        for user in users { world.member(room, user, "join") }
        world.mute(bob, for: "@dave:t")
        let readers = try users.map(world.user).flatMap {
            [Reader($0, filter: webFilter, .after), try Reader(sliding: $0, limit: 20)]
        }
        for reader in readers { try reader.sync(world) }
        for round in 0..<3 {
            let root = world.send(room, bob, "question")
            world.setTyping(round != 1, for: alice, in: room)
            world.receipt(room, alice, root)
            world.receipt(room, alice, root, type: "m.read.private")
            world.setState(room, alice, "m.room.topic", #"{"topic":"\#(round)"}"#)
            world.send(room, alice, "answer", relation: Relation(kind: "m.thread", eventID: root))
            // Some readers miss a round, and are then at other positions.
            let results = try readers.dropLast(round == 1 ? 3 : 0).map { try $0.sync(world) }
            #expect(results.dropFirst().map(\.reads).max() == 0)
            for (text, _) in results {
                #expect(text.contains("answer") && text.contains("m.receipt"))
                #expect(!text.contains("m.read.private"))
            }
        }
    }

    @Test("Readers behind the cached events or receipts receive all of them", arguments: [1, 4])
    func overflow(batchesPerSync: Int) throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.member(room, bob, "join")
        let readers = [alice, bob].map { Reader(world.user($0), filter: nil) }
        for reader in readers { try reader.sync(world) }
        let event = world.send(room, alice, "first")
        for addsEvents in [false, true] {
            for batch in 0..<5 {
                for number in 0..<(addsEvents ? 20 : 130) {
                    if addsEvents { world.send(room, alice, "more") }
                    world.receipt(room, UserID(trusted: "@u\(batch).\(number):t"), event)
                }
                if batch.isMultiple(of: batchesPerSync) { try readers[0].sync(world) }
            }
            try readers[1].sync(world)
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

    @Test("An incremental sync of a known room reads only the head and the new event")
    func twoReads() throws {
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
                // The first incremental sync also has to create the tail.
                if text != "one" { #expect(reads == 2) }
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
        let long = String(repeating: "x", count: 140_000)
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
        let large = String(repeating: " ", count: 5_000)
        #expect(try perform(large) !== perform(large))
        #expect(try !perform(String(repeating: " ", count: 33_000)).isCacheable)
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
