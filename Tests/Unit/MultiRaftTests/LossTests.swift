import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of how a single node recovers after an administrator accepts the loss of log entries.
@Suite("Loss of log entries")
struct LossTests {
    /// Returns a stopped node that contains a conversation, with its user and room.
    private func prepared() async throws -> (MemoryNode, Member, RoomID) {
        let memory = MemoryNode()
        let node = try memory.start()
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<3 { _ = await node.send("message \(number)", by: alice, in: room) }
        node.stop()
        return (memory, alice, room)
    }

    private func key(_ partition: PartitionID, _ index: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.u16(partition.raw)
        writer.u64(index)
        return writer.bytes
    }

    func corrupt(_ memory: MemoryNode, _ partition: PartitionID, _ index: UInt64) throws {
        var batch = WriteBatch()
        batch.put(key(partition, index), [0xFF], in: LogFamilies.records)
        try memory.log.write(batch, sync: true)
    }

    /// Deletes log entries, as a disk that lost its latest writes would.
    func remove(
        _ indexes: ClosedRange<UInt64>,
        of partition: PartitionID,
        from memory: MemoryNode
    ) throws {
        var batch = WriteBatch()
        for index in indexes {
            batch.delete(key(partition, index), in: LogFamilies.records)
        }
        try memory.log.write(batch, sync: true)
    }

    /// Returns the index of the first entry that contains a fact matching `isWanted`.
    private func record(
        of partition: PartitionID,
        in memory: MemoryNode,
        where isWanted: (Fact) -> Bool
    ) throws -> UInt64 {
        let log = try MessageLog.recover(partition, from: memory.log, watermark: nil).log
        var index = log.firstIndex
        while index <= log.lastIndex {
            let facts = try ApplyInput(log.record(at: index).entry).facts
            if facts.contains(where: isWanted) { return index.raw }
            index = index.next
        }
        throw NodeError.stopped
    }

    @discardableResult
    private func acceptLoss(_ memory: MemoryNode, _ partition: PartitionID) throws -> LogExamination
    {
        let recovery = memory.recovery()
        let found = try recovery.examine(partition)
        var log = try recovery.recover(partition).log
        try log.acceptLosses(
            found,
            acknowledged: recovery.watermark?.expectation(for: partition),
            identity: try recovery.identity(of: partition),
            now: 2_000_000_000_000
        ) { try memory.log.write($0, sync: true) }
        memory.watermark.keep([log.watermarkEntry])
        return found
    }

    /// Creates an account in every shared partition, each with a room in every partition, to check
    /// that keys, logs and all outboxes still work.
    private func checkStillWorks(_ node: Node<MemoryKeyValueStore>, _ scenario: String) async throws
    {
        var accounts: Set<PartitionID> = []
        var number = 0
        while accounts.count < node.map.shared.count {
            number += 1
            let name: UserID = "@new\(number):test.example"
            let partition = node.map.partition(of: name)
            guard accounts.insert(partition).inserted else { continue }
            let member = try await node.createAccount(name)
            var rooms: Set<PartitionID> = []
            while rooms.count < node.map.count {
                let room = try await node.createRoom(by: member)
                rooms.insert(node.map.partition(of: room))
                guard case .completed = await node.send("after", by: member, in: room) else {
                    Issue.record("\(scenario): a new room takes no message")
                    return
                }
                let row = try node.view().reader(partition).membership(name, room)
                guard row?.membership == "join" else {
                    Issue.record("\(scenario): a room does not reach its creator's account")
                    return
                }
            }
        }
    }

    @Test("Every partition keeps working after the loss of any one entry except the server keys")
    func anyEntry() async throws {
        let (first, _, _) = try await prepared()
        var positions: [(PartitionID, UInt64)] = []
        for partition in try MessageLog.partitions(in: first.log) {
            let last = try first.recovery().recover(partition).log.lastIndex.raw
            positions += (1..<last).map { (partition, $0) }
        }
        let serverKeys = try record(of: .keys, in: first) {
            if case .keysCreated(let fact) = $0 { fact.first == 1 } else { false }
        }
        positions.removeAll { $0 == .keys && $1 == serverKeys }
        for partition in PartitionMap(count: 4).all {
            #expect(
                positions.contains { $0.0 == partition },
                "partition \(partition) has no records"
            )
        }
        #expect(positions.count > 8)
        for (partition, index) in positions {
            let memory = try MemoryNode(copyingLogOf: first)
            let scenario = "record \(index) of partition \(partition)"
            try corrupt(memory, partition, index)
            if PartitionFault.isVital(partition) {
                #expect(throws: NodeError.self, "\(scenario)") { _ = try memory.start() }
            } else {
                let without = try memory.start()
                #expect(without.faults.map(\.partition) == [partition], "\(scenario)")
                without.stop()
            }
            let found = try acceptLoss(memory, partition)
            #expect(found.losses.map(\.first) == [LogIndex(index)], "\(scenario)")
            let node = try memory.start()
            try await checkStillWorks(node, scenario)
            node.stop()
        }
    }

    @Test("An outbox message that needs a lost key is dropped, and later messages arrive")
    func lostRoomKey() async throws {
        let memory = MemoryNode()
        var node = try memory.start()
        let alice = try await node.createAccount("@alice:test.example")
        var room = try await node.createRoom(by: alice)
        while node.map.partition(of: room) == node.map.partition(of: alice.userID) {
            room = try await node.createRoom(by: alice)
        }
        let partition = node.map.partition(of: room)
        let keyID = try node.roomKey(room)
        node.stop()
        let lost = try record(of: .keys, in: memory) {
            guard case .keysCreated(let fact) = $0 else { return false }
            return fact.partition == partition.raw && fact.first <= keyID
        }
        let after = try MemoryNode(copyingLogOf: memory)
        try corrupt(after, .keys, lost)
        try acceptLoss(after, .keys)
        node = try after.start()
        defer { node.stop() }
        guard case .lost = node.key(keyID) else {
            Issue.record("the key is not reported as lost")
            return
        }
        let sent = await node.send("no", by: alice, in: room)
        if case .rejected = sent {} else { Issue.record("a room without its key: \(sent)") }
        /// Changes Alice's display name, which is sent to all her rooms, including the one without
        /// a key.
        func rename(_ name: String) async {
            let set = SetProfile(userID: alice.userID, displayName: name, avatarURL: nil)
            let outcome = await node.run(
                .setProfile(set),
                in: node.map.partition(of: alice.userID)
            )
            guard case .completed = outcome else {
                Issue.record("no new name: \(outcome)")
                return
            }
        }
        await rename("Alice")
        var later = try await node.createRoom(by: alice)
        while node.map.partition(of: later) != partition {
            later = try await node.createRoom(by: alice)
        }
        await rename("Alicia")
        #expect(try node.timeline(of: later).count == 4, "her name did not reach the new room")
    }

    @Test("Key IDs allocated in a lost log suffix are not reused")
    func keysOfLostEnd() async throws {
        let memory = MemoryNode()
        let node = try memory.start()
        let partition = node.map.partition(of: "@alice:test.example")
        var used: Set<UInt64> = []
        for name in ["alice"] + (0..<40).map({ "other\($0)" }) {
            let user: UserID = "@\(name):test.example"
            guard node.map.partition(of: user) == partition else { continue }
            used.insert(try await node.createAccount(user).keyID)
        }
        #expect(used.count > 5)
        node.stop()
        let last = try memory.recovery().recover(partition).log.lastIndex.raw
        for first in 1...last {
            let after = try MemoryNode(copyingLogOf: memory)
            try remove(first...last, of: partition, from: after)
            try acceptLoss(after, partition)
            let node = try after.start()
            var number = 0
            var found = 0
            while found < 2 {
                number += 1
                let user: UserID = "@new\(number):test.example"
                guard node.map.partition(of: user) == partition else { continue }
                let member = try await node.createAccount(user)
                #expect(used.contains(member.keyID) == false, "lost from record \(first) on")
                found += 1
            }
            node.stop()
        }
    }

    @Test("No key is overwritten after the loss of the entry that began the key log")
    func lostKeyLogBeginning() async throws {
        var world = KeyWorld()
        let (node, erasure) = try world.start()
        let alice = try await node.createAccount("@alice:test.example")
        await node.destroy([try node.roomKey(try await node.createRoom(by: alice))])
        _ = try erasure.finish()
        let ids = [1, 2, 3, alice.keyID]
        let secrets = try ids.map(node.secret)
        let reader = node.view().reader(.keys)
        let allocated = try reader.counter(reader.keys.keyAllocation)
        let begun = try node.keyErasure().begunAt
        node.stop()
        #expect(try world.memory.recovery().recover(.keys).log.firstIndex == begun)
        let ring = world.ring.state.current
        world.memory = try MemoryNode(copyingLogOf: world.memory)
        try corrupt(world.memory, .keys, begun.raw)
        let found = try acceptLoss(world.memory, .keys)
        #expect(found.losses.map(\.first) == [begun])
        let again = try world.memory.start(ring: ring)
        defer { again.stop() }
        #expect(try ids.map(again.secret) == secrets)
        guard
            case .completed(.text(let first), _) = await again.run(
                .createKeys(CreateKeys(partition: .keys, count: 64)),
                in: .keys
            )
        else {
            Issue.record("no key was made")
            return
        }
        #expect(try #require(UInt64(first)) >= allocated)
        #expect(try ids.map(again.secret) == secrets)
        try await checkStillWorks(again, "the beginning of the key log")
        #expect(try ids.map(again.secret) == secrets)
    }

    @Test("Outbox sequence numbers do not depend on whether a loss before the key log was applied")
    func outboxFloorOfNewKeyLog() throws {
        let begun = KeyLogBegun(
            epoch: 2,
            destroyedUnder: 1,
            nextKeyID: 100,
            numbers: [KeyLogBegun.LastNumber(target: 1, last: 3)],
            queued: [],
            group: []
        )
        func sequences(afterLoss: Bool) throws -> [UInt64] {
            let store = MemoryKeyValueStore(families: [.state])
            var projector = Projector(space: .first(of: .keys), store: store)
            func apply(_ facts: [Fact], at index: UInt64, isLoss: Bool = false) throws {
                let record = LogEntry(
                    term: Term(1),
                    index: LogIndex(index),
                    kind: isLoss ? .lossAccepted : .facts,
                    clock: .zero,
                    body: isLoss ? [] : EntryBody.encode(facts)
                )
                try projector.apply(ApplyInput(record))
            }
            if afterLoss { try apply([], at: 5, isLoss: true) }
            try apply([.keyLogBegun(begun)], at: 9)
            try apply([.outboxQueued(OutboxQueued(target: 1, message: [1]))], at: 10)
            return projector.changes.compactMap { change in
                if case .outbox(_, let sequence, _) = change { sequence } else { nil }
            }
        }
        let withLoss = try sequences(afterLoss: true)
        #expect(withLoss.count == 1)
        #expect(try sequences(afterLoss: false) == withLoss)
    }

    @Test("A corrupt entry that is already applied is reported and does not stop the partition")
    func appliedCorruptEntry() async throws {
        let (memory, alice, room) = try await prepared()
        let node = try memory.start()
        let partition = node.map.partition(of: room)
        try node.flush()
        let applied = node.applied(partition)
        node.stop()
        try corrupt(memory, partition, applied.raw - 2)
        let again = memory.node()
        let findings = try again.start(watermark: memory.watermark.found) { _ in }
        #expect(findings.map(\.partition) == [partition])
        #expect(try again.timeline(of: room).count == 6)
        guard case .completed = await again.send("on", by: alice, in: room) else {
            Issue.record("the room takes no message")
            return
        }
        again.stop()
    }

    @Test("A start that rejects its logs writes nothing")
    func refusal() async throws {
        var (memory, _, _) = try await prepared()
        memory.loseRows()
        let last = try memory.recovery().recover(.keys).log.lastIndex
        var batch = WriteBatch()
        batch.delete(key(.keys, last.raw), in: LogFamilies.records)
        try memory.log.write(batch, sync: true)
        let before = memory.watermark.found
        for _ in 0..<2 {
            let node = memory.node()
            #expect(throws: NodeError.self) {
                _ = try node.start(
                    watermark: memory.watermark.found,
                    willBegin: { _ in Issue.record("it began") },
                    progress: { _ in }
                )
            }
        }
        #expect(memory.watermark.found == before)
    }
}
