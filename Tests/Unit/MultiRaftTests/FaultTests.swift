import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests that a fault in one partition is reported and takes only that partition out of service.
@Suite("A node with a corrupt partition")
struct FaultTests {
    /// A fixture with a stopped node and a user who has a room in each partition.
    private struct FaultFixture {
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
            history = try node.historyID()
            while rooms.count < map.count {
                let room = try await node.createRoom(by: alice)
                rooms[map.partition(of: room)] = room
            }
        }

        /// A partition other than the one that stores Alice's account.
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

    /// Checks, over two starts, that the node reports the corrupt partition, rejects its requests
    /// and preserves its log, while the other partitions accept messages.
    ///
    /// - Parameter isFoundAtStartup: Whether startup detects the fault before the partition has a
    ///   leader.
    private func servesOthers(
        _ fixture: FaultFixture,
        without corrupt: PartitionID,
        isFoundAtStartup: Bool = true
    ) async throws {
        let before = try fixture.records(of: corrupt)
        for _ in 0..<2 {
            let node = try fixture.memory.start()
            defer { node.stop() }
            #expect(node.faults.map(\.partition) == [corrupt])
            for (partition, room) in fixture.rooms {
                let outcome = await node.send("hello", by: fixture.alice, in: room)
                switch outcome {
                case .completed: #expect(partition != corrupt)
                case .rejected(let error):
                    #expect(partition == corrupt)
                    #expect(error.status == 503)
                default: Issue.record("partition \(partition): \(outcome)")
                }
            }
            let rows = node.view().reader(corrupt)
            #expect(throws: StoreError.self) { try rows.applied }
            // Backups and joins are blocked meanwhile. A caller that continues with the remaining
            // data must ask for the history explicitly.
            #expect(throws: StoreError.self) { try node.historyID() }
            #expect(try node.historyID(isServed: false) == fixture.history)
            await #expect(throws: NodeError.self) { try await node.readBarrier([corrupt]) }
            try await node.readBarrier(fixture.map.all.filter { $0 != corrupt })
            #expect(try node.dropOldRows() == 0)
        }
        let after = try fixture.records(of: corrupt)
        #expect(before.allSatisfy { after[$0.key] == $0.value }, "nothing is deleted")
        if isFoundAtStartup { #expect(after.count == before.count, "nothing is written") }
    }

    @Test("A truncated log takes only its own partition out of service")
    func lostEnd() async throws {
        let fixture = try await FaultFixture()
        let partition = try fixture.other
        let last = try fixture.memory.recovery().recover(partition).log.lastIndex.raw
        try LossTests().remove(last...last, of: partition, from: fixture.memory)
        try await servesOthers(fixture, without: partition)
    }

    @Test("A corrupt entry that is not yet applied takes only its partition out of service")
    func corruptEntry() async throws {
        let fixture = try await FaultFixture()
        let partition = try fixture.other
        try LossTests().corrupt(fixture.memory, partition, 3)
        fixture.memory.crash()
        try await servesOthers(fixture, without: partition)
    }

    @Test("A malformed entry takes only its partition out of service when it is applied")
    func unreadableEntry() async throws {
        let fixture = try await FaultFixture()
        let partition = try fixture.other
        var log = try fixture.memory.recovery().recover(partition).log
        var batch = WriteBatch()
        // The entry body has a known version, but it ends before the number of facts.
        try log.append(
            [
                LogEntry(
                    term: log.lastTerm,
                    index: log.lastIndex.next,
                    clock: log.tail.clock,
                    body: [EntryBody.version]
                )
            ],
            into: &batch
        )
        try fixture.memory.log.write(batch, sync: true)
        fixture.memory.watermark.keep([log.watermarkEntry])
        try await servesOthers(fixture, without: partition, isFoundAtStartup: false)
    }

    @Test("A late message from a former member causes no partition fault")
    func messageFromNonMember() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        let late = Message(.heartbeatResponse, from: ReplicaID(9), to: ReplicaID(1), term: Term(1))
        let output = try world.run([.message(SchedulerFixture.partition, late)])
        #expect(output.faults.isEmpty && world.replica != nil)
    }

    @Test("A leader's commit index beyond the local log takes the partition out of service")
    func rememberedLonger() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var heartbeat = Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: Term(9))
        heartbeat.commit = LogIndex(99)
        let output = try world.run([.message(SchedulerFixture.partition, heartbeat)])
        #expect(output.faults.map(\.partition) == [SchedulerFixture.partition])
        #expect(world.replica == nil)
    }

    @Test(
        "A node refuses to start if the log of the key or control partition is truncated",
        arguments: [PartitionID.keys, .control]
    )
    func vital(partition: PartitionID) async throws {
        let fixture = try await FaultFixture()
        let last = try fixture.memory.recovery().recover(partition).log.lastIndex.raw
        try LossTests().remove(last...last, of: partition, from: fixture.memory)
        #expect {
            _ = try fixture.memory.start()
        } throws: { error in
            guard case NodeError.logsLost(let findings) = error else { return false }
            return findings.map(\.partition) == [partition]
        }
    }
}
