import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MatrixRules
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import Primitives
import Projections
import Synchronization
import TestLiterals
import Testing

/// An in-memory durability watermark, kept outside the stores as the real file is.
final class MemoryWatermarkStore: Sendable {
    private let watermark = Mutex<DurabilityWatermark?>(nil)
    var found: DurabilityWatermark? { watermark.withLock { $0 } }
    func keep(_ entries: [WatermarkEntry]) {
        watermark.withLock { kept in
            var next = kept ?? DurabilityWatermark(bootEpoch: 1)
            for entry in entries { next.set(entry) }
            kept = next
        }
    }
}

/// A test node with two in-memory stores that behave like the real ones.
struct MemoryNode {
    let log: MemoryKeyValueStore
    private(set) var state: MemoryKeyValueStore
    let ring: ClusterKeyRing
    let watermark = MemoryWatermarkStore()

    /// Creates the node's stores.
    ///
    /// - Parameter written: An existing log to reuse, or nil for an empty one.
    init(log written: MemoryKeyValueStore? = nil) {
        log =
            written
            ?? MemoryKeyValueStore(
                families: LogFamilies.all + [.default],
                durability: .synced
            )
        state = Self.emptyState()
        ring = ClusterKeyRing.create(
            root: SecretKey([UInt8](repeating: 7, count: 32)),
            milliseconds: 1_700_000_000_000,
            random: { randomBytes($0) }
        )
    }

    /// Creates a node with a copy of another node's log, watermark and keys, and an empty state
    /// store.
    init(copyingLogOf other: MemoryNode) throws {
        ring = other.ring
        log = MemoryKeyValueStore(
            families: LogFamilies.all + [.default],
            durability: .synced
        )
        state = Self.emptyState()
        var batch = WriteBatch()
        for family in LogFamilies.all {
            for (key, value) in try other.log.rows(in: family) {
                batch.put(key, value, in: family)
            }
        }
        try log.write(batch, sync: true)
        watermark.keep(other.watermark.found?.entries ?? [])
    }

    private static func emptyState() -> MemoryKeyValueStore {
        MemoryKeyValueStore(
            families: [.state],
            durability: .noWAL(spontaneousFlushOneIn: 0, seed: 1)
        )
    }

    mutating func loseRows() { state = Self.emptyState() }

    func recovery() -> LogRecovery<MemoryKeyValueStore, MemoryKeyValueStore> {
        LogRecovery(log: log, rows: state, watermark: watermark.found)
    }

    func node(
        partitions: Int = 4,
        host: SchedulerSettings = SchedulerSettings(),
        ring other: ClusterKeyRing? = nil
    ) -> Node<MemoryKeyValueStore> {
        var settings = NodeSettings(serverName: "test.example", partitions: partitions)
        settings.scheduler = host
        return Node(
            settings: settings,
            log: log,
            state: state,
            ring: other ?? ring,
            entropy: { randomBytes($0) },
            writeWatermark: { [watermark] in watermark.keep($0) },
            delegate: TestNodeDelegate(),
            failed: { Issue.record("the node failed: \($0)") }
        )
    }

    func start(
        partitions: Int = 4,
        host: SchedulerSettings = SchedulerSettings(),
        ring other: ClusterKeyRing? = nil,
        watermark known: DurabilityWatermark? = nil
    ) throws -> Node<MemoryKeyValueStore> {
        let node = node(partitions: partitions, host: host, ring: other)
        let findings = try node.start(watermark: known ?? watermark.found) { _ in }
        #expect(findings.isEmpty)
        return node
    }
}

extension MemoryNode {
    /// Simulates a power failure, which loses everything that was not synced or flushed.
    func crash() {
        log.crash()
        state.crash()
        log.reopen()
        state.reopen()
    }
}

extension Node {
    func run(_ action: Command.Action, in partition: PartitionID) async -> CommandOutcome {
        await submit(
            Command(
                id: mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            ),
            to: partition
        )
    }

    func createAccount(_ user: UserID) async throws -> Member {
        let partition = map.partition(of: user)
        let outcome = await run(
            .createAccount(
                CreateAccount(
                    userID: user,
                    passwordHash: "$test$",
                    isAdministrator: false,
                    device: nil
                )
            ),
            in: partition
        )
        guard case .completed = outcome else {
            Issue.record("no account: \(outcome)")
            throw NodeError.stopped
        }
        let account = try #require(try view().reader(partition).account(user))
        return Member(userID: user, keyID: account.keyID, displayName: user.raw, avatarURL: nil)
    }

    func createRoom(
        by creator: Member,
        version: RoomVersion = .v11
    ) async throws -> RoomID {
        var partition = PartitionID(1)
        var roomID: RoomID?
        if !version.roomIDIsCreateHash {
            let id: RoomID = "!room\(random(4).map(String.init).joined()):test.example"
            roomID = id
            partition = map.partition(of: id)
        }
        let join =
            #"{"displayname":"\#(creator.displayName ?? "")","membership":"join"}"#
        let outcome = await run(
            .createRoom(
                CreateRoom(
                    creator: creator,
                    version: version,
                    roomID: roomID,
                    events: [
                        EventIntent(
                            type: "m.room.create",
                            stateKey: "",
                            content: Array(#"{"room_version":"\#(version.rawValue)"}"#.utf8)
                        ),
                        EventIntent(
                            type: "m.room.member",
                            stateKey: ByteString(creator.userID),
                            content: Array(join.utf8),
                            subject: creator
                        ),
                        EventIntent(
                            type: "m.room.join_rules",
                            stateKey: "",
                            content: Array(#"{"join_rule":"public"}"#.utf8)
                        ),
                    ],
                    isPublic: false,
                    alias: nil,
                    isDirect: false
                )
            ),
            in: partition
        )
        guard case .completed(.room(let id), _) = outcome else {
            Issue.record("no room: \(outcome)")
            throw NodeError.stopped
        }
        return id
    }

    func send(
        _ text: String,
        by member: Member,
        in room: RoomID,
        id: CommandID? = nil
    ) async
        -> CommandOutcome
    {
        let send = SendEvent(
            roomID: room,
            sender: member.userID,
            senderKeyID: member.keyID,
            draft: EventIntent(
                type: "m.room.message",
                content: Array(#"{"body":"\#(text)","msgtype":"m.text"}"#.utf8)
            )
        )
        return await submit(
            Command(
                id: id ?? mintCommandID(),
                resultLifetime: Command.clientLifetime,
                action: .sendEvent(send)
            ),
            to: map.partition(of: room)
        )
    }

    func timeline(of room: RoomID) throws -> [StoredEvent] {
        let reader = view().reader(map.partition(of: room))
        let row = try #require(try reader.room(room))
        var events: [StoredEvent] = []
        try reader.timeline(of: row, from: .zero, to: .end, reverse: false) {
            events.append($0.event)
            return true
        }
        return events
    }
}

/// Tests of basic commands on a single node.
@Suite("A single node")
struct NodeTests {
    @Test(
        "An account, a room and messages are each created once and in order",
        arguments: [RoomVersion.v11, .v12]
    )
    func conversation(version: RoomVersion) async throws {
        let memory = MemoryNode()
        let node = try memory.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice, version: version)
        var ids: [EventID] = []
        for number in 0..<20 {
            guard
                case .completed(.event(let id), _) = await node.send(
                    "message \(number)",
                    by: alice,
                    in: room
                )
            else {
                Issue.record("not sent")
                return
            }
            ids.append(id)
        }
        let timeline = try node.timeline(of: room)
        #expect(
            timeline.map(\.type).prefix(3) == [
                "m.room.create", "m.room.member", "m.room.join_rules",
            ]
        )
        #expect(timeline.dropFirst(3).map(\.eventID) == ids)
        #expect(timeline.map(\.depth) == Array(1...23))
        // The join reached the creator's account before the response was sent.
        let reader = node.view().reader(node.map.partition(of: alice.userID))
        #expect(try reader.membership(alice.userID, room)?.membership == "join")
    }

    @Test("A command repeated with the same ID has the same result and takes effect once")
    func repeated() async throws {
        let memory = MemoryNode()
        let node = try memory.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        let id = CommandID(high: 5, low: 6)
        async let first = node.send("once", by: alice, in: room, id: id)
        async let second = node.send("once", by: alice, in: room, id: id)
        guard case .completed(.event(let one), _) = await first,
            case .completed(.event(let two), _) = await second,
            case .completed(.event(let three), _) = await node.send(
                "once",
                by: alice,
                in: room,
                id: id
            )
        else {
            Issue.record("not sent")
            return
        }
        #expect(one == two && two == three)
        #expect(try node.timeline(of: room).count == 4)
    }

    @Test("Acknowledged writes survive a crash that loses all unsynced data")
    func crash() async throws {
        let memory = MemoryNode()
        var node = try memory.start()
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<50 {
            _ = await node.send("message \(number)", by: alice, in: room)
        }
        let before = try node.timeline(of: room)
        #expect(before.count == 53)
        node.stop()
        memory.crash()
        node = try memory.start()
        defer { node.stop() }
        #expect(try node.timeline(of: room) == before)
        guard case .completed = await node.send("after", by: alice, in: room) else {
            Issue.record("the room is dead after the crash")
            return
        }
        #expect(try node.timeline(of: room).count == 54)
    }

    @Test("A user who is not in a room cannot send to it")
    func nonMember() async throws {
        let memory = MemoryNode()
        let node = try memory.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let bob = try await node.createAccount("@bob:test.example")
        let room = try await node.createRoom(by: alice)
        guard case .rejected(let error) = await node.send("hello", by: bob, in: room) else {
            Issue.record("a non-member sent an event")
            return
        }
        #expect(error.code == .forbidden)
        #expect(try node.timeline(of: room).count == 3)
    }
}
