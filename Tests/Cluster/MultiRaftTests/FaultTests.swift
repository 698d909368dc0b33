import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

import MultiRaft

/// What is wrong with one partition costs that partition, and it is told.
@Suite("A node with a damaged partition")
struct FaultTests {
    /// A member with a room in each partition, on a stopped node.
    private struct Scene {
        let memory: MemoryNode
        let alice: Member
        let history: UInt64
        var rooms: [PartitionID: RoomID] = [:]
        let map = PartitionMap(count: 4)

        init() async throws {
            memory = MemoryNode()
            let node = try memory.start()
            defer { node.stop() }
            alice = try await node.createAccount("@alice:test.example")
            history = try node.history()
            while rooms.count < map.count {
                let room = try await node.createRoom(by: alice)
                rooms[map.partition(of: room)] = room
            }
        }

        /// A partition that is not her account's.
        var other: PartitionID {
            get throws {
                let home = map.partition(of: alice.userID)
                return try #require(map.all.first { $0 != home })
            }
        }

        func records(of partition: PartitionID) throws -> [[UInt8]: [UInt8]] {
            let range = LogFamilies.keys(of: partition)
            let rows = try memory.log.rows(
                from: range.lower,
                to: range.upper,
                in: LogFamilies.records
            )
            return Dictionary(uniqueKeysWithValues: rows.map { ($0.key, $0.value) })
        }
    }

    /// The partition is refused by name, again at the next start, and is left as it is; the others
    /// take messages.
    ///
    /// - Parameter isJudged: A start finds it, before the partition has a leader.
    private func servesOthers(
        _ scene: Scene,
        without damaged: PartitionID,
        isJudged: Bool = true
    ) async throws {
        let before = try scene.records(of: damaged)
        for _ in 0..<2 {
            let node = try scene.memory.start()
            defer { node.stop() }
            #expect(node.faults.map(\.partition) == [damaged])
            for (partition, room) in scene.rooms {
                let outcome = await node.send("hello", by: scene.alice, in: room)
                switch outcome {
                case .answered: #expect(partition != damaged)
                case .rejected(let error):
                    #expect(partition == damaged)
                    #expect(error.status == 503)
                default: Issue.record("partition \(partition): \(outcome)")
                }
            }
            let rows = node.view().reader(damaged)
            #expect(throws: StoreError.self) { try rows.applied }
            // Nothing is shipped or joined meanwhile; who goes on with what is left is told.
            #expect(throws: StoreError.self) { try node.history() }
            #expect(try node.history(isServed: false) == scene.history)
            await #expect(throws: NodeError.self) { try await node.readBarrier([damaged]) }
            try await node.readBarrier(scene.map.all.filter { $0 != damaged })
            #expect(try node.dropOldRows() == 0)
        }
        let after = try scene.records(of: damaged)
        #expect(before.allSatisfy { after[$0.key] == $0.value }, "nothing is deleted")
        if isJudged { #expect(after.count == before.count, "nothing is written") }
    }

    @Test("A log that lost its end takes its partition out of service, and no other")
    func lostEnd() async throws {
        let scene = try await Scene()
        let partition = try scene.other
        let last = try scene.memory.recovery().recover(partition).log.lastIndex.raw
        try LossTests().remove(last...last, of: partition, from: scene.memory)
        try await servesOthers(scene, without: partition)
    }

    @Test("So does a damaged record that rows must still be folded from")
    func damagedRecord() async throws {
        let scene = try await Scene()
        let partition = try scene.other
        try LossTests().damage(scene.memory, partition, 3)
        scene.memory.crash()
        try await servesOthers(scene, without: partition)
    }

    @Test("So does a record of a newer release, which shows only as it is folded")
    func unreadableRecord() async throws {
        let scene = try await Scene()
        let partition = try scene.other
        var log = try scene.memory.recovery().recover(partition).log
        var batch = WriteBatch()
        // An entry body of a version that nobody has written yet.
        try log.append(
            [
                LogEntry(
                    term: log.lastTerm,
                    index: log.lastIndex.next,
                    clock: log.tail.clock,
                    body: [0xEE]
                )
            ],
            into: &batch
        )
        try scene.memory.log.write(batch, sync: true)
        scene.memory.mark.keep([log.markEntry])
        try await servesOthers(scene, without: partition, isJudged: false)
    }

    @Test("A late message of somebody who is no member any more costs no partition")
    func strangeMessage() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        let late = Message(.heartbeatResponse, from: ReplicaID(9), to: ReplicaID(1), term: Term(1))
        let output = try world.run([.message(TurnWorld.partition, late)])
        #expect(output.faults.isEmpty && world.replica != nil)
    }

    @Test("A leader that remembers more of a log than there is takes it out of service")
    func rememberedLonger() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        var news = Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: Term(9))
        news.commit = LogIndex(99)
        let output = try world.run([.message(TurnWorld.partition, news)])
        #expect(output.faults.map(\.partition) == [TurnWorld.partition])
        #expect(world.replica == nil)
    }

    @Test("Without its keys a node does nothing", arguments: [PartitionID.keys, .control])
    func vital(partition: PartitionID) async throws {
        let scene = try await Scene()
        let last = try scene.memory.recovery().recover(partition).log.lastIndex.raw
        try LossTests().remove(last...last, of: partition, from: scene.memory)
        #expect {
            _ = try scene.memory.start()
        } throws: { error in
            guard case NodeError.logsLost(let findings) = error else { return false }
            return findings.map(\.partition) == [partition]
        }
    }
}
