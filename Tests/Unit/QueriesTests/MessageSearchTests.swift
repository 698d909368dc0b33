import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

extension SyncWorld {
    fileprivate convenience init(workMax: Int) {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.searchWorkMax = workMax
        self.init(settings: settings)
    }

    /// Returns one page. `criteria` holds the members of `room_events`.
    fileprivate func search(
        _ criteria: String,
        by reader: UserID,
        from token: String? = nil
    ) async throws -> JSONView {
        let body = try JSONDocument(parsing: "{\(criteria)}").root
        let request = try SearchRequest(parsing: body, nextBatch: token)
        let bytes = try await latest.search(request, by: user(reader))
        return try JSONDocument(parsing: bytes).root
    }

    /// Returns the event IDs of all pages.
    fileprivate func searchAll(
        _ criteria: String,
        by reader: UserID,
        from first: String? = nil
    ) async throws -> [String] {
        var found: [String] = []
        var token = first
        var tokens: Set<String> = []
        while true {
            let page = try await search(criteria, by: reader, from: token)
            found += page.resultIDs
            token = page["next_batch"]?.string
            guard let token else { return found }
            try #require(tokens.insert(token).inserted, "A page made no progress")
        }
    }

    fileprivate func edit(_ target: EventID, to text: String) -> EventID {
        clock.withLock { $0 = $0.adding(milliseconds: 10) }
        let content =
            #"{"body":"* fallback","m.new_content":{"body":"\#(text)"},"#
            + #""m.relates_to":{"event_id":"\#(target)","rel_type":"m.replace"}}"#
        let relation = Relation(kind: Relation.replacement, eventID: target)
        let event = draft("!r:t", alice, "m.room.message", content, relation: relation)
        append(event, to: "!r:t")
        return event.eventID
    }
}

extension JSONView {
    fileprivate var resultIDs: [String] {
        self["results"]?.elements.compactMap { $0.at("result", "event_id")?.string } ?? []
    }
}

private func recent(_ term: String, limit: Int = 10) -> String {
    #""search_term":"\#(term)","order_by":"recent","filter":{"limit":\#(limit)}"#
}

/// Tests of the scan, the paging and the visibility rules of message search.
@Suite("Message search")
struct MessageSearchTests {
    @Test(
        "Pages are complete and distinct with equal timestamps and with clock skew",
        arguments: [1, 40, 100_000],
        ["recent", "rank"]
    )
    func paging(workMax: Int, order: String) async throws {
        let world = SyncWorld(workMax: workMax)
        let rooms = (0..<7).map { RoomID(trusted: "!r\($0):t") }
        for room in rooms { world.room(room, by: alice) }
        var random = SeededGenerator(seed: 35)
        var expected: [RoomID: [String]] = [:]
        for number in 0..<300 {
            let skew = random.next() % 4 == 0 ? random.next() % 900 : 0
            let time = 1_700_000_001_000 + UInt64(number / 3) * 100 - skew
            world.clock.withLock { $0 = WallTime(milliseconds: time) }
            let room = rooms[Int(random.next() % 7)]
            let isHit = random.next() % 3 == 0
            let padding = String(repeating: " x", count: number % 5)
            let event = world.send(room, alice, isHit ? "needle" + padding : "hay")
            if isHit { expected[room, default: []].insert(event.raw, at: 0) }
        }
        let criteria = #""search_term":"needle","order_by":"\#(order)","filter":{"limit":3}"#
        let found = try await world.searchAll(criteria, by: alice)
        #expect(found.sorted() == expected.values.joined().sorted())
        guard order == "recent" else { return }
        for events in expected.values { #expect(found.filter { events.contains($0) } == events) }
    }

    @Test("The pages of one room are complete after the clock was set back by an hour")
    func clockSetBack() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let sent = (0..<40).map { (number: UInt64) in
            let time = 1_700_000_000_000 + number % 20 * 180_000
            world.clock.withLock { $0 = WallTime(milliseconds: time) }
            return world.send(room, alice, "needle").raw
        }
        let found = try await world.searchAll(recent("needle", limit: 3), by: alice)
        #expect(found == sent.reversed())
    }

    @Test("The rank order sorts 500 hits at a time and returns all of them")
    func rankWindows() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let sent = (0..<620).map {
            world.send(room, alice, $0 % 100 == 10 ? "needle" : "a needle in hay").raw
        }
        let criteria = #""search_term":"needle","filter":{"limit":130}"#
        #expect(try await world.search(criteria, by: alice)["count"]?.integer == 500)
        let found = try await world.searchAll(criteria, by: alice)
        #expect(found.sorted() == sent.sorted())
        #expect(Array(found[..<5]) == [610, 510, 410, 310, 210].map { sent[$0] })
        #expect(Array(found[500..<502]) == [sent[110], sent[10]])
    }

    @Test("A node with a lower work limit completes the rank window that another node began")
    func rankOnSlowerNode() async throws {
        // Both worlds apply the same entries, as two replicas do.
        let worlds = [SyncWorld(), SyncWorld(workMax: 1)]
        var sent: [String] = []
        for world in worlds {
            world.room(room, by: alice)
            sent = (0..<30).map {
                world.send(room, alice, "needle" + String(repeating: " x", count: $0 % 7)).raw
            }
        }
        let criteria = #""search_term":"needle","filter":{"limit":8}"#
        let first = try await worlds[0].search(criteria, by: alice)
        let token = try #require(first["next_batch"]?.string)
        let rest = try await worlds[1].searchAll(criteria, by: alice, from: token)
        #expect((first.resultIDs + rest).sorted() == sent.sorted())
    }

    @Test("A hidden, a redacted and an absent word give identical pages", arguments: [1, 100_000])
    func hiddenWords(workMax: Int) async throws {
        let world = SyncWorld(workMax: workMax)
        world.room(room, by: alice, visibility: "joined")
        for _ in 0..<50 { world.send(room, alice, "hidden") }
        world.member(room, bob, "join")
        world.redact(room, alice, world.send(room, alice, "redacted"))
        for _ in 0..<80 { world.send(room, alice, "visible") }
        #expect(try await world.searchAll(recent("hidden"), by: alice).count == 50)
        var token: String?
        var pageCount = 0
        repeat {
            let absent = try await world.search(recent("absent"), by: bob, from: token)
            for word in ["hidden", "redacted"] {
                let page = try await world.search(recent(word), by: bob, from: token)
                #expect(page.rawBytes == absent.rawBytes)
            }
            token = absent["next_batch"]?.string
            pageCount += 1
        } while token != nil
        #expect(pageCount == (workMax == 1 ? 3 : 1))
    }

    @Test("A message is matched once, by the latest edit that the reader may see")
    func edits() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.member(room, bob, "join")
        let original = world.send(room, alice, "first")
        _ = world.edit(original, to: "second")
        world.member(room, bob, "leave")
        let last = world.edit(original, to: "third")
        func matchingWords(_ reader: UserID) async throws -> [String] {
            var words: [String] = []
            for word in ["first", "second", "third", "fallback"] {
                let found = try await world.searchAll(recent(word), by: reader)
                #expect(found.isEmpty || found == [original.raw])
                if !found.isEmpty { words.append(word) }
            }
            return words
        }
        #expect(try await matchingWords(alice) == ["third"])
        #expect(try await matchingWords(bob) == ["second"])
        world.redact(room, alice, last)
        #expect(try await matchingWords(alice) == ["second"])
        world.redact(room, alice, original)
        #expect(try await matchingWords(alice) == [])
    }

    @Test("The first page of a common word reads a small part of a large history")
    func lazyMerge() async throws {
        let world = SyncWorld()
        let rooms = (0..<10).map { RoomID(trusted: "!r\($0):t") }
        for room in rooms { world.room(room, by: alice) }
        for number in 0..<3_000 {
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
            world.send(rooms[number % 10], alice, "common")
        }
        let before = world.reads.count
        #expect(try await world.search(recent("common"), by: alice).resultIDs.count == 10)
        #expect(world.reads.count - before < 600)
    }

    @Test("Large messages count towards the work limit and the size of a page")
    func largeMessages() async throws {
        let text = String(repeating: "large ", count: 10_000)
        let (world, limited) = (SyncWorld(), SyncWorld(workMax: 1_000))
        for each in [world, limited] {
            each.room(room, by: alice)
            for _ in 0..<50 { each.send(room, alice, text) }
        }
        #expect(try await limited.search(recent("absent"), by: alice)["next_batch"] != nil)
        let page = try await world.search(recent("large", limit: 50), by: alice)
        #expect(page.rawBytes.count < (2 << 20) + 70_000)
        #expect(try await world.searchAll(recent("large", limit: 50), by: alice).count == 50)
    }

    @Test("Tokens of version 1 are read and written with the documented layout")
    func goldenToken() async throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let older = world.send(room, alice, "needle")
        let position = world.nextPosition(of: room)
        world.send(room, alice, "needle")
        func bytes(_ value: UInt64, _ count: Int) -> [UInt8] {
            (0..<count).reversed().map { UInt8(truncatingIfNeeded: value >> UInt64(8 * $0)) }
        }
        let number = try #require(try world.makeView().home(of: room).room(room)).number
        var golden: [UInt8] = [1, 0x00, 0x00, 0x01, 0x8B, 0xCF, 0xE5, 0x64, 0x18]
        golden += bytes(UInt64(world.map.partition(of: room).raw), 2) + bytes(position.raw, 8)
        golden += bytes(number, 8) + [0, 0, 0, 1]
        let token = Base64.encode(golden, urlSafe: true)
        let criteria = recent("needle", limit: 1)
        #expect(try await world.search(criteria, by: alice)["next_batch"]?.string == token)
        #expect(try await world.searchAll(criteria, by: alice, from: token) == [older.raw])
        for damaged in [[2] + golden.dropFirst(), Array(golden.dropLast()), golden + [0]] {
            let text = Base64.encode(damaged, urlSafe: true)
            await #expect(throws: MatrixError.self) {
                try await world.search(criteria, by: alice, from: text)
            }
        }
    }
}
