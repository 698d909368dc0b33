import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MatrixRules
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import TestLiterals
import Testing

/// An in-memory model of the two key ring files, updated in the same order as `ClusterKeyRingFile`
/// updates them.
final class MemoryKeyRingFiles: Sendable {
    struct Files: Sendable {
        var current: ClusterKeyRing
        var previous: ClusterKeyRing?
        /// Whether a power failure occurs between the writes of the two files when epochs are next
        /// dropped.
        var stopsBetweenFiles = false
        var epochsBegun = 0
        var isDestroyed = false
    }
    struct PowerCut: Error {}

    private let files: Mutex<Files>

    init(_ ring: ClusterKeyRing) { files = Mutex(Files(current: ring)) }

    var state: Files { files.withLock { $0 } }
    func stopBetweenFiles() { files.withLock { $0.stopsBetweenFiles = true } }

    /// Replaces the files with an older copy.
    func replace(with ring: ClusterKeyRing) { files.withLock { $0 = Files(current: ring) } }

    var store: KeyRingStore {
        KeyRingStore(
            change: { [self] body in try change(body) },
            destroy: { [self] in files.withLock { $0.isDestroyed = true } },
            random: randomBytes
        )
    }

    private func change(_ body: KeyRingStore.Change) throws -> ClusterKeyRing {
        try files.withLock { files in
            let (before, next) = (files.current, try body(files.current))
            if next.epochs.count > before.epochs.count { files.epochsBegun += 1 }
            if next.generation > before.generation { files.previous = before }
            files.current = next
            if files.stopsBetweenFiles, next.floor > before.floor {
                files.stopsBetweenFiles = false
                throw PowerCut()
            }
            files.previous = next
            return next
        }
    }
}

extension ClusterKeyRing {
    var numbers: [UInt32] { epochs.map(\.epoch.number) }
}

func randomBytes(_ count: Int) -> [UInt8] {
    (0..<count).map { _ in UInt8.random(in: 0...255) }
}

/// A fixture for key erasure: a node, and a view of everything that an attacker with its disks
/// could decrypt.
struct KeyWorld {
    var memory = MemoryNode()
    let ring: MemoryKeyRingFiles

    init() { ring = MemoryKeyRingFiles(memory.ring) }

    typealias Started = (
        node: Node<MemoryKeyValueStore>, erasure: KeyRingLoop<MemoryKeyValueStore>
    )

    func start() throws -> Started {
        let node = try memory.start(ring: ring.state.current)
        return (node, erasure(of: node))
    }

    func erasure(of node: Node<MemoryKeyValueStore>) -> KeyRingLoop<MemoryKeyValueStore> {
        KeyRingLoop(node, ring: ring.store)
    }

    /// Simulates a power failure, which loses everything that was not synced or flushed.
    func crash() {
        memory.log.crash()
        memory.state.crash()
        memory.log.reopen()
        memory.state.reopen()
    }

    /// Returns the copies of key `id` that any wrap key in either key ring file can decrypt.
    func copies(of id: UInt64) throws -> [SecretKey] {
        let files = ring.state
        return try openCopies(
            of: id,
            in: [memory.log, memory.state],
            with: [files.current, files.previous].compactMap { $0 }
        )
    }

    /// Returns every row of the key partition, including its position and clock.
    func keyRows() throws -> [[UInt8]: [UInt8]] { try Self.keyRows(of: memory.state) }

    /// Returns the rows of the key partition as rebuilt by replaying the log.
    func replayedKeyRows() throws -> [[UInt8]: [UInt8]] {
        let log = try MessageLog.recover(.keys, from: memory.log, watermark: nil).log
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: .keys), store: store)
        var index = log.firstIndex
        while index <= log.lastIndex {
            try projector.apply(ApplyInput(log.record(at: index).entry))
            index = index.next
        }
        try store.write(projector.takeBatch().0, sync: true)
        return try Self.keyRows(of: store)
    }

    private static func keyRows(of store: MemoryKeyValueStore) throws -> [[UInt8]: [UInt8]] {
        var rows: [[UInt8]: [UInt8]] = [:]
        for (key, value) in try store.rows(in: .state)
        where RowSpace(ofKey: key) == .first(of: .keys) {
            rows[key] = value
        }
        return rows
    }
}

extension KeyRingLoop {
    /// Returns the next step, waiting for the scheduler's response if necessary.
    func step() throws -> Step {
        while true {
            if let step = try advance() { return step }
            guard waitForEvents() else { throw NodeError.stopped }
        }
    }

    func finish() throws -> [Step] {
        var steps: [Step] = []
        while steps.last?.canContinue != false { steps.append(try step()) }
        return steps
    }

    func isFinal() throws -> Bool { try pendingNodes().isEmpty }
}

extension Node where Store == MemoryKeyValueStore {
    func roomKey(_ room: RoomID) throws -> UInt64 {
        let reader = view().reader(map.partition(of: room))
        return try #require(try reader.room(room)).keyID
    }

    func destroy(_ ids: [UInt64]) async {
        guard case .completed = await run(.destroyKeys(DestroyKeys(ids)), in: .keys) else {
            Issue.record("keys were not destroyed")
            return
        }
    }

    func secret(_ id: UInt64) throws -> [UInt8] {
        guard case .found(let secret) = key(id) else {
            throw NodeError.stopped
        }
        return secret.exposedBytes
    }
}

/// Tests that destroyed content keys become unrecoverable on a single node.
@Suite("Key erasure")
struct KeyErasureTests {
    /// The number of steps in one round: begin and use an epoch, begin the log, re-wrap 272 keys in
    /// three parts, trim, rewrite and drop.
    static let stepsMax = 10

    private func isDestroyed(
        _ id: UInt64,
        on node: Node<MemoryKeyValueStore>,
        in world: KeyWorld
    ) throws -> Bool {
        guard case .destroyed = node.key(id) else { return false }
        return try world.copies(of: id).isEmpty
    }

    @Test("Keys destroyed together are erased in one round, and other keys remain usable")
    func oneRound() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try await [node.createRoom(by: alice), node.createRoom(by: alice)]
        let kept = try await node.createRoom(by: alice)
        let ids = try gone.map(node.roomKey)
        let keptID = try node.roomKey(kept)
        let secrets = try [1, 2, 3, keptID, alice.keyID].map(node.secret)
        #expect(try erasure.finish() == [.nothing], "there is nothing to do yet")
        // An attacker with the disk, the key ring and the root key can read any live key.
        for id in ids + [keptID] { #expect(try world.copies(of: id).count >= 2) }

        await node.destroy(ids)
        for id in ids {
            guard case .destroyed = node.key(id) else {
                Issue.record("key \(id) is not gone")
                return
            }
            #expect(try !world.copies(of: id).isEmpty, "the log should still have it")
        }
        #expect(try !erasure.isFinal())
        let steps = try erasure.finish()
        #expect(steps.filter { if case .epochBegun = $0 { true } else { false } }.count == 1)
        #expect(try erasure.isFinal())
        for id in ids { #expect(try isDestroyed(id, on: node, in: world)) }
        #expect(world.ring.state.current.numbers == [2])
        #expect(world.ring.state.previous?.numbers == [2])
        #expect(try [1, 2, 3, keptID, alice.keyID].map(node.secret) == secrets)
        #expect(try !world.copies(of: keptID).isEmpty)
        guard case .completed = await node.send("still", by: alice, in: kept) else {
            Issue.record("the other room is dead")
            return
        }
    }

    @Test("The trimmed key log passes verification and matches the durability watermark")
    func verifies() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        await node.destroy([try node.roomKey(try await node.createRoom(by: alice))])
        _ = try erasure.finish()
        let watermark = try #require(world.memory.watermark.found)
        node.stop()
        let found = try MessageLog.recover(
            .keys,
            from: world.memory.log,
            watermark: watermark.expectation(for: .keys)
        )
        #expect(found.checkResult == .clean)
        #expect(found.log.firstIndex > LogIndex(1), "nothing was trimmed")
        let report = try found.log.verify()
        #expect(report.corruptEntries.isEmpty)
        #expect(report.intact == Int(found.log.lastIndex.raw - found.log.base.index.raw))
    }

    @Test("Replaying the trimmed key log rebuilds every row")
    func replay() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try node.roomKey(try await node.createRoom(by: alice))
        await node.destroy([gone])
        _ = try erasure.finish()
        // Destroy one more key so that the replay also covers entries after the re-wrap.
        let later = try node.roomKey(try await node.createRoom(by: alice))
        await node.destroy([later])
        let secret = try node.secret(alice.keyID)
        let reader = node.view().reader(.keys)
        let allocated = try reader.counter(reader.keys.keyAllocation)
        node.stop()
        let rows = try world.keyRows()
        let replayed = try world.replayedKeyRows()
        #expect(rows.count > 270)
        let missing = rows.keys.count { replayed[$0] != rows[$0] }
        #expect(missing == 0 && replayed.count == rows.count)

        var again = world
        again.memory = MemoryNode(log: world.memory.log)
        let rebuilt = try again.memory.start(
            ring: world.ring.state.current,
            watermark: world.memory.watermark.found
        )
        defer { rebuilt.stop() }
        #expect(try rebuilt.secret(alice.keyID) == secret)
        for id in [gone, later] {
            guard case .destroyed = rebuilt.key(id) else {
                Issue.record("key \(id) came back")
                continue
            }
        }
        // Key IDs continue from their previous value, in both the data and the key partition.
        let next = try await rebuilt.createAccount("@carol:test.example")
        #expect(![alice.keyID, gone, later].contains(next.keyID))
        guard
            case .completed(.text(let first), _) = await rebuilt.run(
                .createKeys(CreateKeys(partition: .keys, count: 1)),
                in: .keys
            )
        else {
            Issue.record("no key was made")
            return
        }
        #expect(try #require(UInt64(first)) >= allocated)
    }

    @Test("Key erasure resumes after a crash at any step", arguments: 0...stepsMax)
    func crashes(after steps: Int) async throws {
        let world = KeyWorld()
        var (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try node.roomKey(try await node.createRoom(by: alice))
        let secret = try node.secret(alice.keyID)
        await node.destroy([gone])
        for _ in 0..<steps { _ = try erasure.step() }
        node.stop()
        world.crash()
        (node, erasure) = try world.start()
        defer { node.stop() }
        _ = try erasure.finish()
        #expect(try isDestroyed(gone, on: node, in: world))
        #expect(try node.secret(alice.keyID) == secret)
        #expect(world.ring.state.epochsBegun == 1, "a round that was begun is continued")
        let room = try await node.createRoom(by: alice)
        guard case .completed = await node.send("hello", by: alice, in: room) else {
            Issue.record("no room can be made")
            return
        }
    }

    @Test("A power failure between the two key ring files is repaired at the next start")
    func betweenFiles() async throws {
        let world = KeyWorld()
        var (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try node.roomKey(try await node.createRoom(by: alice))
        await node.destroy([gone])
        world.ring.stopBetweenFiles()
        #expect(throws: MemoryKeyRingFiles.PowerCut.self) { try erasure.finish() }
        #expect(world.ring.state.previous?.numbers == [1, 2])
        node.stop()
        world.crash()
        (node, erasure) = try world.start()
        defer { node.stop() }
        #expect(try !erasure.isFinal(), "the second file still has the old epoch")
        _ = try erasure.finish()
        #expect(try erasure.isFinal())
        #expect(world.ring.state.previous?.numbers == [2])
        #expect(try isDestroyed(gone, on: node, in: world))
    }

    @Test(
        "A key destroyed during an erasure round also becomes unrecoverable",
        arguments: 0...stepsMax
    )
    func during(after steps: Int) async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let first = try node.roomKey(try await node.createRoom(by: alice))
        await node.destroy([first])
        for _ in 0..<steps { _ = try erasure.step() }
        // These keys are created during the round, so they are wrapped under the new epoch or come
        // from the old block.
        let second = try node.roomKey(try await node.createRoom(by: alice))
        guard
            case .completed(.text(let text), _) = await node.run(
                .createKeys(CreateKeys(partition: .keys, count: 1)),
                in: .keys
            ), let third = UInt64(text)
        else {
            Issue.record("no key was made")
            return
        }
        await node.destroy([second, third])
        _ = try erasure.finish()
        for id in [first, second, third] {
            #expect(try isDestroyed(id, on: node, in: world), "key \(id)")
        }
        #expect(try erasure.isFinal())
        _ = try node.secret(alice.keyID)
    }

    @Test("A key that cannot be decrypted stops the erasure round before anything is discarded")
    func unreadable() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try node.roomKey(try await node.createRoom(by: alice))
        let key = StateKeys(.first(of: .keys)).wrappedKey(alice.keyID).bytes
        var wrapped = try #require(try world.memory.state.get(key, in: .state))
        wrapped[wrapped.count - 1] ^= 1
        var batch = WriteBatch()
        batch.put(key, wrapped, in: .state)
        try world.memory.state.write(batch, sync: false)
        await node.destroy([gone])
        #expect(throws: KeyErasureError.self) { try erasure.finish() }
        #expect(world.ring.state.current.numbers == [1, 2])
        #expect(try !world.copies(of: alice.keyID).isEmpty, "the log's copy must stay")
    }

    @Test("A log that cannot be trimmed stops the erasure round but not the node")
    func untrimmable() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        await node.destroy([try node.roomKey(try await node.createRoom(by: alice))])
        while true {
            if case .rewrapped = try erasure.step(), try node.keyErasure().isComplete { break }
        }
        let before = try node.keyErasure().begunAt.previous
        node.stop()
        var writer = ByteWriter()
        writer.u16(PartitionID.keys.raw)
        writer.u64(before.raw)
        var batch = WriteBatch()
        batch.put(writer.bytes, [0xFF], in: LogFamilies.records)
        try world.memory.log.write(batch, sync: true)
        let again = world.memory.node(ring: world.ring.state.current)
        _ = try again.start(watermark: world.memory.watermark.found) { _ in }
        defer { again.stop() }
        #expect(throws: KeyErasureError.self) { try world.erasure(of: again).finish() }
        #expect(world.ring.state.current.numbers == [1, 2], "an epoch still in use went")
        let room = try await again.createRoom(by: alice)
        guard case .completed = await again.send("on", by: alice, in: room) else {
            Issue.record("the node serves nothing")
            return
        }
    }

    @Test("A key ring that is older than the state store wraps no keys and prevents startup")
    func oldRing() async throws {
        let world = KeyWorld()
        let old = world.ring.state.current
        let (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        await node.destroy([try node.roomKey(try await node.createRoom(by: alice))])
        _ = try erasure.finish()
        node.stop()
        #expect(KeyDirectory(store: world.memory.state, ring: old).wrapper == nil)
        let again = world.memory.node(ring: old)
        defer { again.stop() }
        let error = #expect(throws: KeyError.self) {
            try again.start(watermark: world.memory.watermark.found) { _ in }
        }
        #expect(error?.code == .keyUnknownEpoch)
    }

    @Test(
        "A key ring from another cluster is rejected with a specific error, and the log is unchanged"
    )
    func ringOfOtherCluster() throws {
        let world = KeyWorld()
        let (node, _) = try world.start()
        node.stop()
        let before = try world.memory.log.rows(in: LogFamilies.records).map(\.value)
        let other = world.memory.node(ring: MemoryNode().ring)
        defer { other.stop() }
        let error = #expect(throws: KeyError.self) {
            try other.start(watermark: world.memory.watermark.found) { _ in }
        }
        #expect(error?.code == .keyringWrongCluster)
        #expect(try world.memory.log.rows(in: LogFamilies.records).map(\.value) == before)
    }

    @Test("The key ring thread erases a key, notifies its observer and can be stopped")
    func thread() async throws {
        let world = KeyWorld()
        let (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        let gone = try node.roomKey(try await node.createRoom(by: alice))
        let thread = KeyRingThread(erasure) { Issue.record("not erased: \($0)") }
        thread.start()
        await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
            let waiting = Mutex<CheckedContinuation<Void, Never>?>(done)
            _ = thread.addObserver { step in
                guard case .epochsDropped = step else { return }
                waiting.withLock { waiting in
                    waiting?.resume()
                    waiting = nil
                }
            }
            node.submit(
                Command(
                    id: node.mintCommandID(),
                    resultLifetime: 0,
                    action: .destroyKeys(DestroyKeys([gone]))
                ),
                to: .keys
            ) { _ in }
        }
        #expect(try isDestroyed(gone, on: node, in: world))
        thread.stop()
        node.stop()
    }

    @Test("A key that is re-wrapped after its destruction counts as destroyed under the new epoch")
    func overtaken() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: .keys), store: store)
        let ring = MemoryNode().ring.beginning(above: 0, milliseconds: 1, random: randomBytes)
        func wrapped(_ number: Int) throws -> [UInt8] {
            let held = ring.epochs[number - 1]
            return KeyWrap.wrap(
                SecretKey(randomBytes(32)),
                as: WrappedHeader(kind: .room, id: KeyID(1), keyEpoch: 1, wrapEpoch: held.epoch),
                with: held.secret,
                nonce: randomBytes(12)
            )
        }
        let facts: [Fact] = [
            .keysCreated(KeysCreated(first: 1, partition: 1, wrapped: [try wrapped(1)])),
            .keyLogBegun(
                KeyLogBegun(
                    epoch: 2,
                    destroyedUnder: 0,
                    nextKeyID: 2,
                    numbers: [],
                    queued: [],
                    group: []
                )
            ),
            .keysDestroyed(KeysDestroyed(keyIDs: [1])),
            .keysRewrapped(
                KeysRewrapped(
                    epoch: 2,
                    through: 1,
                    isLast: true,
                    keys: [KeysRewrapped.Key(id: 1, wrapped: try wrapped(2))],
                    destroyed: []
                )
            ),
        ]
        for (number, fact) in facts.enumerated() {
            try projector.apply(
                [fact],
                at: LogIndex(UInt64(number) + 1),
                term: Term(1),
                clock: HybridTimestamp(UInt64(number) << 16)
            )
        }
        try store.write(projector.takeBatch().0, sync: true)
        let reader = StateReader(.first(of: .keys), store)
        #expect(try reader.wrappedKey(1) == [])
        #expect(try reader.keyErasure().destroyedUnder == 2)
    }

    @Test(
        "Key facts encode to the golden bytes of the format documentation",
        arguments: [
            (
                "4601ac020002020361626300",
                Fact.keysCreated(
                    KeysCreated(first: 300, partition: 2, wrapped: [Array("abc".utf8), []])
                )
            ),
            ("47010207ac02", Fact.keysDestroyed(KeysDestroyed(keyIDs: [7, 300]))),
            (
                "480100000003000000029003010005090100050902686901120000000000000000",
                Fact.keyLogBegun(
                    KeyLogBegun(
                        epoch: 3,
                        destroyedUnder: 2,
                        nextKeyID: 400,
                        numbers: [KeyLogBegun.LastNumber(target: 5, last: 9)],
                        queued: [
                            KeyLogBegun.QueuedOutboxMessage(
                                target: 5,
                                sequence: 9,
                                message: Array("hi".utf8)
                            )
                        ],
                        group: [18]
                    )
                )
            ),
            (
                "4901000000038f030101080361626301090c",
                Fact.keysRewrapped(
                    KeysRewrapped(
                        epoch: 3,
                        through: 399,
                        isLast: true,
                        keys: [KeysRewrapped.Key(id: 8, wrapped: Array("abc".utf8))],
                        destroyed: [9..<12]
                    )
                )
            ),
        ]
    )
    func golden(hexadecimal: String, fact: Fact) throws {
        let bytes = try #require(hexadecimalBytes(hexadecimal))
        var writer = ByteWriter()
        fact.encode(into: &writer)
        #expect(writer.bytes == bytes)
        var reader = ByteReader(bytes)
        #expect(try Fact(from: &reader) == fact)
        try reader.expectEnd()
        for end in bytes.indices {
            #expect(throws: DecodeError.self) {
                var reader = ByteReader(bytes[..<end])
                _ = try Fact(from: &reader)
            }
        }
    }
}
