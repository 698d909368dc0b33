import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Reading
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

@Suite("Unread counts")
struct UnreadTests {
    private func counts(_ answer: JSONView) -> [Int64?] {
        let unread = answer.joined(room)?["unread_notifications"]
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

    @Test("Others' messages count since one came or spoke, joins do not; mentions stand out")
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

    @Test("A receipt takes back what is read, private or not")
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

    @Test("Threads are counted apart when the filter asks")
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

    @Test("Who reacts in a thread has read the thread, not the room")
    func reactionInThread() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let thread = Relation(kind: "m.thread", eventID: root)
        let reply = world.send(room, alice, "in thread", relation: thread)
        let filter = #"{"room":{"timeline":{"unread_thread_notifications":true}}}"#
        func apart(since: String? = nil) throws -> (main: [Int64?], threads: Int?, next: String) {
            let answer = try world.sync(user, since: since, filter: filter)
            let threads = answer.joined(room)?["unread_thread_notifications"]?.count
            return (counts(answer), threads, answer.nextBatch)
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

    @Test("A user's own push rules decide")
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

    @Test("What was read stays read, whatever a slower device says later")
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

    @Test("A sync tells the receipts that are new, a first one the latest of each")
    func newReceipts() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        let two = world.send(room, alice, "two")
        func told(_ answer: JSONView) -> [[String]] {
            let event = answer.joined(room)?.at("ephemeral", "events")?.elements.first { _ in true }
            let content = event?["content"]
            return [one, two].map { id in
                content?.at(id, "m.read")?.members.map(\.key).sorted() ?? []
            }
        }
        world.receipt(room, alice, one)
        world.receipt(room, "@carol:t", one)
        let first = try world.sync(user)
        #expect(told(first) == [[alice.raw, "@carol:t"], []])
        world.receipt(room, alice, two)
        let next = try world.sync(user, since: first.nextBatch)
        #expect(told(next) == [[], [alice.raw]])
        #expect(told(try world.sync(user)) == [["@carol:t"], [alice.raw]])
    }

    /// What others are told of a user's receipts: threads and events.
    private func told(_ world: SyncWorld, of user: UserID) throws -> [String] {
        let rows = world.look().home(of: room)
        return try rows.receipts(in: #require(try rows.room(room)), since: .zero)
            .filter { $0.userID == user }.map(\.thread.raw).sorted()
    }

    @Test("Who reads a room as a whole has read its threads")
    func wholeRoom() throws {
        let (world, user) = world()
        let roots = (0..<3).map { world.send(room, alice, "\($0)") }
        for root in roots { world.receipt(room, bob, root, thread: ByteString(root)) }
        world.receipt(room, bob, roots[0], thread: "main")
        world.receipt(room, bob, roots[0], type: "m.read.private", thread: "main")
        #expect(try told(world, of: bob).count == 5)
        world.receipt(room, bob, roots[1])
        #expect(try told(world, of: bob) == ["", roots[2].raw, "main"].sorted())
        #expect(counts(try world.sync(user)) == [1, 0])
    }

    @Test("Of too many threads the oldest gives way, and stays read")
    func threadsMax() throws {
        let (world, user) = world()
        let root = world.send(room, alice, "root")
        let thread = Relation(kind: "m.thread", eventID: root)
        let reply = world.send(room, alice, "in thread", relation: thread)
        world.receipt(room, bob, reply, thread: ByteString(root))
        let last = world.send(room, alice, "last")
        let place = try #require(try world.look().home(of: room).location(of: last)).position.raw
        func read(_ threads: Range<Int>) {
            let receipts = threads.map {
                Receipt(
                    userID: bob,
                    type: "m.read",
                    thread: "$t\($0)",
                    eventID: last,
                    position: place,
                    timestamp: 0
                )
            }
            world.apply(
                [.receiptsSet(ReceiptsSet(roomID: room, receipts: receipts))],
                in: world.map.partition(of: room)
            )
        }
        read(1..<Receipt.threadsMax)
        #expect(try told(world, of: bob).count == Receipt.threadsMax)
        #expect(counts(try world.sync(user)) == [2, 0])
        read(Receipt.threadsMax..<Receipt.threadsMax + 1)
        let left = try told(world, of: bob)
        #expect(left.count == Receipt.threadsMax && !left.contains(root.raw) && !left.contains(""))
        #expect(counts(try world.sync(user)) == [1, 0])
        // What is said of the whole room later takes the place of what nobody said.
        world.receipt(room, bob, last)
        #expect(try told(world, of: bob) == [""])
    }

    @Test("To read one more thread takes no look at those that were read before")
    func threadByThread() async throws {
        let (world, user) = world()
        let roots = (0..<300).map { world.send(room, alice, "\($0)") }
        let view = try await world.latest
        func cost(_ threads: ArraySlice<EventID>) throws -> [Int] {
            var places: [UInt64] = []
            let asked = try world.reads.during {
                for root in threads {
                    places.append(
                        try view.receiptTarget(
                            roomID: room,
                            eventID: root,
                            thread: ByteString(root),
                            by: user
                        )
                    )
                }
            }
            #expect(places == places.sorted())
            let folded = world.folds.during {
                for root in threads { world.receipt(room, bob, root, thread: ByteString(root)) }
            }
            return [asked, folded]
        }
        let first = try cost(roots[..<10])
        _ = try cost(roots[10..<290])
        let last = try cost(roots[290...])
        #expect(first == last && last[0] <= 50)
        #expect(try told(world, of: bob).count == 300)
    }

    @Test("A receipt that says nothing new wakes nobody")
    func sameAgain() throws {
        let (world, user) = world()
        let event = world.send(room, alice, "one")
        world.receipt(room, bob, event)
        let since = try world.sync(user).nextBatch
        world.receipt(room, bob, event)
        #expect(try world.sync(user, since: since).joined(room) == nil)
    }

    /// What a node that just started counts.
    private func fresh(_ world: SyncWorld, _ user: Requester) throws -> [Int64?] {
        let (service, _) = world.restarted()
        return counts(
            try JSONDocument(parsing: service.sync(SyncRequest(requester: user))).root
        )
    }

    @Test("Who speaks has read what was said before, in that thread")
    func speaking() throws {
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
        // A new name is in every room at once, read or not.
        world.member(room, bob, "join")
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [1, 0])
    }

    @Test("What was taken back no longer counts, before a restart as after it")
    func redaction() throws {
        let (world, user) = world()
        let one = world.send(room, alice, "one")
        world.send(room, alice, "two")
        let first = try world.sync(user)
        #expect(counts(first) == [2, 0])
        world.redact(room, alice, one)
        // The redaction is an event too, which notifies nobody.
        #expect(counts(try world.sync(user, since: first.nextBatch)) == [1, 0])
        #expect(try fresh(world, user) == [1, 0])
    }

    @Test("Where one of 5,000 counted events is taken back, few are counted again")
    func redactionInCrowd() {
        var pieces = UnreadPieces()
        func position(_ number: Int) -> StreamPosition {
            StreamPosition(LogIndex(UInt64(number)), 0)
        }
        for number in 1...5_000 {
            var piece = UnreadPieces.Piece(position(number))
            piece.counts.add(thread: nil, highlights: false)
            pieces.add([piece])
        }
        #expect(pieces.counts.total.notifications == 5_000)
        var counted = 0
        pieces.renew([position(2_000)]) { from, to in
            #expect(from <= position(2_000) && position(2_000) < to)
            let events = Int(to.index.raw - from.index.raw) + 1
            counted += events
            var counts = UnreadCounts()
            for _ in 1..<events { counts.add(thread: nil, highlights: false) }
            return counts
        }
        #expect((1...256).contains(counted))
        #expect(pieces.counts.total.notifications == 4_999)
    }

    @Test(
        "Whose word is taken back is not known to have read what was before it, as after a restart"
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

    @Test("Counts are the same after a restart, whatever happened before")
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

    @Test("What is read is not opened to count the rest")
    func unopened() throws {
        let (world, user) = world()
        let last = world.send(room, "@carol:t", "read")
        world.send(room, bob, "mine")
        world.receipt(room, bob, last, thread: "main")
        let since = try world.sync(user).nextBatch
        world.send(room, alice, "unread")
        world.service.forgetOpenedContent()
        // Whoever opened what she said would have to wait for her key.
        _ = world.hideKey(of: "@carol:t" as UserID)
        #expect(counts(try world.sync(user, since: since)) == [1, 0])
    }

    @Test("What was said while one was away counts as read on coming back, before a restart too")
    func comingBack() throws {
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
