import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import TestLiterals
import Testing

/// What the leader keeps in memory of a room is what its rows say.
@Suite("Room heads")
struct RoomHeadTests {
    /// All state keys that the random wishes touch.
    private static let asked =
        (RoomHead.strippedTypes + ["m.room.power_levels"]).map { StateSlot($0) }
        + RandomRoom.users.map { StateSlot("m.room.member", $0.raw) }
        + (0..<3).map { StateSlot("m.room.third_party_invite", "token\($0)") }

    /// Everything of a head that a decision may ask, as text.
    private func facets(_ head: RoomHead) -> [String] {
        var facets = [
            "last \(head.lastEventID?.raw ?? "none") at \(head.depth)", "public \(head.isPublic)",
            "version \(head.version) key \(head.keyID)", "rules \(head.joinRules)",
            "create \(head.power.map { "\($0.create)" } ?? "none")",
            "levels \(head.power?.levels.map(levels) ?? "none")",
        ]
        for slot in Self.asked {
            let event = head.event(at: slot)
            facets.append("\(slot) \(event.map { "\($0)" } ?? "none")")
            if slot.type == "m.room.member" {
                facets.append("\(slot) \(head.membership(of: UserID(trusted: slot.key)))")
            }
            if slot.type == "m.room.third_party_invite" {
                let invite = head.thirdPartyInvite(token: slot.key)
                facets.append("\(slot) \(invite.map { "\($0)" } ?? "none")")
            }
        }
        facets.append("\(head.counts)")
        facets.append("stripped \(head.strippedState)")
        return facets
    }

    private func levels(_ levels: PowerLevels) -> String {
        let fields = PowerLevels.Field.allCases.map { "\($0)=\(levels[$0].map { "\($0)" } ?? "-")" }
        func list<Key>(_ table: [Key: PowerLevel]) -> [String] {
            table.map { "\($0.key)=\($0.value)" }.sorted()
        }
        return
            "\(fields) \(list(levels.events)) \(list(levels.notifications)) \(list(levels.users))"
    }

    @Test(
        "After each of several hundred random events, the head read from rows is the one in memory",
        arguments: [RoomVersion.v3, .v8, .v11, .v12],
        UInt8(1)...3
    )
    func rowsAndMemory(version: RoomVersion, seed: UInt8) throws {
        var leader = try Leader(seed: seed)
        var wishes = RandomRoom(seed: UInt64(seed))
        var head: RoomHead?
        var seen: [ByteString: Int] = [:]
        var refused = 0
        func take(_ outcome: Leader.Outcome) throws {
            #expect(outcome.facts == outcome.factsFromRows, "two leaders decide alike")
            guard let facts = outcome.facts else {
                refused += 1
                return
            }
            for fact in facts {
                switch fact {
                case .roomCreated(let fact):
                    head = RoomHead(
                        roomID: fact.roomID,
                        version: version,
                        keyID: fact.keyID,
                        number: 0
                    )
                case .eventAppended(let fact):
                    head?.advance(fact.event)
                    wishes.events.append(fact.event.eventID)
                    seen[fact.event.type, default: 0] += 1
                case .roomPublished(let fact): head?.isPublic = fact.isPublic
                default: break
                }
            }
            let memory = try #require(head)
            let rows = try #require(try leader.reader.roomHead(memory.roomID, knowing: Self.asked))
            try #require(facets(memory) == facets(rows))
        }
        try take(try leader.run(.createRoom(RandomRoom.creation(version))))
        let room = try #require(head).roomID
        for _ in 0..<3_000 where seen.values.reduce(0, +) < 300 {
            try take(try leader.run(wishes.next(in: room, version: version)))
        }
        #expect(seen.values.reduce(0, +) == 300)
        // Not a quiet room: every kind of event came to pass, and not every wish did.
        let kinds: [ByteString] = [
            "m.room.message", "m.room.member", "m.room.power_levels", "m.room.join_rules",
            "m.room.name", "m.room.redaction",
        ]
        for kind in kinds { #expect(seen[kind, default: 0] > 0, "\(kind)") }
        #expect(seen["m.room.third_party_invite"] == nil)
        #expect(refused > 30)
    }

    @Test("An event under way is not found by another spelling of its ID")
    func spelling() throws {
        var leader = try Leader(seed: 9)
        let owner = RandomRoom.users[0]
        func send(_ type: ByteString, redacts: EventID? = nil) throws -> Decision {
            let send = SendEvent(
                roomID: RandomRoom.roomID,
                sender: owner,
                senderKeyID: RandomRoom.keyID(owner),
                draft: EventIntent(
                    type: type,
                    stateKey: nil,
                    content: Array("{}".utf8),
                    redacts: redacts
                )
            )
            return try leader.decide(.sendEvent(send))
        }
        _ = try leader.run(.createRoom(RandomRoom.creation(.v11)))
        var found: EventID?
        for _ in 0..<100 where found == nil {
            guard case .append(_, .event(let id)) = try send("note") else { break }
            if id.raw.contains("K") { found = id }
        }
        let id = try #require(found)
        let twin = EventID(trusted: id.raw.map { $0 == "K" ? "\u{212A}" : String($0) }.joined())
        let decisions = try [twin, id].map { try send("m.room.redaction", redacts: $0) }
        #expect(decisions.map { if case .append = $0 { true } else { false } } == [false, true])
    }

    @Test("A redacted name is not shown to whoever is invited next")
    func redactedName() throws {
        var leader = try Leader(seed: 9)
        let owner = RandomRoom.users[0]
        func run(
            _ type: ByteString,
            _ key: ByteString?,
            _ content: String,
            redacts: EventID? = nil
        ) throws
            -> [Fact]
        {
            let draft = EventIntent(
                type: type,
                stateKey: key,
                content: Array(content.utf8),
                redacts: redacts
            )
            let send = SendEvent(
                roomID: RandomRoom.roomID,
                sender: owner,
                senderKeyID: RandomRoom.keyID(owner),
                draft: draft
            )
            return try #require(try leader.run(.sendEvent(send)).facts)
        }
        _ = try leader.run(.createRoom(RandomRoom.creation(.v11)))
        guard
            case .eventAppended(let named) = try run("m.room.name", "", #"{"name":"secret"}"#).first
        else {
            Issue.record("no event")
            return
        }
        let target = named.event.eventID
        _ = try run("m.room.redaction", nil, #"{"redacts":"\#(target)"}"#, redacts: target)
        let invitation = try run(
            "m.room.member",
            ByteString(RandomRoom.users[1]),
            #"{"membership":"invite"}"#
        )
        let message = invitation.compactMap { fact -> [UInt8]? in
            guard case .outboxQueued(let queued) = fact else { return nil }
            return queued.message
        }.first
        var reader = ByteReader(try #require(message))
        guard case .membershipNoted(let note) = try Fact(from: &reader) else {
            Issue.record("no note")
            return
        }
        let name = note.strippedState.first { $0.type == "m.room.name" }
        #expect(name?.redactedBy != nil)
        #expect(name?.senderSealed == [])
    }

    /// A room of `count` people whom its owner banned, each for a long reason.
    private func crowd(_ count: Int) throws -> Leader {
        var leader = try Leader(seed: 4)
        _ = try leader.run(.createRoom(RandomRoom.creation(.v11)))
        let reason = String(repeating: "r", count: 200)
        for number in 0..<count {
            let ban = set(
                "m.room.member",
                "@s\(number):elsewhere.example",
                #"{"membership":"ban","reason":"\#(reason)"}"#
            )
            try #require(try leader.run(ban).facts != nil)
        }
        return leader
    }

    private func set(_ type: ByteString, _ key: ByteString?, _ content: String) -> Command.Action {
        let owner = RandomRoom.users[0]
        return .sendEvent(
            SendEvent(
                roomID: RandomRoom.roomID,
                sender: owner,
                senderKeyID: RandomRoom.keyID(owner),
                draft: EventIntent(type: type, stateKey: key, content: Array(content.utf8))
            )
        )
    }

    @Test("Of 3,000 members the leader holds those that it was asked for")
    func crowd() throws {
        var leader = try crowd(3_000)
        let head = try #require(try leader.reader.roomHead(RandomRoom.roomID))
        #expect(head.counts.people == 3_001)
        #expect(head.bytesHeld < 8 << 10)
        _ = try leader.run(set("m.room.message", nil, #"{"body":"x"}"#))
        let held = try #require(leader.decider.heldRoom(RandomRoom.roomID))
        #expect(held.bytesHeld < 300 << 10)
    }

    @Test("Nobody fills a room with strangers, and it goes on for those who are in")
    func strangers() throws {
        var leader = try crowd(1)
        let counts = RoomCounts(joined: 3, people: 10_033, introduced: 10_030)
        try leader.count(RandomRoom.roomID, as: counts)
        let ban = #"{"membership":"ban"}"#
        let refused = try leader.run(set("m.room.member", "@new:elsewhere.example", ban))
        #expect(refused.rejection?.code == .userLimitExceeded)
        // Who is known already may be let in again; and people talk.
        let known = set("m.room.member", "@s0:elsewhere.example", #"{"membership":"leave"}"#)
        #expect(try leader.run(known).facts != nil)
        #expect(try leader.run(set("m.room.message", nil, #"{"body":"x"}"#)).facts != nil)
    }

    @Test("State that somebody sets again to the same is the event that is there")
    func repeatedState() throws {
        var leader = try crowd(0)
        let name = set("m.room.name", "", #"{"name":"tea"}"#)
        guard case .eventAppended(let first)? = try leader.run(name).facts?.first else {
            Issue.record("no event")
            return
        }
        #expect(try leader.run(name).repeated == .event(first.event.eventID))
        #expect(try leader.run(set("m.room.name", "", #"{"name":"sea"}"#)).facts != nil)
        #expect(try leader.run(name).facts != nil)
    }

    @Test("A state key that was emptied makes room for another")
    func emptied() throws {
        var leader = try crowd(0)
        _ = try leader.run(set("x", "call", #"{"on":true}"#))
        try leader.count(RandomRoom.roomID, as: RoomCounts(entries: RoomCounts.entriesMax))
        #expect(try leader.run(set("x", "new", #"{"on":true}"#)).rejection?.code == .tooLarge)
        #expect(try leader.run(set("x", "call", "{}")).facts != nil)
        #expect(try leader.run(set("x", "new", #"{"on":true}"#)).facts != nil)
    }
}
