import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Raft
import TestLiterals
import Testing

/// Tests that a node fetches corrupt log entries from its peers.
@Suite("Repair of corrupt log entries from other nodes")
struct CorruptEntryTests {
    /// The node's state store has not been flushed yet, so only the log records the membership.
    @Test("A new node whose first entries are corrupt receives the whole log again")
    func corruptFirstEntries() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        cluster.stop(2)
        for partition in [PartitionID.keys, PartitionID(1)] {
            let (prefix, _) = LogFamilies.keys(of: partition)
            var corruption = WriteBatch()
            corruption.put(prefix + [0, 0, 0, 0, 0, 0, 0, 1], [0xFF], in: LogFamilies.records)
            try cluster.machines[NodeID(2)]!.log.write(corruption, sync: true)
        }
        try cluster.start(2)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
    }

    /// The node was the only member when it wrote those entries. Its later entries list the other
    /// members.
    @Test(
        "A bootstrap node whose early entries are corrupt fetches them from its peers",
        arguments: 2...4
    )
    func corruptBootstrapNode(record: UInt8) throws {
        let cluster = try GrowingCluster()
        try cluster.write("#a:t.example")
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        cluster.stop(1)
        let log = try #require(cluster.machines[NodeID(1)]).log
        var lost: [(key: [UInt8], row: [UInt8])] = []
        for partition in cluster.all {
            let (prefix, _) = LogFamilies.keys(of: partition)
            let key = prefix + [0, 0, 0, 0, 0, 0, 0, record]
            lost.append((key, try #require(try log.get(key, in: LogFamilies.records))))
            var corruption = WriteBatch()
            corruption.put(key, [0xFF], in: LogFamilies.records)
            try log.write(corruption, sync: true)
        }
        try cluster.start(1)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 1) }
        // Only the corrupt entries were fetched, so the replica keeps its identity.
        #expect(try lost.allSatisfy { try log.get($0.key, in: LogFamilies.records) == $0.row })
        #expect(
            try cluster.group(.keys, at: 1)?.members.voters.contains(Bootstrap.firstReplica) == true
        )
    }

    /// The simulator found this case in long histories: startup checks only the last thousand
    /// entries.
    @Test("The scrub finds corruption in old entries, and the node repairs it from a peer")
    func coldCorruption() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        let machine = try #require(cluster.machines[NodeID(2)])
        let node = try #require(machine.node?.node)
        let (prefix, _) = LogFamilies.keys(of: .control)
        let key = prefix + [0, 0, 0, 0, 0, 0, 0, 3]
        let row = try #require(try machine.log.get(key, in: LogFamilies.records))
        var corruption = WriteBatch()
        corruption.put(key, [0xFF], in: LogFamilies.records)
        try machine.log.write(corruption, sync: true)

        var scrub = LogScrub()
        var found: [LogFinding] = []
        // The scrub needs one step per partition and one more for each partition that has entries.
        for _ in 0..<2 * cluster.all.count {
            found += try node.scrub(&scrub, entryCount: 1_000)
        }
        #expect(found.map(\.partition) == [.control])
        try cluster.run { _ in try machine.log.get(key, in: LogFamilies.records) == row }
        #expect(try node.scrub(&scrub, entryCount: 1_000).isEmpty)
    }
}
