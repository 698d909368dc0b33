import Homeserver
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

/// Tests of unread notification counts and read receipts in `/sync` responses.
@Suite("Unread counts")
struct UnreadTests {
    private func counts(_ response: JSONView) -> [Int64?] {
        let unread = response.joined(room)?["unread_notifications"]
        return [unread?["notification_count"]?.integer, unread?["highlight_count"]?.integer]
    }

    private func mention(_ user: UserID) -> String {
        #"{"body":"hey","m.mentions":{"user_ids":["\#(user)"]},"msgtype":"m.text"}"#
    }

    private func world() -> (SyncWorld, Requester) {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.send(room, alice, "before bob came")
        let user = world.user(bob)
        world.member(room, bob, "join")
        world.member(room, "@carol:t", "join")
        return (world, user)
    }

    @Test(
        "Others' messages count as unread since the user joined or last sent one, and mentions highlight"
    )
    func counting() throws {
        let (world, user) = world()
        world.send(room, alice, "one")
        world.send(room, bob, "own")
        world.append(world.draft(room, alice, "m.room.message", mention(bob)), to: room)
        world.append(world.draft(room, alice, "m.room.message", mention(alice)), to: room)
        let first = try world.sync(user)
        #expect(counts(first) == [2, 1])
        world.send(room, alice, "four")
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [3, 1])
        let (service, _) = world.restarted()
        let fresh = try JSONDocument(
            parsing: service.sync(SyncRequest(requester: user, since: first.nextBatch))
        ).root
        #expect(counts(fresh) == [3, 1])
    }

    @Test("Plain-text mentions use the display name at the time of the message, in every cache")
    func legacyMentions() throws {
        let (world, user) = world()
        var since = try world.sync(user).nextBatch
        func expectCounts(_ expected: [Int64?]) throws {
            let response = try world.sync(user, since: since)
            since = response.nextBatch
            #expect(counts(response) == expected)
            // The second initial sync of a room uses the results that all members share.
            let (service, _) = world.restarted()
            _ = try service.sync(SyncRequest(requester: world.user(alice)))
            let request = SyncRequest(requester: user)
            for body in [try service.sync(request), try service.syncFromRows(request)] {
                #expect(counts(try JSONDocument(parsing: body).root) == expected)
            }
        }
        func rename(to name: String) -> EventID {
            let content = #"{"displayname":"\#(name)","membership":"join"}"#
            let event = world.draft(room, bob, "m.room.member", content, key: ByteString(bob))
            world.append(event, to: room)
            return event.eventID
        }
        for text in ["Bob: hello", "bobcat", "Robert?"] { world.send(room, alice, text) }
        try expectCounts([3, 1])
        _ = rename(to: "Robert")
        world.send(room, alice, "robert!")
        try expectCounts([4, 2])
        let last = rename(to: "Борис")
        world.send(room, alice, "robert!")
        try expectCounts([5, 2])
        world.send(room, alice, "БОРИС!")
        try expectCounts([6, 3])
        world.redact(room, alice, last)
        try expectCounts([6, 2])
        world.send(room, alice, "БОРИС!")
        try expectCounts([7, 2])
    }

    @Test("Public and private read receipts both lower the unread count")
    func receipts() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        let two = world.send(room, alice, "two")
        world.send(room, alice, "three")
        let first = try world.sync(user)
        #expect(counts(first) == [3, 0])
        world.receipt(room, bob, one)
        let second = try world.sync(user, since: first.nextBatch)
        #expect(counts(second) == [2, 0])
        let read = second.joined(room)?.at("ephemeral", "events")?.elements.first { _ in true }
        #expect(read?["type"]?.string == "m.receipt")
        #expect(read?.at("content", one, "m.read", bob, "ts") != nil)
        world.receipt(room, bob, two, type: "m.read.private")
        #expect(counts(try world.sync(user, since: second.nextBatch)) == [1, 0])
        let others = try world.sync(world.user(alice))
        let seen = others.joined(room)?.at("ephemeral", "events")
        #expect(seen?.elements.first { _ in true }?.at("content", two) == nil)
    }

    @Test("Threads have separate unread counts when the filter requests them")
    func threads() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let reply = world.send(
            room,
            alice,
            "in thread",
            relation: Relation(kind: "m.thread", eventID: root)
        )
        let filter =
            #"{"room":{"timeline":{"unread_thread_notifications":true}}}"#
        let apart = try world.sync(user, filter: filter)
        #expect(counts(apart) == [1, 0])
        let thread = apart.joined(room)?.at("unread_thread_notifications", root)
        #expect(thread?["notification_count"]?.integer == 1)
        #expect(counts(try world.sync(user)) == [2, 0])
        world.receipt(room, bob, reply, thread: ByteString(root))
        let read = try world.sync(user, filter: filter)
        #expect(read.joined(room)?["unread_thread_notifications"]?.count == 0)
        #expect(counts(read) == [1, 0])
    }

    @Test("A reaction in a thread marks the thread as read, but not the room")
    func reactionInThread() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let thread = Relation(kind: "m.thread", eventID: root)
        let reply = world.send(room, alice, "in thread", relation: thread)
        let filter = #"{"room":{"timeline":{"unread_thread_notifications":true}}}"#
        func apart(since: String? = nil) throws -> (main: [Int64?], threads: Int?, next: String) {
            let response = try world.sync(user, since: since, filter: filter)
            let threads = response.joined(room)?["unread_thread_notifications"]?.count
            return (counts(response), threads, response.nextBatch)
        }
        let before = try apart()
        #expect(before.main == [1, 0] && before.threads == 1)
        let reaction = world.draft(
            room,
            bob,
            "m.reaction",
            "{}",
            relation: Relation(kind: "m.annotation", eventID: reply)
        )
        world.append(reaction, to: room)
        for since in [before.next, nil] {
            let after = try apart(since: since)
            #expect(after.main == [1, 0] && after.threads == 0)
        }
    }

    @Test("A user's own push rules determine the unread count")
    func ownRules() throws {
        let (world, user) = world()
        world.send(room, alice, "one")
        let first = try world.sync(user)
        #expect(counts(first) == [1, 0])
        world.setAccountData(
            bob,
            "m.push_rules",
            #"{"global":{"room":[{"rule_id":"!r:t","actions":[],"enabled":true}]}}"#
        )
        world.send(room, alice, "two")
        let muted = try world.sync(user, since: first.nextBatch)
        #expect(counts(muted) == [0, 0])
        #expect(muted.at("account_data", "events").types == ["m.push_rules"])
        let rules = muted.at("account_data", "events")?.elements.first { _ in true }
        #expect(rules?.at("content", "global", "underride")?.count ?? 0 > 3)
    }

    @Test("A later receipt for an older event does not move the read position back")
    func receiptsGoForward() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        let two = world.send(room, alice, "two")
        world.send(room, alice, "three")
        world.receipt(room, bob, two)
        let since = try world.sync(user)
        #expect(counts(since) == [1, 0])
        world.receipt(room, bob, one)
        #expect(try world.sync(user, since: since.nextBatch).joined(room) == nil)
        #expect(counts(try world.sync(user)) == [1, 0])
    }

    @Test("An incremental sync returns new receipts, and an initial sync each user's latest")
    func newReceipts() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        let two = world.send(room, alice, "two")
        func visibleReceipts(_ response: JSONView) -> [[String]] {
            let event = response.joined(room)?.at("ephemeral", "events")?.elements.first { _ in true
            }
            let content = event?["content"]
            return [one, two].map { id in
                content?.at(id, "m.read")?.members.map(\.key).sorted() ?? []
            }
        }
        world.receipt(room, alice, one)
        world.receipt(room, "@carol:t", one)
        let first = try world.sync(user)
        #expect(visibleReceipts(first) == [[alice.raw, "@carol:t"], []])
        world.receipt(room, alice, two)
        let next = try world.sync(user, since: first.nextBatch)
        #expect(visibleReceipts(next) == [[], [alice.raw]])
        #expect(visibleReceipts(try world.sync(user)) == [["@carol:t"], [alice.raw]])
    }

    /// Returns the sorted thread IDs of the receipts of `user` that other users can see.
    private func visibleReceipts(_ world: SyncWorld, of user: UserID) throws -> [String] {
        let rows = world.makeView().home(of: room)
        return try rows.receipts(in: #require(try rows.room(room)), since: .zero)
            .filter { $0.userID == user }.map(\.thread.raw).sorted()
    }

    @Test("An unthreaded receipt replaces the thread receipts that it covers")
    func wholeRoom() throws {
        let (world, user) = world()
        let roots = (0..<3).map { world.send(room, alice, "\($0)") }
        for root in roots { world.receipt(room, bob, root, thread: ByteString(root)) }
        world.receipt(room, bob, roots[0], thread: "main")
        world.receipt(room, bob, roots[0], type: "m.read.private", thread: "main")
        #expect(try visibleReceipts(world, of: bob).count == 5)
        world.receipt(room, bob, roots[1])
        #expect(try visibleReceipts(world, of: bob) == ["", roots[2].raw, "main"].sorted())
        #expect(counts(try world.sync(user)) == [1, 0])
    }

    @Test("The oldest thread receipt is evicted at the limit, and its thread stays read")
    func threadsMax() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let thread = Relation(kind: "m.thread", eventID: root)
        let reply = world.send(room, alice, "in thread", relation: thread)
        world.receipt(room, bob, reply, thread: ByteString(root))
        let last = world.send(room, alice, "last")
        let position = try #require(try world.makeView().home(of: room).location(of: last)).position
            .raw
        func read(_ threads: Range<Int>) {
            let receipts = threads.map {
                Receipt(
                    userID: bob,
                    type: "m.read",
                    thread: "$t\($0)",
                    eventID: last,
                    position: position,
                    timestamp: 0
                )
            }
            world.apply(
                [.receiptsSet(ReceiptsSet(roomID: room, receipts: receipts))],
                in: world.map.partition(of: room)
            )
        }
        read(1..<Receipt.threadsMax)
        #expect(try visibleReceipts(world, of: bob).count == Receipt.threadsMax)
        #expect(counts(try world.sync(user)) == [2, 0])
        read(Receipt.threadsMax..<Receipt.threadsMax + 1)
        let left = try visibleReceipts(world, of: bob)
        #expect(left.count == Receipt.threadsMax && !left.contains(root.raw) && !left.contains(""))
        #expect(counts(try world.sync(user)) == [1, 0])
        // A later unthreaded receipt replaces the implicit one that the eviction created.
        world.receipt(room, bob, last)
        #expect(try visibleReceipts(world, of: bob) == [""])
    }

    @Test("The cost of a thread receipt does not grow with the number of threads already read")
    func threadByThread() async throws {
        let (world, user) = world()
        let roots = (0..<300).map { world.send(room, alice, "\($0)") }
        let view = try await world.latest
        func cost(_ threads: ArraySlice<EventID>) throws -> [Int] {
            var positions: [UInt64] = []
            let queryReads = try world.reads.during {
                for root in threads {
                    positions.append(
                        try view.receiptTarget(
                            roomID: room,
                            eventID: root,
                            thread: ByteString(root),
                            by: user
                        )
                    )
                }
            }
            #expect(positions == positions.sorted())
            let applyReads = world.applyReads.during {
                for root in threads { world.receipt(room, bob, root, thread: ByteString(root)) }
            }
            return [queryReads, applyReads]
        }
        let first = try cost(roots[..<10])
        _ = try cost(roots[10..<290])
        let last = try cost(roots[290...])
        #expect(first == last && last[0] <= 50)
        #expect(try visibleReceipts(world, of: bob).count == 300)
    }

    @Test("A repeated receipt causes no sync update")
    func sameAgain() throws {
        let (world, user) = world()
        let event = world.send(room, alice, "one")
        world.receipt(room, bob, event)
        let since = try world.sync(user).nextBatch
        world.receipt(room, bob, event)
        #expect(try world.sync(user, since: since).joined(room) == nil)
    }

    /// Returns the counts that a restarted node computes.
    private func fresh(_ world: SyncWorld, _ user: Requester) throws -> [Int64?] {
        let (service, _) = world.restarted()
        return counts(
            try JSONDocument(parsing: service.sync(SyncRequest(requester: user))).root
        )
    }

    @Test("Sending a message marks the earlier events of its thread as read")
    func sendingMarksRead() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let thread = Relation(kind: "m.thread", eventID: root)
        world.send(room, alice, "in thread", relation: thread)
        let first = try world.sync(user)
        #expect(counts(first) == [2, 0])
        world.send(room, bob, "I am here")
        world.send(room, alice, "welcome")
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [2, 0])
        #expect(try fresh(world, user) == [2, 0])
        world.send(room, bob, "me too", relation: thread)
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [1, 0])
        #expect(try fresh(world, user) == [1, 0])
        // A display name change is sent to all rooms at once, so it does not mark any room as read.
        world.member(room, bob, "join")
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [1, 0])
    }

    @Test("A redacted event no longer counts as unread, before or after a restart")
    func redaction() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        world.send(room, alice, "two")
        let first = try world.sync(user)
        #expect(counts(first) == [2, 0])
        world.redact(room, alice, one)
        // The redaction is also an event, but it causes no notification.
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [1, 0])
        #expect(try fresh(world, user) == [1, 0])
    }

    @Test("Redacting one of 5,000 counted events recounts at most 256 of them")
    func redactionInCrowd() {
        var chunks = UnreadChunks()
        func position(_ number: Int) -> StreamPosition {
            StreamPosition(LogIndex(UInt64(number)), 0)
        }
        for number in 1...5_000 {
            var chunk = UnreadChunks.UnreadChunk(position(number))
            chunk.counts.add(thread: nil, highlights: false)
            chunks.add([chunk])
        }
        #expect(chunks.counts.total.notifications == 5_000)
        var counted = 0
        chunks.recount([position(2_000)]) { from, to in
            #expect(from <= position(2_000) && position(2_000) < to)
            let events = Int(to.index.raw - from.index.raw) + 1
            counted += events
            var counts = UnreadCounts()
            for _ in 1..<events { counts.add(thread: nil, highlights: false) }
            return counts
        }
        #expect((1...256).contains(counted))
        #expect(chunks.counts.total.notifications == 4_999)
    }

    @Test(
        "A user's redacted message no longer marks earlier events as read, as after a restart"
    )
    func ownRedaction() throws {
        let (world, user) = world()
        for number in 0..<100 { world.send(room, alice, "\(number)") }
        let own = world.send(room, bob, "mine")
        world.send(room, alice, "last")
        let first = try world.sync(user)
        #expect(counts(first) == [1, 0])
        world.redact(room, alice, own)
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [101, 0])
        #expect(try fresh(world, user) == [101, 0])
    }

    @Test("Unread counts are the same after a restart, over a random history")
    func restart() throws {
        let (world, user) = world()
        var generator = SeededGenerator(seed: 5)
        var events: [EventID] = []
        var since = try world.sync(user).nextBatch
        for _ in 0..<300 {
            switch generator.next() % 10 {
            case 0: world.send(room, bob, "mine")
            case 1 where !events.isEmpty:
                world.redact(room, alice, events[Int(generator.next() % UInt64(events.count))])
            case 2 where !events.isEmpty:
                world.receipt(
                    room,
                    bob,
                    events[Int(generator.next() % UInt64(events.count))],
                    thread: ["", "main", "main", ByteString(events[0])][Int(generator.next() % 4)]
                )
            case 3 where !events.isEmpty:
                world.send(
                    room,
                    generator.next() % 3 == 0 ? bob : alice,
                    "reply",
                    relation: Relation(kind: "m.thread", eventID: events[0])
                )
            case 4:
                let level = generator.next() % 2 * 60
                world.setState(
                    room,
                    alice,
                    "m.room.power_levels",
                    #"{"users":{"@alice:t":100},"notifications":{"room":\#(level)}}"#
                )
            case 5:
                let event = world.draft(
                    room,
                    "@carol:t",
                    "m.room.message",
                    #"{"body":"all","m.mentions":{"room":true},"msgtype":"m.text"}"#
                )
                world.append(event, to: room)
                events.append(event.eventID)
            default: events.append(world.send(room, alice, "theirs"))
            }
            guard generator.next() % 3 == 0 else { continue }
            since = try world.sync(user, since: since).nextBatch
            #expect(counts(try world.sync(user)) == (try fresh(world, user)))
        }
    }

    @Test("Counting unread events does not decrypt events that were already read")
    func readEventsNotDecrypted() throws {
        let (world, user) = world()
        let last = world.send(room, "@carol:t", "read")
        world.send(room, bob, "mine")
        world.receipt(room, bob, last, thread: "main")
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "unread")
        world.service.clearDecryptedCaches()
        // Decrypting Carol's message would now have to wait for her key.
        _ = world.hideKey(of: "@carol:t" as UserID)
        #expect(counts(try world.sync(user, since: since)) == [1, 0])
    }

    @Test(
        "Events sent while a user was absent count as read on rejoining, with or without a restart"
    )
    func rejoining() throws {
        let (world, user) = world()
        world.send(room, alice, "seen")
        #expect(counts(try world.sync(user)) == [1, 0])
        world.member(room, bob, "leave")
        for number in 0..<5 { world.send(room, alice, "\(number)") }
        world.member(room, bob, "join")
        #expect(counts(try world.sync(user)) == [0, 0])
        world.send(room, alice, "welcome back")
        #expect(counts(try world.sync(user)) == [1, 0])
        #expect(try fresh(world, user) == [1, 0])
    }
}
