import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests that the leader's in-memory state of a room matches the room's rows.
@Suite("Room heads")
struct RoomHeadTests {
    /// All state slots that the random commands change.
    private static let queriedSlots =
        (RoomHead.strippedTypes + ["m.room.power_levels"]).map { StateSlot($0) }
        + RandomRoom.users.map { StateSlot("m.room.member", $0.raw) }
        + (0..<3).map { StateSlot("m.room.third_party_invite", "token\($0)") }

    /// Compares every property of a room head that a decision can read.
    private func requireEqual(_ memory: RoomHead, _ rows: RoomHead) throws {
        func compare<Value: Equatable>(_ name: String, _ read: (RoomHead) -> Value) throws {
            // The macro is too slow to run for every value, so it only reports a difference.
            if read(memory) != read(rows) { try #require(read(memory) == read(rows), "\(name)") }
        }
        try compare("last event") { $0.lastEventID }
        try compare("depth") { $0.depth }
        try compare("public") { $0.isPublic }
        try compare("version") { $0.version }
        try compare("key") { $0.keyID }
        try compare("join rules") { $0.joinRules }
        try compare("creation") { $0.power?.create }
        try compare("power levels") { $0.power?.levels }
        try compare("counts") { $0.counts }
        try compare("stripped state") { $0.strippedState }
        for slot in Self.queriedSlots {
            try compare(slot.description) { $0.event(at: slot) }
            if slot.type == "m.room.member" {
                try compare(slot.key) { $0.membership(of: UserID(trusted: slot.key)) }
            }
            if slot.type == "m.room.third_party_invite" {
                try compare(slot.key) { $0.thirdPartyInvite(token: slot.key) }
            }
        }
    }

    @Test(
        "After each of 300 random events, the room head read from rows equals the one in memory",
        arguments: [RoomVersion.v3, .v8, .v11, .v12],
        UInt8(1)...3
    )
    func rowsAndMemory(version: RoomVersion, seed: UInt8) throws {
        var leader = try Leader(seed: seed)
        var commands = RandomRoom(seed: UInt64(seed))
        var head: RoomHead?
        var seen: [ByteString: Int] = [:]
        var rejected = 0
        func take(_ outcome: Leader.Outcome) throws {
            #expect(outcome.facts == outcome.factsFromRows, "two leaders decide alike")
            guard let facts = outcome.facts else {
                rejected += 1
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
                    commands.events.append(fact.event.eventID)
                    seen[fact.event.type, default: 0] += 1
                case .roomPublished(let fact): head?.isPublic = fact.isPublic
                default: break
                }
            }
            let memory = try #require(head)
            let rows = try #require(
                try leader.reader.roomHead(memory.roomID, loading: Self.queriedSlots)
            )
            try requireEqual(memory, rows)
        }
        try take(try leader.run(.createRoom(RandomRoom.creation(version))))
        let room = try #require(head).roomID
        for _ in 0..<3_000 where seen.values.reduce(0, +) < 300 {
            try take(try leader.run(commands.next(in: room, version: version)))
        }
        #expect(seen.values.reduce(0, +) == 300)
        // The run must be varied: every kind of event occurred, and some commands were rejected.
        let kinds: [ByteString] = [
            "m.room.message", "m.room.member", "m.room.power_levels", "m.room.join_rules",
            "m.room.name", "m.room.redaction",
        ]
        for kind in kinds { #expect(seen[kind, default: 0] > 0, "\(kind)") }
        #expect(seen["m.room.third_party_invite"] == nil)
        #expect(rejected > 30)
    }

    @Test("An in-flight event is not found by a canonically equivalent Unicode form of its ID")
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
        let lookalike = EventID(
            trusted: id.raw.map { $0 == "K" ? "\u{212A}" : String($0) }.joined()
        )
        let decisions = try [lookalike, id].map { try send("m.room.redaction", redacts: $0) }
        #expect(decisions.map { if case .append = $0 { true } else { false } } == [false, true])
    }

    @Test("A redacted room name is not included in a later invitation")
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
        guard case .membershipChanged(let note) = try Fact(from: &reader) else {
            Issue.record("no note")
            return
        }
        let name = note.strippedState.first { $0.type == "m.room.name" }
        #expect(name?.redactedBy != nil)
        #expect(name?.senderSealed == [])
    }

    /// Returns a leader with a room whose creator has banned `count` users, each with a long
    /// reason.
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

    @Test("The leader caches only the requested members of a room with 3,000 members")
    func crowd() throws {
        var leader = try crowd(3_000)
        let head = try #require(try leader.reader.roomHead(RandomRoom.roomID))
        #expect(head.counts.members == 3_001)
        #expect(head.bytesHeld < 8 << 10)
        _ = try leader.run(set("m.room.message", nil, #"{"body":"x"}"#))
        let held = try #require(leader.decider.cachedRoom(RandomRoom.roomID))
        #expect(held.bytesHeld < 300 << 10)
    }

    @Test("A room at its limit of non-members rejects new ones but still accepts other events")
    func nonMemberLimit() throws {
        var leader = try crowd(1)
        let counts = RoomCounts(joined: 3, members: 10_033, addedByOthers: 10_030)
        try leader.count(RandomRoom.roomID, as: counts)
        let ban = #"{"membership":"ban"}"#
        let rejected = try leader.run(set("m.room.member", "@new:elsewhere.example", ban))
        #expect(rejected.rejection?.code == .userLimitExceeded)
        // A user whom the room already knows can be unbanned, and members can still send messages.
        let known = set("m.room.member", "@s0:elsewhere.example", #"{"membership":"leave"}"#)
        #expect(try leader.run(known).facts != nil)
        #expect(try leader.run(set("m.room.message", nil, #"{"body":"x"}"#)).facts != nil)
    }

    @Test("Setting state to its current content returns the existing event")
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

    @Test("Emptying a state entry frees capacity for another at the state limit")
    func emptied() throws {
        var leader = try crowd(0)
        _ = try leader.run(set("x", "call", #"{"on":true}"#))
        try leader.count(RandomRoom.roomID, as: RoomCounts(entries: RoomCounts.entriesMax))
        #expect(try leader.run(set("x", "new", #"{"on":true}"#)).rejection?.code == .tooLarge)
        #expect(try leader.run(set("x", "call", "{}")).facts != nil)
        #expect(try leader.run(set("x", "new", #"{"on":true}"#)).facts != nil)
    }
}
