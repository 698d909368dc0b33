import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carol: UserID = "@carol:t"
private let dave: UserID = "@dave:t"
/// A room in the same partition. Its events advance the position at which every reader's history
/// ends.
private let neighbour = PartitionMap(count: 4).neighbour(of: room)

/// Tests that pages served from `RoomHistoryCache` equal the pages that each reader would get
/// without the cache.
@Suite("The room history cache")
struct RoomHistoryCacheTests {
    private func world(historyBytes: Int? = nil) -> SyncWorld {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.historyBytesOverride = historyBytes
        let world = SyncWorld(settings: settings)
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        for user in [bob, carol, dave] { world.member(room, user, "join") }
        return world
    }

    private func page(
        _ service: ReadService,
        _ request: MessagesRequest,
        _ reader: Requester
    ) async throws -> String {
        let view = try await service.view(of: room, from: request.from)
        return try String(decoding: view.messages(request, by: reader), as: UTF8.self)
    }

    @Test("A repeated page has the same previous contents, without a scan for each state event")
    func replacedState() throws {
        let world = world()
        for number in 0..<20 {
            world.setState(room, alice, "m.room.topic", #"{"topic":"\#(number)"}"#)
        }
        let request = MessagesRequest(roomID: room, dir: "b", limit: "20")
        func read() throws -> [UInt8] {
            try world.service.localView().messages(request, by: world.user(bob))
        }
        var pages = [try read()]
        let scans = try world.reads.scans { pages.append(try read()) }
        #expect(scans < 5)
        #expect(pages[0] == pages[1])
        #expect(
            String(decoding: pages[1], as: UTF8.self).contains(#""prev_content":{"topic":"18"}"#)
        )
    }

    /// Applies one random change to the room.
    private func applyRandomChange(
        _ world: SyncWorld,
        _ sent: inout [EventID],
        _ random: inout SeededGenerator
    ) {
        let sender = [alice, bob, carol].randomElement(using: &random)!
        let target = sent.randomElement(using: &random)
        switch Int.random(in: 0..<14, using: &random) {
        case 0: world.setState(room, sender, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
        case 1: if let target { world.redact(room, sender, target) }
        case 2:
            world.member(room, dave, "leave")
            world.send(room, alice, "gone?")
            world.member(room, dave, "join")
        case 3...5:
            guard let target else { break }
            let kind = (["m.reference", "m.thread", "m.replace"] as [ByteString]).randomElement(
                using: &random
            )!
            let content = #"{"body":"*","m.new_content":{"body":"\#(sent.count)"}}"#
            let relation = Relation(kind: kind, eventID: target)
            let event = world.draft(room, sender, "m.room.message", content, relation: relation)
            world.append(event, to: room)
            sent.append(event.eventID)
        case 6, 7: world.send(neighbour, alice, "elsewhere")
        default: sent.append(world.send(room, sender, "\(sent.count)"))
        }
    }

    @Test(
        "Cached pages of history equal pages read directly from the state store",
        arguments: 0..<4,
        [24 << 20, 30_000, 0]
    )
    func matchesUncached(seed: UInt64, historyBytes: Int) async throws {
        var random = SeededGenerator(seed: seed)
        let world = world(historyBytes: historyBytes)
        world.setAccountData(
            carol,
            "m.ignored_user_list",
            #"{"ignored_users":{"\#(alice)":{}}}"#
        )
        let readers = [alice, bob, carol, dave].map { world.user($0) }
        var sent: [EventID] = []
        var tokens: [String?] = [nil, ""]
        for _ in 0..<25 {
            for _ in 0..<Int.random(in: 0...6, using: &random) {
                applyRandomChange(world, &sent, &random)
            }
            for _ in 0..<4 {
                var request = MessagesRequest(roomID: room)
                request.from = tokens.randomElement(using: &random)!
                request.to = random.next() % 8 == 0 ? tokens.randomElement(using: &random)! : nil
                request.dir = random.next() % 3 == 0 ? "f" : "b"
                request.limit = "\([1, 3, 10, 40, 1_000].randomElement(using: &random)!)"
                request.filter =
                    random.next() % 8 == 0 ? #"{"types":["m.room.message"]}"# : nil
                let reader = readers.randomElement(using: &random)!
                let response = try await page(world.service, request, reader)
                #expect(try await response == page(world.restarted().0, request, reader))
                let root = try JSONDocument(parsing: Array(response.utf8)).root
                tokens.append(root["end"]?.string)
                tokens.append(root["start"]?.string)
            }
        }
        world.destroyKey(of: bob)
        let everything = MessagesRequest(roomID: room, dir: "b", limit: "1000")
        let erased = try await page(world.service, everything, readers[0])
        #expect(try await erased == page(world.restarted().0, everything, readers[0]))
    }

    @Test(
        "A second reader does not read the events that the first reader paged through from the store"
    )
    func oneRead() async throws {
        let world = world()
        for number in 0..<300 { world.send(room, alice, "\(number)") }
        func reads(_ user: UserID, limit: Int) async throws -> Int {
            let reader = world.user(user)
            let before = world.reads.count
            var from: String? = ""
            var count = 0
            while let token = from {
                let page = try await world.messages(reader, room, from: token, limit: limit)
                count += page["chunk"].bodies.count
                from = page["end"]?.string
            }
            #expect(count == 300)
            return world.reads.count - before
        }
        #expect(try await reads(bob, limit: 50) >= 300)
        // Each of the eight pages reads only the membership, the room and its settings.
        #expect(try await reads(carol, limit: 50) < 80)
    }

    @Test("Cached history is not served while the room's partition is out of service")
    func outOfService() async throws {
        let world = world()
        let home = world.map.partition(of: room)
        let user = [alice, bob, carol, dave].first { world.map.partition(of: $0) != home }!
        let reader = world.user(user)
        world.send(room, alice, "here")
        for _ in 0..<2 {
            #expect(try await world.messages(reader, room)["chunk"].bodies == ["here"])
        }
        world.withheld = [home]
        await #expect(throws: MatrixError.self) { try await world.messages(reader, room) }
    }

    @Test("A redaction that is applied during a read is visible to the next read")
    func meanwhile() async throws {
        let world = world()
        let event = world.send(room, alice, "regret")
        let reader = world.user(bob)
        // The first store view is taken for the token, which this reader does not have.
        var viewCount = 0
        world.onMakeView = { [unowned world] in
            viewCount += 1
            guard viewCount == 2 else { return }
            world.onMakeView = nil
            world.redact(room, alice, event)
        }
        #expect(try await world.messages(reader, room)["chunk"].bodies == ["regret"])
        #expect(try await world.messages(reader, room)["chunk"].bodies == [])
    }
}
