import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carol: UserID = "@carol:t"

/// Tests of bundled aggregations (`unsigned.m.relations`) and of the relations and threads
/// endpoints.
@Suite("Bundled aggregations, relations and threads")
struct AggregationTests {
    private func world(visibility: String = "shared") -> SyncWorld {
        let world = SyncWorld()
        world.room(room, by: alice, visibility: visibility)
        for user in [bob, carol] { world.member(room, user, "join") }
        return world
    }

    private func relate(
        _ world: SyncWorld,
        _ kind: ByteString,
        _ target: EventID,
        by sender: UserID = alice,
        type: ByteString = "m.room.message",
        _ content: String = #"{"body":"* new","m.new_content":{"body":"new"}}"#
    ) -> EventID {
        world.clock.withLock { $0 = $0.adding(milliseconds: 10) }
        let event = world.draft(
            room,
            sender,
            type,
            content,
            relation: Relation(kind: kind, eventID: target)
        )
        world.append(event, to: room)
        return event.eventID
    }

    private func event(
        _ world: SyncWorld,
        _ id: EventID,
        for user: UserID = carol
    ) async throws -> JSONView? {
        let requester = world.user(user)
        let bytes = try await world.latest.event(roomID: room, eventID: id, by: requester)
        return try JSONDocument(parsing: bytes).root.at("unsigned", "m.relations")
    }

    @Test("An event bundles its sender's latest edit until the edit or the event is redacted")
    func edits() async throws {
        let world = world()
        let original = world.send(room, alice, "old")
        let first = relate(world, "m.replace", original)
        let second = relate(world, "m.replace", original)
        _ = relate(world, "m.replace", original, by: bob)
        _ = relate(world, "m.replace", original, type: "org.example.other")
        _ = relate(world, "m.replace", original, #"{"body":"without new content"}"#)
        let edit = relate(world, "m.replace", second)
        let bundled = try await event(world, original)?["m.replace"]
        #expect(bundled?["event_id"]?.string == second.raw)
        #expect(bundled?.at("content", "m.new_content", "body")?.string == "new")
        #expect(bundled?["room_id"]?.string == room.raw)
        #expect(try await event(world, second) == nil, "an edit has no edits")
        #expect(edit != second)
        world.redact(room, alice, second)
        #expect(try await event(world, original)?.at("m.replace", "event_id")?.string == first.raw)
        world.redact(room, alice, original)
        #expect(try await event(world, original) == nil)
    }

    @Test("The latest edit is chosen by timestamp, not log order, when leaders' clocks differ")
    func times() async throws {
        let world = world()
        let original = world.send(room, alice, "old")
        let first = relate(world, "m.replace", original)
        world.clock.withLock { $0 = $0.subtracting(milliseconds: 300) }
        _ = relate(world, "m.replace", original)
        #expect(try await event(world, original)?.at("m.replace", "event_id")?.string == first.raw)
    }

    @Test("An edit of an encrypted event is bundled without a visible `m.new_content`")
    func encrypted() async throws {
        let world = world()
        let secret = world.draft(room, alice, "m.room.encrypted", #"{"ciphertext":"x"}"#)
        world.append(secret, to: room)
        let edit = relate(
            world,
            "m.replace",
            secret.eventID,
            type: "m.room.encrypted",
            #"{"ciphertext":"y"}"#
        )
        let bundled = try await event(world, secret.eventID)
        #expect(bundled?.at("m.replace", "event_id")?.string == edit.raw)
    }

    @Test("References are bundled as event IDs, and reactions are not bundled")
    func references() async throws {
        let world = world()
        let poll = world.send(room, alice, "tea?")
        _ = relate(world, "m.annotation", poll, by: bob, type: "m.reaction")
        #expect(try await event(world, poll) == nil)
        let votes = [carol, bob, alice].map { relate(world, "m.reference", poll, by: $0) }
        #expect(try await event(world, poll)?.at("m.reference", "chunk").ids == votes)
        world.redact(room, bob, votes[1])
        world.setAccountData(carol, "m.ignored_user_list", #"{"ignored_users":{"\#(alice)":{}}}"#)
        #expect(try await event(world, poll)?.at("m.reference", "chunk").ids == [votes[0]])
    }

    @Test("A thread summary has the count and the latest event that each reader can see")
    func threads() async throws {
        let world = world()
        let root = world.send(room, alice, "root")
        let one = relate(world, "m.thread", root, by: bob)
        let two = relate(world, "m.thread", root, by: alice)
        let edit = relate(world, "m.replace", two, by: alice)
        func check(_ user: UserID, _ count: Int64?, _ latest: EventID?, own: Bool?) async throws {
            let thread = try await event(world, root, for: user)?["m.thread"]
            #expect(thread?["count"]?.integer == count)
            #expect(thread?.at("latest_event", "event_id")?.string == latest?.raw)
            #expect(thread?["current_user_participated"]?.bool == own)
        }
        try await check(alice, 2, two, own: true)
        try await check(bob, 2, two, own: true)
        try await check(carol, 2, two, own: false)
        let thread = try await event(world, root)?["m.thread"]
        let latest = thread?.at("latest_event", "unsigned", "m.relations", "m.replace")
        #expect(latest?["event_id"]?.string == edit.raw)

        world.setAccountData(carol, "m.ignored_user_list", #"{"ignored_users":{"\#(alice)":{}}}"#)
        try await check(carol, 1, one, own: false)
        world.redact(room, bob, one)
        try await check(carol, nil, nil, own: nil)
        try await check(bob, 1, two, own: false)
        world.redact(room, alice, root)
        try await check(bob, 1, two, own: false)
    }

    @Test("A user who left a room gets only the aggregations from before leaving")
    func left() async throws {
        let world = world()
        let root = world.send(room, alice, "root")
        let first = relate(world, "m.replace", root)
        let reply = relate(world, "m.thread", root, by: bob)
        world.member(room, carol, "leave")
        _ = relate(world, "m.replace", root)
        _ = relate(world, "m.thread", root, by: bob)
        let bundled = try await event(world, root)
        #expect(bundled?.at("m.replace", "event_id")?.string == first.raw)
        #expect(bundled?.at("m.thread", "count")?.integer == 1)
        #expect(bundled?.at("m.thread", "latest_event", "event_id")?.string == reply.raw)
        #expect(try await event(world, root, for: bob)?.at("m.thread", "count")?.integer == 2)
    }

    @Test(
        "Aggregations are bundled in /messages, /context and limited syncs, but not in gapless syncs"
    )
    func everywhere() async throws {
        let world = world()
        let user = world.user(carol)
        let root = world.send(room, alice, "root")
        let since = try world.sync(user).nextBatch
        let edit = relate(world, "m.replace", root)
        func edits(_ events: JSONView?) -> [String?] {
            events?.elements.map {
                $0.at("unsigned", "m.relations", "m.replace", "event_id")?.string
            } ?? []
        }
        let page = try await world.messages(user, room, limit: 2)
        #expect(edits(page["chunk"]) == [nil, edit.raw])
        let context = try await world.latest.context(
            roomID: room,
            eventID: root,
            limit: "2",
            filter: nil,
            by: user
        )
        let around = try JSONDocument(parsing: context).root
        #expect(around.at("event", "unsigned", "m.relations", "m.replace") != nil)
        #expect(around["events_after"].ids == [edit])
        #expect(edits(around["events_before"]) == [nil])

        let short = #"{"room":{"timeline":{"limit":2}}}"#
        let limited = try world.sync(user, filter: short).joined(room)?["timeline"]
        #expect(limited?["limited"]?.bool == true)
        #expect(edits(limited?["events"]) == [edit.raw, nil])
        let next = try world.sync(user, since: since).joined(room)?["timeline"]
        #expect(edits(next?["events"]) == [nil], "who gets everything puts it together")
    }

    // MARK: The relations endpoint

    private func relations(
        _ world: SyncWorld,
        _ request: RelationsRequest,
        by user: UserID = carol
    ) async throws -> JSONView {
        let bytes = try await world.latest.relations(request, by: world.user(user))
        return try JSONDocument(parsing: bytes).root
    }

    @Test(
        "Relations can be filtered by relation and event type, and recursion stops at a redacted event"
    )
    func recursion() async throws {
        let world = world()
        let root = world.send(room, alice, "root")
        let reply = relate(world, "m.thread", root, by: bob)
        let reaction = relate(world, "m.annotation", reply, type: "m.reaction")
        let edit = relate(world, "m.replace", reply, by: bob)
        let own = relate(world, "m.annotation", root, type: "m.reaction")
        var request = RelationsRequest(roomID: room, eventID: root)
        let direct = try await relations(world, request)
        #expect(direct["chunk"].ids == [own, reply])
        #expect(direct["recursion_depth"] == nil && direct["next_batch"] == nil)
        #expect(direct["prev_batch"] == nil)
        request.recurse = "true"
        let all = try await relations(world, request)
        #expect(all["chunk"].ids == [own, edit, reaction, reply])
        #expect(all["recursion_depth"]?.integer == 3)
        request.kind = "m.annotation"
        #expect(try await relations(world, request)["chunk"].ids == [own, reaction])
        request.type = "m.room.message"
        #expect(try await relations(world, request)["chunk"].ids == [])
        (request.kind, request.type, request.dir) = (nil, nil, "f")
        #expect(try await relations(world, request)["chunk"].ids == [reply, reaction, edit, own])
        world.redact(room, bob, reply)
        #expect(try await relations(world, request)["chunk"].ids == [own])
        world.setAccountData(carol, "m.ignored_user_list", #"{"ignored_users":{"\#(alice)":{}}}"#)
        #expect(try await relations(world, request)["chunk"].ids == [])
        request.eventID = "$none"
        await #expect(throws: MatrixError.self) { try await relations(world, request) }
    }

    @Test("Pages of relations contain each event once, and the last page has no `next_batch`")
    func pages() async throws {
        let world = world()
        let root = world.send(room, alice, "root")
        let replies = (0..<6).map { _ in relate(world, "m.thread", root) }
        for dir in ["b", "f"] {
            var request = RelationsRequest(roomID: room, eventID: root, kind: "m.thread")
            (request.dir, request.limit) = (dir, "2")
            var seen: [EventID] = []
            var pages = 0
            repeat {
                let page = try await relations(world, request)
                #expect((page["prev_batch"] == nil) == (pages == 0))
                seen += page["chunk"].ids
                request.from = page["next_batch"]?.string
                pages += 1
            } while request.from != nil && pages < 9
            #expect(seen == (dir == "b" ? replies.reversed() : replies))
            #expect(pages == 3)
        }
    }

    // MARK: Threads

    private func threads(
        _ world: SyncWorld,
        by user: UserID = carol,
        include: String? = nil,
        from: String? = nil,
        limit: String? = nil
    ) async throws -> JSONView {
        let bytes = try await world.latest.threads(
            roomID: room,
            include: include,
            from: from,
            limit: limit,
            by: world.user(user)
        )
        return try JSONDocument(parsing: bytes).root
    }

    @Test("A former member's threads are ordered and paginated by the replies before the leave")
    func threadsOfFormerMember() async throws {
        let world = world()
        let roots = (0..<3).map { world.send(room, alice, "\($0)") }
        for index in [2, 0, 1, 2] { _ = relate(world, "m.thread", roots[index]) }
        world.member(room, carol, "leave")
        func pages() async throws -> (roots: [EventID], tokens: [String?]) {
            var (found, tokens): ([EventID], [String?]) = ([], [])
            repeat {
                let page = try await threads(world, from: tokens.last ?? nil, limit: "1")
                found += page["chunk"].ids
                tokens.append(page["next_batch"]?.string)
            } while tokens[tokens.count - 1] != nil
            return (found, tokens)
        }
        let before = try await pages()
        for index in [1, 0] { _ = relate(world, "m.thread", roots[index]) }
        let after = try await pages()
        #expect(before.roots == [roots[2], roots[1], roots[0]])
        #expect(after.roots == before.roots && after.tokens == before.tokens)
    }

    @Test("Threads are ordered by their latest event, paginated and filterable by participation")
    func threadList() async throws {
        let world = world()
        let roots = (0..<4).map { world.send(room, $0 == 3 ? bob : alice, "\($0)") }
        for index in [0, 1, 2, 3, 0] { _ = relate(world, "m.thread", roots[index]) }
        let last = relate(world, "m.thread", roots[1], by: carol)
        #expect(try await threads(world)["chunk"].ids == [1, 0, 3, 2].map { roots[$0] })
        #expect(try await threads(world, include: "participated")["chunk"].ids == [roots[1]])
        #expect(
            try await threads(world, by: bob, include: "participated")["chunk"].ids == [roots[3]]
        )
        let first = try await threads(world, limit: "3")
        #expect(first["chunk"].ids == [1, 0, 3].map { roots[$0] })
        let rest = try await threads(world, from: first["next_batch"]?.string, limit: "3")
        #expect(rest["chunk"].ids == [roots[2]] && rest["next_batch"] == nil)
        world.redact(room, carol, last)
        #expect(try await threads(world)["chunk"].ids == [0, 3, 2, 1].map { roots[$0] })

        world.setAccountData(carol, "m.ignored_user_list", #"{"ignored_users":{"\#(bob)":{}}}"#)
        let visible = try await threads(world)["chunk"]
        #expect(visible.ids == [0, 3, 2, 1].map { roots[$0] })
        #expect(visible.bodies == ["0", "2", "1"], "of who is ignored only the place is left")
        await #expect(throws: MatrixError.self) { try await threads(world, by: "@dan:t") }
        await #expect(throws: MatrixError.self) { try await threads(world, include: "x") }
        await #expect(throws: MatrixError.self) { try await threads(world, from: "x") }
    }
}
