import ChangeFeeds
import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the search index and its writer. A read service without an index is the reference.
@Suite("Search index")
final class SearchIndexTests {
    private static let quietMilliseconds: UInt64 = 5_000

    private let world = SyncWorld()
    private let store = MemoryKeyValueStore(families: [])
    private let writer: SearchIndexWriter
    private let room: RoomID
    private var now = MonotonicTime.zero

    init() throws {
        room = world.neighbour(of: alice, apart: true)
        world.room(room, by: alice)
        writer = SearchIndexWriter(
            world.service,
            feed: world.feed,
            quietMilliseconds: Self.quietMilliseconds
        )
        writer.use(try SearchIndex(store))
    }

    /// Runs the writer until the index is complete.
    private func settle(_ other: SearchIndexWriter? = nil, onlyRemovals: Bool = false) throws {
        let writer = other ?? self.writer
        for _ in 0..<1_000 where writer.pendingRooms > 0 {
            _ = try writer.work(now: now, onlyRemovals: onlyRemovals)
            now = now.adding(milliseconds: Self.quietMilliseconds)
        }
        try #require(writer.pendingRooms == 0)
    }

    private func fill(_ count: Int) {
        for number in 0..<count { world.send(room, alice, "filler \(number)") }
    }

    @discardableResult
    private func edit(_ event: EventID, by sender: UserID = alice, _ text: String) -> EventID {
        let content =
            #"{"body":"*","m.new_content":{"body":"\#(text)"},"#
            + #""m.relates_to":{"event_id":"\#(event)","rel_type":"m.replace"}}"#
        let relation = Relation(kind: Relation.replacement, eventID: event)
        let draft = world.draft(room, sender, "m.room.message", content, relation: relation)
        world.append(draft, to: room)
        return draft.eventID
    }

    private func expire(_ events: some Sequence<EventID>) throws {
        let rows = world.makeView().home(of: room)
        let positions = try events.map { try #require(try rows.location(of: $0)).position }
        let end = try #require(positions.last).next
        world.apply(
            [.eventsExpired(EventsExpired(roomID: room, positions: positions, end: end))],
            in: world.map.partition(of: room)
        )
    }

    /// Returns the hits of a search, and the number of state rows that it read.
    private func search(
        _ term: String,
        with service: ReadService? = nil
    ) async throws -> (hits: [EventID], reads: Int) {
        let body = #"{"search_term":"\#(term)","order_by":"recent","filter":{"limit":500}}"#
        let request = try SearchRequest(
            parsing: try JSONDocument(parsing: Array(body.utf8)).root,
            nextBatch: nil
        )
        let before = world.reads.count
        let view = try await (service ?? world.service).latestOfAll()
        let bytes = try await view.search(request, by: world.user(alice))
        let root = try JSONDocument(parsing: bytes).root
        let page = root.at("search_categories", "room_events") ?? root
        #expect(page["next_batch"] == nil)
        let hits = try #require(page["results"]).elements.compactMap {
            $0.at("result", "event_id")?.string.map(EventID.init(trusted:))
        }
        return (hits, world.reads.count - before)
    }

    private func contents(of store: MemoryKeyValueStore) throws -> [String] {
        try store.rows(in: .default).map { hexadecimal($0.key) + " " + hexadecimal($0.value) }
    }

    /// Returns the rows of an index that is built from nothing.
    private func rebuiltContents() throws -> [String] {
        let (service, feed) = world.restarted()
        let other = SearchIndexWriter(service, feed: feed, quietMilliseconds: 0)
        let store = MemoryKeyValueStore(families: [])
        other.use(try SearchIndex(store))
        try settle(other)
        return try contents(of: store)
    }

    /// The filter was computed with Python's `hmac` and `openssl mac SIPHASH`.
    @Test("A block and a progress row have the documented bytes")
    func goldenBytes() throws {
        let event = world.send(room, alice, "abcd")
        try settle()
        let partition = hexadecimal([0, UInt8(world.map.partition(of: room).raw)])
        let (id, time) = (hexadecimal(Array(room.utf8)), "98c895ffbc31")
        let rows = try contents(of: store)
        try #require(rows.count == 2)
        let block = [
            "02", partition, "05", id, "01", "0000000000000000", " ",
            "01", "00000014", "8110", time, "08", "40616c6963653a74", "020101",
            "0002c85189000413",
        ]
        #expect(rows[1] == block.joined())
        // The tokenizer version, which depends on ICU, lies between these two parts.
        #expect(rows[0].hasPrefix("01" + partition + id + " 01"))
        let progress = ["0101", "8110", "2c", hexadecimal(Array(event.utf8)), "00", "8060", "0033"]
        #expect(rows[0].hasSuffix(progress.joined()))
        #expect(writer.index?.bytes == rows.reduce(0) { $0 + $1.utf8.count / 2 })
    }

    @Test(
        "Searches equal a scan whatever the writer's lag, and the final index equals a rebuilt one",
        arguments: UInt64(0)..<3
    )
    func noFalseNegatives(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        world.member(room, bob, "join")
        let (scan, _) = world.restarted()
        var events: [(id: EventID, sender: UserID)] = []
        var hitCount = 0
        func word() -> String { "word\(random.next() % 150)x 数据库" }
        for _ in 0..<1_000 {
            let old = events.randomElement(using: &random)
            switch (random.next() % 40, old) {
            case (0..<5, let old?):
                events.append((edit(old.id, by: old.sender, word()), old.sender))
            case (5..<8, let old?): world.redact(room, old.sender, old.id)
            case (8, _): world.setState(room, alice, "m.room.topic", #"{"topic":"\#(word())"}"#)
            case (9, _):
                now = now.adding(milliseconds: random.next() % (2 * Self.quietMilliseconds))
                for _ in 0..<2 {
                    _ = try writer.work(now: now)
                    now = now.adding(milliseconds: random.next() % (2 * Self.quietMilliseconds))
                }
            case (10, _):
                let term = "word\(random.next() % 150)x"
                let expected = try await search(term, with: scan).hits
                #expect(try await search(term).hits == expected)
                hitCount += expected.count
            default:
                let sender = random.next() % 2 == 0 ? alice : bob
                events.append((world.send(room, sender, word()), sender))
            }
        }
        #expect(hitCount > 10)
        try settle()
        #expect(try contents(of: store) == rebuiltContents())
        #expect(try SearchIndex(store).bytes == writer.index?.bytes)
    }

    @Test("A search skips the blocks that lack a word, and finds an edit that is not indexed yet")
    func lateEdit() async throws {
        let original = world.send(room, alice, "before")
        fill(800)
        try settle()
        #expect(try await search("afterwards").reads < 50)
        edit(original, "afterwards")
        let (hits, reads) = try await search("afterwards")
        #expect(hits == [original] && reads < 400)
    }

    @Test("A sender with more edits than a block can hold is a candidate for every word")
    func manyEdits() async throws {
        let original = world.send(room, alice, "first")
        let last = world.send(room, alice, "second")
        edit(last, "needle")
        for number in 0..<600 { edit(original, "version \(number)") }
        try settle()
        #expect(try await search("needle").hits == [last])
    }

    @Test("A message under a later epoch of the room's key is found")
    func keyEpochs() async throws {
        let first = world.send(room, alice, "needle")
        world.keyEpoch = 2
        let second = world.send(room, alice, "needle thread")
        try settle()
        #expect(try await search("needle").hits == [second, first])
        #expect(try await search("thread").hits == [second])
    }

    @Test("A busy room's partial block is written only when the room has become quiet")
    func partialBlocks() throws {
        try settle()
        let batches = store.statistics.batches
        for _ in 0..<20 {
            fill(1)
            now = now.adding(milliseconds: 1_000)
            _ = try writer.work(now: now)
        }
        #expect(store.statistics.batches == batches && writer.pendingRooms == 1)
        fill(256)
        _ = try writer.work(now: now)
        #expect(store.statistics.batches > batches && writer.pendingRooms == 1)
        try settle()
    }

    @Test("A busy node defers new messages, but not a redaction, an expiry or an erasure")
    func busyNode() throws {
        let (expiring, redacted) = (world.send(room, alice, "one"), world.send(room, alice, "two"))
        try settle(onlyRemovals: true)
        let batches = store.statistics.batches
        fill(300)
        #expect(try !writer.work(now: now, onlyRemovals: true))
        #expect(store.statistics.batches == batches && writer.pendingRooms == 1)
        world.redact(room, alice, redacted)
        try settle(onlyRemovals: true)
        try expire([expiring])
        try settle(onlyRemovals: true)
        world.destroyKey(of: room)
        try settle(onlyRemovals: true)
        #expect(try contents(of: store).isEmpty)
    }

    @Test("Redaction and expiry remove the text from blocks that were already written")
    func removal() async throws {
        let expiring = world.send(room, alice, "expiring")
        let redacted = world.send(room, alice, "redacted")
        let edited = world.send(room, alice, "kept")
        fill(300)
        let change = edit(edited, "withdrawn")
        fill(300)
        try settle()
        let terms = ["expiring", "redacted", "withdrawn"]
        for term in terms { #expect(try await search(term).reads > 200) }
        world.redact(room, alice, redacted)
        world.redact(room, alice, change)
        try settle()
        for term in terms.dropFirst() { #expect(try await search(term).reads < 50) }
        try expire([expiring])
        try settle()
        #expect(try await search("expiring").reads < 50)
        #expect(try await search("kept").hits == [edited])
    }

    @Test(
        "Before a block is rebuilt, a removed word causes the same reads as an absent word",
        arguments: ["expiring", "redacted", "withdrawn"]
    )
    func staleBlock(term: String) async throws {
        let expiring = world.send(room, alice, "expiring")
        let redacted = world.send(room, alice, "redacted")
        let edited = world.send(room, alice, "kept")
        fill(300)
        let change = edit(edited, "withdrawn")
        fill(300)
        try settle()
        if term == "expiring" {
            try expire([expiring])
        } else {
            world.redact(room, alice, term == "redacted" ? redacted : change)
        }
        // The first search fills the caches, so that the next two are comparable.
        _ = try await search("nowhere")
        let absent = try await search("nowhere")
        let removed = try await search(term)
        #expect(removed.hits.isEmpty && removed.reads == absent.reads)
        // Only the first of the three blocks is scanned.
        #expect(absent.reads > 200 && absent.reads < 500)
    }

    @Test("A message and an edit that expire before earlier events are removed from their blocks")
    func earlyExpiry() async throws {
        let edited = world.send(room, alice, "kept")
        fill(300)
        (world.recordsArrivals, world.backdatedTo) = (true, 5)
        let events = [world.send(room, alice, "expiring"), edit(edited, "withdrawn")]
        fill(300)
        try settle()
        for event in events { try world.expireEarly(event, in: room) }
        for isSettled in [false, true] {
            if isSettled { try settle() }
            #expect(try await search("kept").hits == [edited])
            let absent = try await search("nowhere").reads
            #expect((absent < 50) == isSettled)
            for term in ["expiring", "withdrawn"] {
                #expect(try await search(term).reads == absent)
            }
        }
    }

    @Test("The index stays in use when its last event expires early and another event follows")
    func lastIndexedEventExpiresEarly() async throws {
        fill(600)
        (world.recordsArrivals, world.backdatedTo) = (true, 5)
        let old = world.send(room, alice, "needle")
        try settle()
        try world.expireEarly(old, in: room)
        let new = world.send(room, alice, "needle")
        let found = try await search("needle")
        #expect(found.hits == [new] && found.reads < 400)
        try settle()
        #expect(try await search("needle").hits == [new])
    }

    @Test("The index becomes complete when the last message expires before it is indexed")
    func expiredBeforeIndexing() throws {
        try settle()
        try expire([world.send(room, alice, "brief")])
        try settle()
        #expect(try contents(of: store) == rebuiltContents())
    }

    @Test("After a sender's key is destroyed, the unchanged blocks nominate none of their messages")
    func erasedUser() async throws {
        world.member(room, bob, "join")
        let event = world.send(room, bob, "secret")
        fill(300)
        try settle()
        let (rows, before) = (try contents(of: store), try await search("secret"))
        #expect(before.hits == [event] && before.reads > 200)
        world.destroyKey(of: bob)
        let after = try await search("secret")
        #expect(after.hits.isEmpty && after.reads < 50)
        #expect(try contents(of: store) == rows)
    }

    @Test("The rows of a room are deleted when its key is destroyed")
    func erasedRoom() throws {
        fill(300)
        try settle()
        #expect(try contents(of: store).count == 3)
        world.destroyKey(of: room)
        try settle()
        #expect(try contents(of: store).isEmpty && writer.index?.bytes == 0)
    }

    @Test("A key that has not arrived delays the writer and loses no message")
    func absentKey() async throws {
        world.member(room, bob, "join")
        let event = world.send(room, bob, "needle")
        let restore = world.hideKey(of: bob)
        _ = try writer.work(now: now)
        #expect(writer.pendingRooms == 1)
        restore()
        try settle()
        #expect(try await search("needle").hits == [event])
    }

    @Test(
        "An index of another timeline or history is not used, and is replaced",
        arguments: [(timeline: UInt64(2), skipsEventID: false), (timeline: 1, skipsEventID: true)]
    )
    func foreignIndex(timeline: UInt64, skipsEventID: Bool) async throws {
        let other = SyncWorld(settings: ReadSettings(serverName: "t", timelineNumber: timeline))
        other.room(room, by: alice)
        if skipsEventID { _ = other.draft(room, alice, "m.room.message", "{}") }
        other.send(room, alice, "different")
        other.room("!gone:t", by: alice)
        let otherWriter = SearchIndexWriter(other.service, feed: other.feed, quietMilliseconds: 0)
        otherWriter.use(try SearchIndex(store))
        try settle(otherWriter)

        let event = world.send(room, alice, "needle")
        writer.use(try SearchIndex(store))
        #expect(try await search("needle").hits == [event])
        try settle()
        #expect(try contents(of: store) == rebuiltContents())
    }

    @Test(
        "Results are correct at each step of the rebuild after the rules or ICU have changed",
        arguments: [UInt64(1) << 32, 1 << 24]
    )
    func otherTokenizer(versionDifference: UInt64) async throws {
        let rooms = [room, "!second:t"]
        world.room(rooms[1], by: alice)
        var expected = Set(rooms.map { world.send($0, alice, "Müller") })
        try settle()
        func changeRows(
            _ change: (_ isProgress: Bool, _ value: inout [UInt8]) throws -> Void
        ) throws {
            var batch = WriteBatch()
            for row in try store.rows(in: .default) {
                var value = row.value
                try change(row.key[0] == 1, &value)
                batch.put(row.key, value, in: .default)
            }
            try store.write(batch, sync: false)
            writer.use(try SearchIndex(store))
        }
        // Filters from other rules lack the query's tokens, so using them loses messages.
        try changeRows { isProgress, value in
            if !isProgress { for index in (5 + Int(value[4]))..<value.count { value[index] = 0 } }
        }
        try #require(try await search("Mueller").hits.isEmpty)
        try changeRows { isProgress, value in
            guard isProgress else { return }
            var (old, new) = (ByteReader(value), ByteWriter())
            new.u8(try old.u8())
            new.varint(try old.varint() - versionDifference)
            value = new.bytes + old.rest()
        }
        for _ in 0..<4 {
            #expect(try await Set(search("Mueller").hits) == expected)
            var turns = 0
            _ = try writer.work(now: now) {
                turns += 1
                return turns > 1
            }
            expected.insert(world.send(room, alice, "Mueller"))
        }
        try settle()
        #expect(try await Set(search("Müller").hits) == expected)
        #expect(try contents(of: store) == rebuiltContents())
    }

    @Test("A block that cannot be decoded loses no hit, and the writer reports it")
    func corruptBlock() async throws {
        let event = world.send(room, alice, "needle")
        try settle()
        var batch = WriteBatch()
        batch.put(try #require(try store.rows(in: .default).last).key, [1, 0], in: .default)
        try store.write(batch, sync: false)
        #expect(try await search("needle").hits == [event])
        #expect(writer.pendingRooms == 1)
        #expect(throws: SearchIndex.Failure.self) { try writer.work(now: now) }
    }
}
