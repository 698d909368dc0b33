import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests of finding a wrong row by the hashes of row changes, without a Raft snapshot.
@Suite("Row hashes")
struct RowHashTests {
    private let data = PartitionID(1)
    private let cluster: GrowingCluster

    init() throws {
        cluster = try GrowingCluster()
        for node: UInt32 in [2, 3] { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        try cluster.run(for: 3)
    }

    private func stepped(_ number: UInt32) throws -> SteppedNode<MemoryKeyValueStore> {
        try #require(cluster.machines[NodeID(number)]?.node)
    }

    private func wrongKey(in partition: PartitionID, at number: UInt32) throws -> [UInt8] {
        try stepped(number).node.storedView().reader(partition).keys.key(.record).bytes
    }

    /// Applies one entry that writes a different wrong row on each of `numbers`.
    private func writeWrongRow(in partition: PartitionID, at numbers: UInt32...) throws {
        for number in numbers {
            let key = try wrongKey(in: partition, at: number)
            try stepped(number).writeWrongRow(key, [UInt8(number)], in: partition)
        }
        let name = RoomAlias(trusted: "#a\(numbers[0]):t.example")
        let alias = ReserveAlias(alias: name, roomID: "!r", creator: "@a", confirm: true)
        try cluster.perform(.reserveAlias(alias), in: partition)
    }

    private func hasWrongRow(in partition: PartitionID, at number: UInt32) throws -> Bool {
        let state = try #require(cluster.machines[NodeID(number)]).state
        return try state.get(wrongKey(in: partition, at: number), in: .state) != nil
    }

    private func status(of partition: PartitionID, at number: UInt32) throws -> PartitionStatus? {
        try stepped(number).partitionStatuses().first { $0.partition == partition }
    }

    /// Gives node 1 the stop lease.
    private func takeStopLease() throws {
        let lease = StopLease(node: NodeID(1), processStartedAt: .zero, expiresAt: .distantFuture)
        try cluster.perform(.setStopLease(SetStopLease(lease, replacing: nil)), in: .control)
    }

    private func reportRestartOfLeaseHolder() throws {
        for number: UInt32 in [2, 3] {
            try stepped(number).node.recordStart(of: NodeID(1), at: WallTime(milliseconds: 1))
        }
    }

    @Test(
        "A wrong row is not served after ten seconds, and its replica is replaced",
        arguments: [PartitionID(1), .control, .keys],
        [true, false]
    )
    func replacement(partition: PartitionID, isLeader: Bool) throws {
        let leader = try #require(try status(of: partition, at: 1)).leader.node.raw
        let changed = isLeader ? leader : leader % 3 + 1
        try writeWrongRow(in: partition, at: changed)
        try cluster.run(for: 10)
        let isWithheld = try stepped(changed).node.view().withheld.contains(partition)
        let isStored = try hasWrongRow(in: partition, at: changed)
        #expect(isWithheld || !isStored)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        #expect(try !hasWrongRow(in: partition, at: changed))
    }

    @Test("No replica is replaced unless a quorum of other voters agree")
    func withoutMajority() throws {
        let members = try cluster.group(data, at: 1)?.members
        try writeWrongRow(in: data, at: 2, 3)
        try cluster.run(for: 20)
        for number: UInt32 in [1, 2, 3] {
            #expect(try cluster.group(data, at: number)?.members == members)
        }
    }

    @Test("A replica is replaced once the voter that was down has compared the entry")
    func returningVoter() throws {
        cluster.stop(2)
        try cluster.run(for: 5)
        try writeWrongRow(in: data, at: 3)
        try cluster.run(for: 8)
        #expect(try hasWrongRow(in: data, at: 3))
        try cluster.start(2)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && !hasWrongRow(in: data, at: 3) }
    }

    @Test("While another node holds the stop lease, a wrong replica votes but serves nothing")
    func stopLease() throws {
        try takeStopLease()
        try writeWrongRow(in: data, at: 3)
        try cluster.run(for: 10)
        #expect(try stepped(3).node.view().withheld == [data])
        cluster.stop(1)
        let alias = ReserveAlias(alias: "#b:t.example", roomID: "!r", creator: "@a", confirm: true)
        try cluster.perform(.reserveAlias(alias), in: data)
        try cluster.start(1)
        try cluster.run(for: 10)
        #expect(try hasWrongRow(in: data, at: 3))
        try reportRestartOfLeaseHolder()
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        #expect(try !hasWrongRow(in: data, at: 3))
    }

    @Test("Two replicas that are wrong about different entries are replaced one after the other")
    func twoWrongReplicas() throws {
        try takeStopLease()
        for number: UInt32 in [2, 3] {
            try writeWrongRow(in: data, at: number)
            try cluster.run(for: 12)
            #expect(try stepped(number).node.view().withheld == [data])
        }
        try reportRestartOfLeaseHolder()
        try cluster.run { cluster in
            #expect(try status(of: data, at: 2) != nil || status(of: data, at: 3) != nil)
            return try cluster.isHeld(by: [1, 2, 3])
        }
        for number: UInt32 in [2, 3] { #expect(try !hasWrongRow(in: data, at: number)) }
    }
}
