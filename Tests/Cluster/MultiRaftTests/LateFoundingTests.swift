import Homeserver
import KeyValue
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import Testing

@Suite("Disks from before the audit partition")
struct LateFoundingTests {
    /// Stops a node, and leaves nothing of the partition in its databases.
    private func strip(_ number: UInt32, of cluster: GrowingCluster, mark: Bool = true) throws {
        cluster.stop(number)
        let machine = try #require(cluster.machines[NodeID(number)])
        // In both, every key begins with its partition.
        let (lower, upper) = RowSpace.everything(of: .audit)
        var (records, rows) = (WriteBatch(), WriteBatch())
        for family in LogFamilies.all { records.deleteRange(from: lower, to: upper, in: family) }
        rows.deleteRange(from: lower, to: upper, in: .state)
        try machine.log.write(records, sync: true)
        try machine.state.write(rows, sync: false)
        try machine.state.flush(wait: true)
        if mark { machine.mark?.remove(.audit) }
    }

    @Test("They get one partition, without the founder, and also where a node is behind and late")
    func cluster() throws {
        let cluster = try GrowingCluster()
        for node in 2...4 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.voters(.audit, at: 4).count == 3 }
        try cluster.perform(.changeNode(ChangeNode(NodeID(1), .remove)), in: .control)
        try cluster.run { try $0.all.allSatisfy { try cluster.voters($0, at: 4) == [2, 3, 4] } }
        cluster.stop(1)
        try strip(4, of: cluster)
        try cluster.write("#unheard")
        cluster.predatesAudit = true
        for node in [2, 3] as [UInt32] { try strip(node, of: cluster) }
        for node in [2, 3] as [UInt32] { try cluster.start(node) }
        try cluster.write("#new")
        try cluster.start(4)
        try cluster.run { try $0.holds("#new", at: 4) && $0.isHeld(by: [2, 3, 4]) }
        try cluster.run(for: 2)
        let ends = try ([2, 3, 4] as [UInt32]).map { node in
            let machine = try #require(cluster.machines[NodeID(node)])
            return try MessageLog.recover(.audit, from: machine.log, mark: nil).log.tail.chain
        }
        #expect(Set(ends).count == 1)
    }

    @Test(
        "A record that is lost is not begun anew, where the folder or the mark knows of it",
        arguments: [true, false],
        [true, false]
    )
    func alone(isFolderOld: Bool, isMarkOld: Bool) throws {
        let cluster = try GrowingCluster()
        try cluster.write("#before")
        try strip(1, of: cluster, mark: isMarkOld)
        cluster.predatesAudit = isFolderOld
        try cluster.start(1)
        let machine = try #require(cluster.machines[NodeID(1)])
        try cluster.run { _ in machine.serving.isUp }
        let faults = try #require(machine.node).node.faults.map(\.partition)
        #expect(faults == (isFolderOld && isMarkOld ? [] : [.audit]))
        if faults.isEmpty { try cluster.write("#after") }
    }
}
