import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

/// Tests which events the delivery loop reads, and where it resumes.
@Suite("Delivery scan")
struct DeliveryScanTests {
    private let room: RoomID = "!r:t"
    private let anna: UserID = "@anna:t"
    private let bot: UserID = "@bot:t"
    private let world = SyncWorld()
    private let watch: DeliveryWatch

    init() {
        world.room(room, by: anna)
        world.user(bot)
        watch = DeliveryWatch(bot: bot, world.service)
    }

    private func follow() { world.feed.observeAll { [watch] in _ = watch.receive($0) } }

    private func load(_ other: DeliveryWatch? = nil) async throws -> DeliveryProgress {
        let row = IntegrationRow(
            id: IntegrationID(trusted: "i"),
            kind: .outgoingWebhook,
            name: "bot",
            owner: "o",
            account: bot,
            createdAt: 1
        )
        return try #require(try await world.service.deliveryProgress(of: row, other ?? watch))
    }

    private func step(
        _ progress: inout DeliveryProgress,
        limit: Int = 100,
        skips: Bool = false
    ) throws -> DeliveryBatch {
        let isValid = progress.scan.update(from: watch)
        #expect(isValid)
        let view = world.service.localView()
        return try progress.scan.step(in: view, limit: limit, skipsUnreadable: skips) { _ in true }
    }

    private func texts(_ batch: DeliveryBatch) -> [String] {
        batch.events.map { ($0.content["body"] ?? $0.content["membership"])?.string ?? "" }
    }

    private func store(_ progress: DeliveryProgress) {
        var cursor = progress.cursor
        cursor.positions = progress.scan.positions
        cursor.roomPositions = progress.scan.roomPositions
        let fact = DeliveryCursorSet(userID: bot, row: cursor)
        world.apply([.deliveryCursorSet(fact)], in: world.map.partition(of: bot))
    }

    @Test(
        "A bot receives its member events and the events sent while it was joined",
        arguments: [true, false]
    )
    func membership(isLive: Bool) async throws {
        follow()
        var progress = try await load()
        for membership in ["invite", "join", "leave", "join", "ban"] {
            world.member(room, bot, membership, isLate: isLive)
            world.send(room, anna, "after \(membership)")
        }
        if !isLive { progress = try await load() }
        let expected = ["invite", "join", "after join", "leave", "join", "after join", "ban"]
        #expect(texts(try step(&progress)) == expected)
        #expect(!progress.scan.hasWork)
    }

    @Test("A postponed room delays no other room and loses no event", arguments: [true, false])
    func postponedRoom(isReloaded: Bool) async throws {
        let candidates = (0..<1_000).map { RoomID(trusted: "!o\($0):t") }
        let other = try #require(
            candidates.first { world.map.partition(of: $0) == world.map.partition(of: room) }
        )
        world.room(other, by: anna)
        for each in [room, other] { world.member(each, bot, "join") }
        follow()
        var progress = try await load()
        _ = try step(&progress)
        progress.scan.postpone([room])
        for text in ["1", "2"] {
            world.send(room, anna, text)
            world.send(other, anna, "other")
            #expect(texts(try step(&progress)) == ["other"])
        }
        #expect(!progress.scan.hasWork)
        for text in ["1", "2"] {
            store(progress)
            if isReloaded { progress = try await load() }
            progress.scan.postpone([])
            #expect(texts(try step(&progress, limit: 1)) == [text])
        }
        #expect(try step(&progress).events.isEmpty)
        #expect(progress.scan.roomPositions.isEmpty)
    }

    @Test("A postponed sender's room is read as soon as another user waits in it")
    func postponedSender() async throws {
        world.member(room, "@bert:t", "join")
        world.member(room, bot, "join")
        follow()
        var progress = try await load()
        _ = try step(&progress)
        progress.scan.postpone([], senders: [anna])
        for text in ["1", "2"] { world.send(room, text == "1" ? anna : bot, text) }
        #expect(try step(&progress).events.isEmpty && !progress.scan.hasWork)
        world.send(room, "@bert:t", "3")
        world.send(room, anna, "4")
        progress.scan.postpone([], senders: [anna], blocked: [anna])
        #expect(try step(&progress).events.isEmpty)
        progress.scan.postpone([], senders: [anna])
        #expect(texts(try step(&progress)) == ["1", "2", "3"])
    }

    @Test(
        "More postponed rooms than the cursor holds delay no other room, and each event is read once",
        arguments: [(1_100, 5), (300, 900)]
    )
    func manyPostponedRooms(postponedCount: Int, otherCount: Int) async throws {
        let rooms = (0..<6_000).map { RoomID(trusted: "!m\($0):t") }
            .filter { world.map.partition(of: $0) == world.map.partition(of: room) }
            .prefix(postponedCount + otherCount)
        for room in rooms {
            world.room(room, by: anna)
            world.member(room, bot, "join")
        }
        for room in rooms { world.send(room, anna, "text") }
        var received: [RoomID: [String]] = [:]
        func read(postponing postponed: ArraySlice<RoomID>, steps: Int = .max) async throws {
            var progress = try await load()
            progress.scan.postpone(Set(postponed))
            for _ in 0..<steps {
                let batch = try step(&progress)
                for (event, text) in zip(batch.events, texts(batch)) {
                    received[event.roomID, default: []].append(text)
                }
                #expect(progress.scan.roomPositions.count <= DeliveryCursor.roomPositionsMax)
                if !progress.scan.hasWork { break }
            }
            store(progress)
        }
        try await read(postponing: rooms.prefix(postponedCount))
        #expect(rooms.suffix(otherCount).allSatisfy { received[$0] == ["join", "text"] })
        if otherCount == 5 { #expect(received.count == otherCount) }
        for part in 1...4 {
            try await read(postponing: rooms.prefix(postponedCount / part), steps: 6)
        }
        try await read(postponing: [])
        #expect(rooms.allSatisfy { received[$0] == ["join", "text"] })
        #expect(try await load().cursor.roomPositions.isEmpty)
    }

    @Test("The scan of a backlog omits events that were sent while the bot was not joined")
    func backlog() async throws {
        world.member(room, bot, "join")
        var backlog = DeliveryCursor.Backlog(
            from: .init(roomID: room, position: world.nextPosition(of: room)),
            sender: anna
        )
        for membership in ["leave", "join"] {
            world.member(room, bot, membership)
            world.send(room, anna, "after \(membership)")
        }
        backlog.end = world.nextPosition(of: room)
        world.send(room, anna, "beyond")
        let (progress, view) = (try await load(), world.service.localView())
        var scan = progress.scan.restricted(to: backlog, in: view)
        let batch = try scan.step(in: view, limit: 100, skipsUnreadable: false) {
            $0.stateKey == nil
        }
        #expect(texts(batch) == ["after join"] && scan.positions.map(\.position) == [backlog.end])
    }

    @Test(
        "An ordinary account gives a service no access through an exclusive namespace",
        arguments: [true, false]
    )
    func ordinaryAccount(isExclusive: Bool) async throws {
        let namespaces = DeliveryNamespaces(
            users: { [anna] in $0 == anna },
            exclusiveUsers: { _ in isExclusive },
            rooms: { _ in false },
            aliases: nil,
            includesEphemeralEvents: false
        )
        world.send(room, anna, "secret")
        var progress = try await load(
            DeliveryWatch(bot: bot, namespaces: namespaces, world.service)
        )
        #expect(texts(try step(&progress)).contains("secret") == !isExclusive)
    }

    @Test("An application service receives a room's events only while one of its users is joined")
    func namespaces() async throws {
        let namespaces = DeliveryNamespaces(
            users: { $0.raw.hasPrefix("@irc_") },
            exclusiveUsers: { _ in false },
            rooms: { _ in false },
            aliases: nil,
            includesEphemeralEvents: false
        )
        let watch = DeliveryWatch(bot: bot, namespaces: namespaces, world.service)
        let changes: [(UserID, String)] = [
            ("@irc_a:t", "invite"), ("@irc_a:t", "join"), ("@irc_b:t", "join"),
            ("@irc_a:t", "leave"), ("@irc_b:t", "leave"),
        ]
        for (number, change) in changes.enumerated() {
            world.member(room, change.0, change.1)
            world.send(room, anna, "\(number)")
        }
        var progress = try await load(watch)
        let expected = ["invite", "join", "1", "join", "2", "leave", "3", "leave"]
        #expect(texts(try step(&progress)) == expected)
    }

    @Test("A membership that is still in the room's outbox is found")
    func queuedMembership() async throws {
        let position = world.member(room, bot, "invite", by: anna, isLate: true)
        let partition = world.map.partition(of: room)
        let change = MembershipChanged(
            userID: bot,
            roomID: room,
            membership: "invite",
            eventID: "$e",
            sender: anna,
            roomPartition: partition.raw,
            position: position.raw,
            strippedState: [],
            isDirect: false
        )
        var writer = ByteWriter()
        Fact.membershipChanged(change).encode(into: &writer)
        world.apply([.outboxQueued(OutboxQueued(target: 1, message: writer.bytes))], in: partition)
        var progress = try await load()
        #expect(texts(try step(&progress)) == ["invite"])
    }

    @Test("Resuming after every event neither repeats nor skips events of rooms in one partition")
    func resume() async throws {
        let rooms = [room, world.neighbour(of: room)]
        world.room(rooms[1], by: anna)
        for room in rooms { world.member(room, bot, "join") }
        for number in 0..<12 { world.send(rooms[number % 3 % 2], anna, "\(number)") }
        var received: [String] = []
        for _ in 0..<16 {
            var progress = try await load()
            received += texts(try step(&progress, limit: 1))
            store(progress)
        }
        #expect(received == ["join", "join"] + (0..<12).map { "\($0)" })
    }

    @Test("A step over many unwanted events is bounded")
    func boundedStep() async throws {
        world.member(room, bot, "join")
        for number in 0..<600 { world.send(room, anna, "\(number)") }
        var scan = try await load().scan
        let view = world.service.localView()
        let batch = try scan.step(in: view, limit: 1, skipsUnreadable: false) { _ in false }
        #expect((1...512).contains(batch.examinedCount) && scan.hasWork)
    }

    @Test("An event without its key blocks the scan until the scan is told to skip it")
    func unreadable() async throws {
        world.member(room, "@bert:t", "join")
        world.member(room, bot, "join")
        world.send(room, "@bert:t", "unreadable")
        world.send(room, anna, "readable")
        _ = world.hideKey(of: "@bert:t" as UserID)
        var progress = try await load()
        let blocked = try step(&progress)
        #expect(texts(blocked) == ["join"] && blocked.isBlocked && !blocked.hasGap)
        let skipped = try step(&progress, skips: true)
        #expect(texts(skipped) == ["readable"] && skipped.hasGap)
    }

    @Test("Expiry is a gap only if the scan had not passed the message", arguments: [true, false])
    func expiry(isBehind: Bool) async throws {
        world.member(room, bot, "join")
        let position = world.nextPosition(of: room)
        world.send(room, anna, "old")
        var progress = try await load()
        _ = try step(&progress, limit: isBehind ? 1 : 2)
        store(progress)
        let expired = EventsExpired(roomID: room, positions: [position], end: position.next)
        world.apply([.eventsExpired(expired)], in: world.map.partition(of: room))
        world.send(room, anna, "new")
        progress = try await load()
        let batch = try step(&progress)
        #expect(texts(batch) == ["new"] && batch.hasGap == isBehind)
    }

    @Test("A cursor that is ahead of a restored log moves back to the end of that log")
    func restore() async throws {
        let joined = world.member(room, bot, "join")
        let partition = world.map.partition(of: room)
        var cursor = DeliveryCursor()
        cursor.positions = [.init(partition: partition, position: .after(LogIndex(900)))]
        cursor.pending = [
            .init(
                id: "t",
                events: [.init(roomID: room, position: StreamPosition(LogIndex(900), 0))]
            )
        ]
        cursor.roomPositions = cursor.pending[0].events
        let fact = DeliveryCursorSet(userID: bot, row: cursor)
        world.apply([.deliveryCursorSet(fact)], in: world.map.partition(of: bot))
        let restored = ClusterRestored(
            timeline: 2,
            historyID: 7,
            at: 5,
            restorePoint: 4,
            ends: [.init(partition, joined.index)]
        )
        world.apply([.clusterRestored(restored)], in: .control)
        world.send(room, anna, "new")
        var progress = try await load()
        #expect(progress.cursor.pending.isEmpty && progress.historyID == 7)
        #expect(texts(try step(&progress)) == ["new"])
    }
}
