import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Raft
import TestLiterals
import Testing

@Suite("Damaged records that others have")
struct DamagedRecordTests {
    /// Its rows were not flushed yet, and nothing else says who the members are.
    @Test("A young node whose first records are damaged is given all of them anew")
    func damagedBeginning() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        cluster.stop(2)
        for partition in [PartitionID.keys, PartitionID(1)] {
            let (prefix, _) = LogFamilies.keys(of: partition)
            var damage = WriteBatch()
            damage.put(prefix + [0, 0, 0, 0, 0, 0, 0, 1], [0xFF], in: LogFamilies.records)
            try cluster.machines[NodeID(2)]!.log.write(damage, sync: true)
        }
        try cluster.start(2)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
    }

    /// It was by itself when it wrote them, and what it wrote later says who the others are.
    @Test(
        "A young founder whose early records are damaged is given them by others",
        arguments: 2...4
    )
    func damagedFounder(record: UInt8) throws {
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
            var damage = WriteBatch()
            damage.put(key, [0xFF], in: LogFamilies.records)
            try log.write(damage, sync: true)
        }
        try cluster.start(1)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) && $0.holds("#a:t.example", at: 1) }
        // Nothing else was fetched: it is the same replica.
        #expect(try lost.allSatisfy { try log.get($0.key, in: LogFamilies.records) == $0.row })
        #expect(
            try cluster.group(.keys, at: 1)?.members.voters.contains(Founding.firstReplica) == true
        )
    }

    /// Found by the simulator in long histories: a start looks at the last thousand records only.
    @Test("Damage in what nobody has read for long is found, and fetched from another node")
    func coldDamage() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        let machine = try #require(cluster.machines[NodeID(2)])
        let node = try #require(machine.node?.node)
        let (prefix, _) = LogFamilies.keys(of: .control)
        let key = prefix + [0, 0, 0, 0, 0, 0, 0, 3]
        let row = try #require(try machine.log.get(key, in: LogFamilies.records))
        var damage = WriteBatch()
        damage.put(key, [0xFF], in: LogFamilies.records)
        try machine.log.write(damage, sync: true)

        var scrub = LogScrub()
        var found: [LogFinding] = []
        // As many steps as there are partitions, and one for each that has records.
        for _ in 0..<2 * cluster.all.count {
            found += try node.scrub(&scrub, records: 1_000)
        }
        #expect(found.map(\.partition) == [.control])
        try cluster.run { _ in try machine.log.get(key, in: LogFamilies.records) == row }
        #expect(try node.scrub(&scrub, records: 1_000).isEmpty)
    }
}
