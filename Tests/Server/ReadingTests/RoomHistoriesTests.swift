import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Reading
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let carol: UserID = "@carol:t"
private let dave: UserID = "@dave:t"
/// Of the same partition: what is said there moves the end of everybody's history.
private let neighbour = PartitionMap(count: 4).neighbour(of: room)

/// What readers of a room's history share is what each would have read alone.
@Suite("Shared histories of a room")
struct RoomHistoriesTests {
    private func world(historyBytes: Int = 24 << 20) -> SyncWorld {
        var settings = ReadSettings(serverName: "t", incarnation: 1)
        settings.historyBytes = historyBytes
        let world = SyncWorld(settings: settings)
        world.room(room, by: alice)
        world.room(neighbour, by: alice)
        for person in [bob, carol, dave] { world.member(room, person, "join") }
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

    /// Does one thing that may happen in a room.
    private func happen(
        _ world: SyncWorld,
        _ sent: inout [EventID],
        _ chance: inout SeededGenerator
    ) {
        let who = [alice, bob, carol].randomElement(using: &chance)!
        let target = sent.randomElement(using: &chance)
        switch Int.random(in: 0..<14, using: &chance) {
        case 0: world.setState(room, who, "m.room.topic", #"{"topic":"\#(sent.count)"}"#)
        case 1: if let target { world.redact(room, who, target) }
        case 2:
            world.member(room, dave, "leave")
            world.send(room, alice, "gone?")
            world.member(room, dave, "join")
        case 3...5:
            guard let target else { break }
            let kind = (["m.reference", "m.thread", "m.replace"] as [ByteString]).randomElement(
                using: &chance
            )!
            let content = #"{"body":"*","m.new_content":{"body":"\#(sent.count)"}}"#
            let relation = Relation(kind: kind, eventID: target)
            let event = world.draft(room, who, "m.room.message", content, relation: relation)
            world.append(event, to: room)
            sent.append(event.eventID)
        case 6, 7: world.send(neighbour, alice, "elsewhere")
        default: sent.append(world.send(room, who, "\(sent.count)"))
        }
    }

    @Test(
        "Whoever turns pages reads what the rows alone say",
        arguments: 0..<4,
        [24 << 20, 30_000, 0]
    )
    func alike(seed: UInt64, historyBytes: Int) async throws {
        var chance = SeededGenerator(seed: seed)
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
            for _ in 0..<Int.random(in: 0...6, using: &chance) { happen(world, &sent, &chance) }
            for _ in 0..<4 {
                var request = MessagesRequest(roomID: room)
                request.from = tokens.randomElement(using: &chance)!
                request.to = chance.next() % 8 == 0 ? tokens.randomElement(using: &chance)! : nil
                request.dir = chance.next() % 3 == 0 ? "f" : "b"
                request.limit = "\([1, 3, 10, 40, 1_000].randomElement(using: &chance)!)"
                request.filter =
                    chance.next() % 8 == 0 ? #"{"types":["m.room.message"]}"# : nil
                let reader = readers.randomElement(using: &chance)!
                let answer = try await page(world.service, request, reader)
                #expect(try await answer == page(world.restarted().0, request, reader))
                let root = try JSONDocument(parsing: Array(answer.utf8)).root
                tokens.append(root["end"]?.string)
                tokens.append(root["start"]?.string)
            }
        }
        world.destroyKey(of: bob)
        let everything = MessagesRequest(roomID: room, dir: "b", limit: "1000")
        let erased = try await page(world.service, everything, readers[0])
        #expect(try await erased == page(world.restarted().0, everything, readers[0]))
    }

    @Test("What one reader turned over, the next one does not read again")
    func oneRead() async throws {
        let world = world()
        for number in 0..<300 { world.send(room, alice, "\(number)") }
        func reads(_ person: UserID, limit: Int) async throws -> Int {
            let reader = world.user(person)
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
        // Their membership, the room and its settings, for each of eight pages.
        #expect(try await reads(carol, limit: 50) < 80)
    }

    @Test("What is in memory of a room is not told while its partition is out of service")
    func outOfService() async throws {
        let world = world()
        let home = world.map.partition(of: room)
        let person = [alice, bob, carol, dave].first { world.map.partition(of: $0) != home }!
        let reader = world.user(person)
        world.send(room, alice, "here")
        for _ in 0..<2 {
            #expect(try await world.messages(reader, room)["chunk"].bodies == ["here"])
        }
        world.withheld = [home]
        await #expect(throws: MatrixError.self) { try await world.messages(reader, room) }
    }

    @Test("A redaction that comes while somebody reads is seen by the next one")
    func meanwhile() async throws {
        let world = world()
        let event = world.send(room, alice, "regret")
        let reader = world.user(bob)
        // The first look is for a token, which this reader has not.
        var looks = 0
        world.lookBegins = { [unowned world] in
            looks += 1
            guard looks == 2 else { return }
            world.lookBegins = nil
            world.redact(room, alice, event)
        }
        #expect(try await world.messages(reader, room)["chunk"].bodies == ["regret"])
        #expect(try await world.messages(reader, room)["chunk"].bodies == [])
    }
}
