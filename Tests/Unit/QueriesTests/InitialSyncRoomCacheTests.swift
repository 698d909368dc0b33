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
private let lazy = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":1}}}"#
private let elementWeb = #"{"room":{"state":{"lazy_load_members":true}}}"#
private let elementXState = """
    [["m.room.name",""],["m.room.encryption",""],["m.room.member","$LAZY"],["m.room.member","$ME"],
    ["m.room.topic",""],["m.room.avatar",""],["m.room.canonical_alias",""],["m.room.create",""],
    ["m.room.power_levels",""],["org.matrix.msc3401.call.member","*"],["m.room.join_rules",""],
    ["m.room.tombstone",""],["m.room.history_visibility",""],["io.element.functional_members",""],
    ["m.space.parent","*"],["m.space.child","*"]]
    """

/// A way in which a client starts to sync.
enum InitialSyncKind: Sendable {
    case classic(filter: String?, StateForm = .before)
    case sliding(requiredState: String, limit: Int)

    fileprivate static let elementX = sliding(requiredState: elementXState, limit: 1)

    fileprivate func request(by reader: Requester) throws -> SyncRequest {
        switch self {
        case .classic(let filter, let form):
            return SyncRequest(requester: reader, filter: filter, stateForm: form)
        case .sliding(let state, let limit):
            let body = """
                {"lists":{"all":{"ranges":[[0,99]],"timeline_limit":\(limit),
                "required_state":\(state)}},"extensions":{"receipts":{"enabled":true}}}
                """
            let parameters = try SlidingSyncParameters(parsing: JSONDocument(parsing: body).root)
            return SyncRequest(requester: reader, position: nil, SlidingRequest(parameters))
        }
    }
}

extension SyncWorld {
    /// Returns the cost of an initial sync whose account is cached, and the response. The account
    /// adds at most one row and one scan.
    fileprivate func cost(
        of kind: InitialSyncKind,
        by user: UserID
    ) throws -> (rows: Int, scans: Int, text: String) {
        _ = try sync(self.user(user), filter: #"{"room":{"rooms":[]}}"#)
        let request = try kind.request(by: self.user(user))
        var (rows, response) = (0, [UInt8]())
        let scans = try reads.scans {
            rows = try reads.during { response = try service.sync(request) }
        }
        return (rows, scans, String(decoding: response, as: UTF8.self))
    }
}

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
        _ guests: inout [UserID],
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
        switch Int.random(in: 0..<32, using: &random) {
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
        case 15:
            let guest = UserID(trusted: "@guest\(random.next()):t")
            world.member(room, guest, "join")
            sent.append(world.send(room, guest, "erasable"))
            guests.append(guest)
        case 16: if let guest = guests.popLast() { world.destroyKey(of: guest) }
        case 17:
            let rows = world.makeView().home(of: room)
            let positions = sent.compactMap { try? rows.location(of: $0)?.position }
            guard let end = positions.last?.next else { break }
            let expired = EventsExpired(roomID: room, positions: positions, end: end)
            world.apply([.eventsExpired(expired)], in: rows.partition)
            sent = []
        case 18:
            let partition = world.map.partition(of: room)
            let applied = world.feed.published(partition)!
            world.feed.publish(
                [.partitionReplaced(partition)],
                partition: partition,
                applied: applied
            )
        case 19:
            // The account's partition does not learn of the change.
            let membership = Bool.random(using: &random) ? "join" : "leave"
            world.member(room, users.last!, membership, isLate: true)
        case 20:
            let key: ByteString = "!c\(sent.count % 3):t"
            sent.append(world.setState(room, sender, "m.space.child", #"{"via":["t"]}"#, key: key))
        default: message(#"{"body":"m\#(sent.count)","msgtype":"m.text"}"#)
        }
    }

    @Test("A view that was opened before a partition was replaced caches no copy")
    func viewBeforeReplacement() throws {
        let world = SyncWorld()
        let partition = world.map.partition(of: room)
        // A sync subscribes again whenever the partition of its account is replaced.
        let users = (0..<16).map { UserID(trusted: "@u\($0):t") }
        let user = try #require(users.first { world.map.partition(of: $0) != partition })
        world.room(room, by: user)
        for _ in 0..<20 { world.send(room, user, "hello") }
        let applied = try #require(world.feed.published(partition))
        world.onMakeView = { [feed = world.feed] in
            feed.publish([.partitionReplaced(partition)], partition: partition, applied: applied)
        }
        _ = try world.cost(of: .classic(filter: nil), by: user)
        world.onMakeView = nil
        let next = try world.cost(of: .classic(filter: nil), by: user)
        // Only the sync that makes the copy reads the timeline.
        #expect(try next.rows >= world.cost(of: .classic(filter: nil), by: user).rows + 20)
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
        // Of a larger room, the cache has all members only if a request needs all.
        for number in 0..<(seed < 3 ? 0 : 12) { world.member(room, "@u\(number):t", "join") }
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
        let lazyFilters = [
            lazy, #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":4}}}"#,
            #"{"room":{"state":{"lazy_load_members":true,"not_types":["m.room.topic"]}}}"#,
        ]
        let fullFilters = [
            nil,
            #"{"room":{"timeline":{"not_types":["m.room.topic"],"unread_thread_notifications":true}}}"#,
        ]
        let filters: [String?] = seed < 4 ? lazyFilters + fullFilters : lazyFilters
        let required =
            seed < 4 ? #"[["*",""],["m.room.member","*"]]"# : #"[["m.room.member","$LAZY"]]"#
        var guests: [UserID] = []
        let readers = users.map { world.user($0) }
        var sent: [EventID] = []
        var (cachedReads, uncachedReads) = (0, 0)
        for _ in 0..<12 {
            world.clock.withLock {
                $0 = $0.adding(milliseconds: UInt64.random(in: 10..<100, using: &random))
            }
            for _ in 0..<Int.random(in: 1...6, using: &random) {
                applyRandomChange(world, users, &sent, &guests, &random)
            }
            let kinds: [InitialSyncKind] =
                filters.map { .classic(filter: $0, Bool.random(using: &random) ? .before : .after) }
                + [.elementX, .sliding(requiredState: required, limit: 3)]
            for kind in kinds.shuffled(using: &random) {
                for reader in readers.shuffled(using: &random).prefix(5) {
                    let request = try kind.request(by: reader)
                    let other = world.restarted().0
                    var (response, uncached): ([UInt8], [UInt8]) = ([], [])
                    cachedReads += try world.reads.during {
                        response = try world.service.sync(request)
                    }
                    uncachedReads += try world.reads.during {
                        uncached = try other.syncFromRows(request)
                    }
                    #expect(text(response) == text(uncached))
                }
            }
        }
        #expect(cachedReads * 2 < uncachedReads)
    }

    @Test(
        "A direct chat costs two scans when cold, no read when warm and one scan after a message",
        arguments: [InitialSyncKind.elementX, .classic(filter: elementWeb), .classic(filter: nil)]
    )
    func directChats(kind: InitialSyncKind) throws {
        let world = SyncWorld()
        let rooms = (0..<10).map { RoomID(trusted: "!r\($0):t") }
        for room in rooms {
            world.room(room, by: alice, visibility: "invited")
            world.member(room, bob, "invite", by: alice)
            world.member(room, bob, "join")
            world.receipt(room, bob, world.send(room, alice, "first"))
            world.send(room, alice, "second")
        }
        #expect(try world.cost(of: kind, by: alice).scans <= 2 * rooms.count + 1)
        for other in [kind, .elementX, .classic(filter: elementWeb)] {
            let warm = try world.cost(of: other, by: bob)
            #expect(warm.rows <= 1 && warm.scans <= 1 && warm.text.contains("second"))
        }
        for room in rooms { world.send(room, alice, "later") }
        let later = try world.cost(of: kind, by: bob)
        #expect(later.rows <= 2 * rooms.count + 1 && later.scans <= rooms.count + 1)
        #expect(later.text.ranges(of: "later").count == rooms.count)
    }

    @Test("Initial syncs and messages do not read the members or all receipts of a large room")
    func largeRoom() throws {
        let world = SyncWorld()
        let users = (0..<510).map { UserID(trusted: "@u\($0):t") }
        let readers = Array(users[100..<104])
        world.room(room, by: alice)
        for user in users { world.member(room, user, "join", isLate: !readers.contains(user)) }
        let position = world.nextPosition(of: room)
        let message = world.send(room, alice, "hello")
        let receipts = users.map {
            Receipt(
                userID: $0,
                type: "m.read",
                thread: "",
                eventID: message,
                position: position.raw,
                timestamp: 1
            )
        }
        let fact = ReceiptsSet(roomID: room, receipts: receipts)
        world.apply([.receiptsSet(fact)], in: world.map.partition(of: room))
        let kinds = [InitialSyncKind.elementX, .classic(filter: elementWeb)]
        for (number, kind) in kinds.enumerated() {
            #expect(try world.cost(of: kind, by: readers[2 * number]).rows < 250)
            let warm = try world.cost(of: kind, by: readers[2 * number + 1])
            #expect(warm.rows <= 5 && warm.scans <= 4)
            #expect(warm.text.ranges(of: #""ts":"#).count == 101, "the newest and the reader's own")
        }
        let reader = world.user(readers[0])
        let since = try world.sync(reader, filter: elementWeb).nextBatch
        for kind in kinds {
            #expect(world.applyReads.during { world.send(room, alice, "again") } < 10)
            let later = try world.cost(of: kind, by: reader.userID)
            #expect(later.rows <= 6 && later.scans <= 4 && later.text.contains("again"))
        }
        let delivery = try world.reads.during {
            _ = try world.sync(reader, since: since, filter: elementWeb)
        }
        #expect(delivery < 30)
        let listing = try world.reads.during {
            _ = try world.service.localView()
                .members(roomID: room, at: nil, membership: nil, notMembership: "leave", by: reader)
        }
        #expect(listing < users.count + 10)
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
