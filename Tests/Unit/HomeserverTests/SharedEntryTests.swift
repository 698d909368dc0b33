import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

private let alice: UserID = "@a:t.example"
private let bob: UserID = "@b:t.example"

/// A key reader that lacks one key.
private struct IncompleteKeys: KeyReader {
    let missing: UInt64

    func key(_ id: UInt64) -> KeyLookup { id == missing ? .absent : NumberedKeys().key(id) }
    var generationRows: [ServerKeyGenerationRow] { [] }
    func nextKeyID() throws -> UInt64 { 1 }
    var signer: SigningKey? { NumberedKeys().signer }
    var wrapper: WrapKey? { nil }
    func unwrap(_ wrapped: [UInt8]) -> SecretKey? { nil }
}

/// Tests the decisions of `CommandBatch` and `MessageBundle`.
@Suite("Shared log entries")
struct SharedEntryTests {
    /// Returns a leader with two users, whose devices each have two one-time keys.
    private func leader() throws -> Leader {
        var leader = try Leader(seed: 1)
        leader.featureLevel = .latest
        for user in [alice, bob] {
            let device = AddDevice(
                userID: user,
                deviceID: "D",
                tokenMAC: Array(user.utf8),
                displayName: nil
            )
            let account = CreateAccount(
                userID: user,
                passwordHash: "$h$",
                isAdministrator: false,
                device: device
            )
            _ = try leader.run(.createAccount(account))
            let keys = [1, 2].map { NamedKey(name: "a:\($0)", content: Array("\($0)".utf8)) }
            _ = try leader.run(.uploadKeys(UploadKeys(userID: user, deviceID: "D", oneTime: keys)))
        }
        return leader
    }

    private func claim(_ user: UserID, as id: UInt64) -> CommandBatch.Item {
        let claim = ClaimKeys(userID: user, requests: [.init(deviceID: "D", algorithm: "a")])
        return .init(id: .init(high: 0, low: id), resultLifetime: 60_000, action: .claimKeys(claim))
    }

    private func send(_ count: Int, to user: UserID, as id: UInt64) -> CommandBatch.Item {
        let message = SendToDevice.Message(deviceID: "D", content: Array("{}".utf8))
        let messages = Array(repeating: message, count: count)
        return .init(
            id: .init(high: 0, low: id),
            resultLifetime: 60_000,
            action: .sendToDevice(.init(sender: alice, target: user, type: "t", messages: messages))
        )
    }

    private func batch(_ items: CommandBatch.Item...) -> Command.Action {
        .commandBatch(CommandBatch(items: items))
    }

    private func results(_ decision: Decision) -> [CommandResult?]? {
        switch decision {
        case .append(_, .batch(let results)), .repeated(.batch(let results), _): results
        default: nil
        }
    }

    private func key(_ number: Int) -> CommandResult {
        .text(#"{"D":{"a:\#(number)":\#(number)}}"#)
    }

    @Test("A batch hands out each one-time key once, and a retry receives the same key")
    func claims() throws {
        var leader = try leader()
        let first = try leader.run(batch(claim(alice, as: 1), claim(alice, as: 2)))
        #expect(results(first.decision) == [key(1), nil])
        let retry = batch(claim(bob, as: 3), claim(alice, as: 1), claim(alice, as: 2))
        #expect(results(try leader.run(retry).decision) == [key(1), key(1), key(2)])
        #expect(try leader.run(retry).repeated == .batch([key(1), key(1), key(2)]))
    }

    @Test("A batch waits only if all of its commands must wait")
    func waiting() throws {
        var leader = try leader()
        _ = try leader.decide(batch(claim(alice, as: 1)))
        let partial = try leader.decide(batch(claim(alice, as: 2), claim(bob, as: 3)))
        #expect(results(partial) == [nil, key(1)])
        guard case .wait = try leader.decide(batch(claim(alice, as: 2), claim(bob, as: 4))) else {
            Issue.record("the batch did not wait")
            return
        }
    }

    @Test("A rejected command of a batch has no result and no effect")
    func rejection() throws {
        var leader = try leader()
        _ = try leader.run(batch(send(1, to: alice, as: 1)))
        leader.space = .low
        let outcome = try leader.run(batch(send(1, to: alice, as: 1), send(1, to: bob, as: 2)))
        #expect(outcome.repeated == .batch([.done, nil]))
    }

    @Test("The to-device messages of a batch have distinct positions, of which an entry has 1,024")
    func positions() throws {
        var leader = try leader()
        let action = batch(
            send(2, to: alice, as: 1),
            send(24, to: bob, as: 2),
            send(1_000, to: bob, as: 3),
            send(1, to: alice, as: 4)
        )
        #expect(results(try leader.run(action).decision) == [.done, .done, nil, .done])
        var positions: Set<StreamPosition> = []
        for user in [alice, bob] {
            try leader.reader.toDevice(user, "D") { position, _ in
                positions.insert(position).inserted
            }
        }
        #expect(positions.count == 27)
    }

    @Test("Commands are grouped by partition, and only after finalization")
    func groups() {
        let commands = (0..<500).map { number in
            let claim = ClaimKeys(userID: "@u\(number):t", requests: [])
            let id = CommandID(high: 0, low: UInt64(number))
            let command = Command(id: id, resultLifetime: 1, action: .claimKeys(claim))
            return RoutedCommand(command, to: PartitionID(UInt16(number % 32 + 1)))
        }
        func groups(at level: FeatureLevel) -> [CommandBatch.Group] {
            CommandBatch.groups(of: commands, at: level) { CommandID(high: 1, low: 0) }
        }
        #expect(groups(at: .latest).count == 32)
        #expect(groups(at: .latest).flatMap(\.offsets).sorted() == Array(0..<500))
        #expect(groups(at: .lowest).map(\.routed.command) == commands.map(\.command))
    }

    // MARK: Outbox messages

    private func messages(in facts: [Fact]?) throws -> [Fact] {
        try (facts ?? []).compactMap { fact in
            guard case .outboxQueued(let queued) = fact else { return nil }
            var reader = ByteReader(queued.message)
            return try Fact(from: &reader)
        }
    }

    private func delivery(_ message: Fact, _ sequence: UInt64) -> Command.Action {
        .deliverMessage(
            .init(source: Leader.partition, sequence: sequence, after: nil, message: message)
        )
    }

    /// Creates rooms of Alice, whose outbox messages take the sequence numbers 1 to `count`.
    private func createRooms(_ count: UInt64, _ leader: inout Leader) throws {
        let keyID = try #require(try leader.reader.account(alice)).keyID
        let creator = Member(userID: alice, keyID: keyID, displayName: nil, avatarURL: nil)
        let events = [
            EventIntent(
                type: "m.room.create",
                stateKey: "",
                content: Array(#"{"room_version":"11"}"#.utf8)
            ),
            EventIntent(
                type: "m.room.member",
                stateKey: ByteString(alice),
                content: Array(#"{"membership":"join"}"#.utf8),
                subject: creator
            ),
        ]
        for number in 1...count {
            let create = CreateRoom(
                creator: creator,
                version: .v11,
                roomID: "!\(number):t.example",
                events: events,
                isPublic: false,
                alias: nil,
                isDirect: false
            )
            let join = try #require(try messages(in: leader.run(.createRoom(create)).facts).first)
            _ = try leader.run(delivery(join, number))
        }
    }

    private func rename(_ leader: inout Leader) throws -> [Fact] {
        let profile = SetProfile(userID: alice, displayName: "A", avatarURL: nil)
        return try messages(in: leader.run(.setProfile(profile)).facts)
    }

    @Test("A display name reaches three rooms in one entry, and each event has its own position")
    func profile() throws {
        var leader = try leader()
        try createRooms(3, &leader)
        let bundles = try rename(&leader)
        try #require(bundles.count == 1)
        let replies = try messages(in: leader.run(delivery(bundles[0], 4)).facts)
        try #require(replies.count == 1)
        _ = try leader.run(delivery(replies[0], 5))
        let memberships = try leader.reader.memberships(alice)
        #expect(Set(memberships.map(\.row.position)).count == 3)
        for (id, row) in memberships {
            let room = try #require(try leader.reader.room(id))
            let event = try leader.reader.event(at: row.position, in: room)?.event
            #expect(event?.eventID == row.eventID && row.previous == "join")
        }
        leader.featureLevel = .lowest
        #expect(try rename(&leader).count == 3)
    }

    @Test("A bundle that waits for the key of its second room leaves the first room unchanged")
    func parked() throws {
        var leader = try leader()
        try createRooms(2, &leader)
        guard case .messageBundle(var bundle)? = try rename(&leader).first else {
            throw MatrixError.notFound()
        }
        var decider = Decider(
            partition: Leader.partition,
            map: PartitionMap(count: 1),
            server: ServerName(trusted: Leader.name),
            rows: leader.reader,
            keys: IncompleteKeys(
                missing: try #require(try leader.reader.room("!2:t.example")).keyID
            ),
            random: RandomStream(seed: [UInt8](repeating: 2, count: 32))
        )
        func decide() throws -> Decision {
            let action = delivery(.messageBundle(bundle), 3)
            let now = WallTime(milliseconds: 1_800_000_000_000)
            return try decider.decide(
                Command(id: CommandID(high: 0, low: 1), resultLifetime: 0, action: action),
                .init(now: now, logTime: now, nextIndex: LogIndex(100), visible: LogIndex(99))
            )
        }
        guard case .parked = try decide() else { throw MatrixError.notFound() }
        bundle.messages.removeLast()
        guard case .append(let facts, _) = try decide(), case .eventAppended(let fact) = facts[1]
        else { throw MatrixError.notFound() }
        #expect(fact.event.previousEvents == [try leader.reader.memberships(alice)[0].row.eventID])
    }

    @Test("A conditional read marker stores no result, and its repetition is rejected")
    func readMarker() throws {
        var leader = try leader()
        let marker = SetAccountData(
            userID: alice,
            roomID: "!r:t",
            type: "m.fully_read",
            content: Array("{}".utf8),
            replacing: .zero
        )
        #expect(try leader.run(.setAccountData(marker)).facts?.count == 1)
        #expect(try leader.run(.setAccountData(marker)).rejection == .changedMeanwhile)
    }
}
