import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("What an account keeps for its devices to encrypt with")
struct EncryptionTests {
    private func begin() -> Command.Action {
        .setKeyBackup(
            SetKeyBackup(userID: alice, version: 0, algorithm: "a", authData: Array("{}".utf8))
        )
    }

    private func version(_ outcome: Leader.Outcome) throws -> UInt64 {
        guard case .append(_, .text(let version)) = outcome.decision else {
            throw outcome.rejection ?? .notFound()
        }
        return try #require(UInt64(version))
    }

    private func keys(
        _ names: Range<Int>,
        first: UInt64? = 5,
        in version: UInt64
    ) -> Command.Action {
        let keys = names.map { name in
            BackUpKeys.Key(
                id: BackedUpKeyID(roomID: "!r", sessionID: "\(name)"),
                row: first.map {
                    BackedUpKeyRow(
                        firstMessageIndex: $0,
                        forwardedCount: 0,
                        isVerified: false,
                        data: Array("{}".utf8)
                    )
                }
            )
        }
        return .backUpKeys(BackUpKeys(userID: alice, version: version, keys: keys))
    }

    @Test("An account has so many key backups and no more")
    func backups() throws {
        var leader = try Leader(withAccount: alice)
        for _ in 0..<SetKeyBackup.countMax { _ = try version(leader.run(begin())) }
        #expect(try leader.run(begin()).rejection?.code == .userLimitExceeded)
    }

    @Test("A full backup takes better keys, and gives up what it has")
    func full() throws {
        var leader = try Leader(withAccount: alice)
        let version = try version(leader.run(begin()))
        let together = BackUpKeys.keysMax
        let most = Int(BackUpKeys.countMax)
        for first in stride(from: 0, to: most, by: together) {
            guard case .backUpKeys(let some) = keys(first..<first + together, in: version) else {
                return
            }
            try leader.record([
                .keysBackedUp(KeysBackedUp(userID: alice, version: version, keys: some.keys))
            ])
        }
        func count() throws -> UInt64? { try leader.reader.keyBackup(of: alice, version)?.count }
        var before = leader.decider.random
        #expect(try leader.run(keys(most..<most + together, in: version)).rejection != nil)
        var after = leader.decider.random
        #expect(before.bytes(16) == after.bytes(16), "what is refused is not sealed")
        #expect(try leader.run(keys(0..<together, first: 1, in: version)).facts != nil)
        #expect(try count() == UInt64(most))
        leader.space = .low
        #expect(try leader.run(keys(0..<together, first: nil, in: version)).facts != nil)
        #expect(try count() == UInt64(most - together))
    }

    @Test("Who ends their account leaves no keys and no backups")
    func ended() throws {
        var leader = try Leader(withAccount: alice)
        let version = try version(leader.run(begin()))
        _ = try leader.run(keys(0..<3, in: version))
        let master = Array(#"{"keys":{"ed25519:M":"M"}}"#.utf8)
        let set = SetCrossSigningKeys(
            userID: alice,
            keys: CrossSigningKeys(master: master),
            mayReplace: false
        )
        _ = try leader.run(.setCrossSigningKeys(set))
        _ = try leader.run(.deactivateAccount(DeactivateAccount(userID: alice, erase: false)))
        let reader = leader.reader
        #expect(try reader.newestKeyBackup(of: alice) == nil)
        var left = 0
        try reader.backedUpKeys(of: alice, version, in: nil) { _, _ in
            left += 1
            return true
        }
        #expect(left == 0)
        #expect(try reader.crossSigningKeys(of: alice) == CrossSigningKeys())
        #expect(try leader.run(begin()).rejection != nil)
        #expect(try leader.run(.setCrossSigningKeys(set)).rejection != nil)
    }

    private func login(_ device: DeviceID) -> Command.Action {
        .addDevice(
            AddDevice(
                userID: alice,
                deviceID: device,
                tokenMAC: Array(device.utf8),
                displayName: nil
            )
        )
    }

    @Test("A full inbox takes new messages, and gives up the oldest of whoever sent most")
    func inbox() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        func send(_ count: Int, by sender: UserID) throws {
            let message = SendToDevice.Message(deviceID: "D", content: Array("{}".utf8))
            let send = SendToDevice(
                sender: sender,
                target: alice,
                type: "t",
                messages: Array(repeating: message, count: count)
            )
            #expect(try leader.run(.sendToDevice(send)).facts != nil)
        }
        try send(3, by: "@few:t")
        for _ in 0..<10 { try send(1_000, by: "@many:t") }
        #expect(try leader.reader.deviceTally(alice, "D").dropped == 0)
        try send(1, by: "@few:t")
        let tally = try leader.reader.deviceTally(alice, "D")
        #expect(tally.dropped == 500)
        #expect(tally.waiting == 10_004 - 500)
        var few = 0
        try leader.reader.toDevice(alice, "D") { _, row in
            if row.sender == "@few:t" { few += 1 }
            return true
        }
        #expect(few == 4)
    }

    @Test("Rooms hear of other keys by the very record that has them: no crash comes between")
    func spread() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        _ = try leader.run(join("!r:t", 1))
        let upload = UploadKeys(userID: alice, deviceID: "D", published: Array("{}".utf8))
        let facts = try #require(try leader.run(.uploadKeys(upload)).facts)
        #expect(facts.contains { if case .deviceKeysUploaded = $0 { true } else { false } })
        #expect(tells(facts))
    }

    /// A room tells the account that its user has come in.
    private func join(_ room: RoomID, _ sequence: UInt64) -> Command.Action {
        let joined = MembershipNoted(
            userID: alice,
            roomID: room,
            membership: "join",
            eventID: "$e",
            sender: alice,
            roomPartition: 1,
            position: 1,
            strippedState: [],
            directTo: false
        )
        return .deliverMessage(
            DeliverMessage(
                source: PartitionID(1),
                sequence: sequence,
                after: nil,
                message: .membershipNoted(joined)
            )
        )
    }

    private func tells(_ facts: [Fact]?) -> Bool {
        (facts ?? []).contains { if case .outboxQueued = $0 { true } else { false } }
    }

    @Test(
        "A room that the account hears of late is told of devices that changed meanwhile, and once"
    )
    func late() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        #expect(try !tells(leader.run(join("!quiet:t", 1)).facts))
        func upload(_ text: String) -> Command.Action {
            .uploadKeys(
                UploadKeys(
                    userID: alice,
                    deviceID: "D",
                    published: Array(#"{"keys":{},"x":"\#(text)"}"#.utf8)
                )
            )
        }
        _ = try leader.run(upload("a"))
        // Others were busy.
        for _ in 0..<2_000 { try leader.record([]) }
        #expect(try tells(leader.run(join("!r:t", 2)).facts))
        // A new name comes back from each room.
        #expect(try !tells(leader.run(join("!r:t", 3)).facts))
        // Both are under way.
        var other = leader
        _ = try other.decide(upload("b"))
        guard case .append(let facts, _) = try other.decide(join("!s:t", 4)) else {
            throw MatrixError.notFound()
        }
        #expect(tells(facts))
        _ = try leader.decide(join("!s:t", 4))
        guard case .wait = try leader.decide(upload("c")) else {
            Issue.record("the room would never hear of it")
            return
        }
    }

    @Test("Of ten thousand members with other devices none is passed over")
    func everybody() throws {
        let store = MemoryKeyValueStore(families: [.state], durability: .noWAL())
        let space = RowSpace.first(of: PartitionID(1))
        var folder = RowFolder(space: space, store: store)
        let room = RoomCreated(roomID: "!r:t", version: "11", keyID: 1, creator: alice)
        let users: [UserID] = (0..<10_000).map { "@u\($0):t" }
        let changed = users.map {
            Fact.deviceListChanged(DeviceListChanged(userID: $0, roomID: "!r:t"))
        }
        for (number, facts) in [[.roomCreated(room)], changed].enumerated() {
            try folder.fold(
                facts,
                at: LogIndex(UInt64(number + 1)),
                term: Term(1),
                clock: HybridTimestamp(milliseconds: 1)
            )
        }
        try store.write(folder.takeBatch().0, sync: false)
        let reader = StateReader(space, store)
        let row = try #require(try reader.room("!r:t"))
        let found = try reader.deviceLists(in: row, since: LogIndex(1), until: LogIndex(2))
        #expect(Set(found) == Set(users))
    }

    @Test(
        "After a restore nobody is handed a key that was there, and its device sees that one is left, or none"
    )
    func restored() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        func key(_ name: String) -> NamedKey {
            NamedKey(name: "a:\(name)", content: Array(#""\#(name)""#.utf8))
        }
        let upload = UploadKeys(
            userID: alice,
            deviceID: "D",
            oneTime: [key("1"), key("2")],
            fallbacks: [key("F")]
        )
        func claim() throws -> Bool {
            let wish = ClaimKeys.Wish(deviceID: "D", algorithm: "a")
            let outcome = try leader.run(.claimKeys(ClaimKeys(userID: alice, wishes: [wish])))
            let answer = outcome.repeated.map { "\($0)" } ?? "\(outcome.decision)"
            return answer.contains("a:F")
        }
        func void(_ last: NamedKey?) throws -> DeviceTallyRow {
            let devices = [OneTimeKeysVoided.Device("D", last: last), .init("GONE", last: last)]
            try leader.record([
                .oneTimeKeysVoided(OneTimeKeysVoided(userID: alice, devices: devices))
            ])
            return try leader.reader.deviceTally(alice, "D")
        }
        _ = try leader.run(.uploadKeys(upload))
        #expect(try !claim())
        // Also where it is restored twice.
        for _ in 0..<2 {
            let tally = try void(key("2"))
            #expect(tally.oneTime == ["a": 1] && tally.unusedFallbacks.isEmpty)
            #expect(try claim())
        }
        // The same upload again brings nothing back.
        #expect(try leader.run(.uploadKeys(upload)).repeated == .done)
        #expect(try claim())
        // What was held goes when others come.
        let next = UploadKeys(userID: alice, deviceID: "D", oneTime: [key("3"), key("4")])
        _ = try leader.run(.uploadKeys(next))
        #expect(try leader.reader.deviceTally(alice, "D").oneTime == ["a": 2])
        for _ in 0..<2 { #expect(try !claim()) }
        #expect(try claim())
        // Of keys that were all handed out, none can be held.
        #expect(try void(key("4")).oneTime.isEmpty)
        // Nor does what was held outlive its device.
        _ = try leader.run(
            .uploadKeys(UploadKeys(userID: alice, deviceID: "D", oneTime: [key("5")]))
        )
        _ = try void(key("5"))
        try leader.record([.devicesRemoved(DevicesRemoved(userID: alice, deviceIDs: ["D"]))])
        _ = try leader.run(login("D"))
        _ = try leader.run(.uploadKeys(upload))
        #expect(try leader.reader.deviceTally(alice, "D").oneTime == ["a": 2])
    }

    @Test("A signature by a key that was replaced meanwhile is not kept")
    func stale() throws {
        var leader = try Leader(withAccount: alice)
        func key(_ name: String) -> [UInt8] {
            Array(#"{"keys":{"ed25519:\#(name)":"\#(name)"}}"#.utf8)
        }
        let keys = CrossSigningKeys(
            master: key("M"),
            selfSigning: key("S"),
            userSigning: key("U")
        )
        let set = SetCrossSigningKeys(userID: alice, keys: keys, mayReplace: false)
        _ = try leader.run(.setCrossSigningKeys(set))
        func sign(as name: ByteString) throws -> Leader.Outcome {
            let signature = KeySignature(
                target: "@b:t",
                targetID: "B",
                keyID: KeySignature.name(name),
                signature: "s"
            )
            return try leader.run(
                .addSignatures(AddSignatures(userID: alice, signatures: [signature]))
            )
        }
        #expect(try sign(as: "U").facts != nil)
        #expect(try sign(as: "OLD").repeated == .done)
        #expect(try sign(as: "S").repeated == .done)
    }
}
