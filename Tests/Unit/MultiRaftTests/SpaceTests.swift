import Homeserver
import MultiRaft
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of leadership transfer when disks fill up.
@Suite("Low disk space")
struct SpaceTests {
    private func leads(_ cluster: GrowingCluster, _ number: UInt32) -> Int {
        let pictures = cluster.machines[NodeID(number)]?.node?.partitionStatuses() ?? []
        return pictures.count(where: \.isLeader)
    }

    @Test("Leadership moves to nodes with free disk space and stays put if all nodes are low")
    func space() throws {
        let cluster = try GrowingCluster()
        for node in 2...3 as ClosedRange<UInt32> { try cluster.join(node) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        #expect(leads(cluster, 1) == cluster.all.count)
        cluster.machines[NodeID(1)]?.node?.node.updateStorageSpace(.low)
        try cluster.run { leads($0, 1) == 0 && leads($0, 2) + leads($0, 3) == $0.all.count }
        try cluster.write("#a:t.example")
        for node in 2...3 as ClosedRange<UInt32> {
            cluster.machines[NodeID(node)]?.node?.node.updateStorageSpace(.low)
        }
        try cluster.run(for: 5)
        let before = (1...3).map { leads(cluster, $0) }
        try cluster.run(for: 10)
        #expect((1...3).map { leads(cluster, $0) } == before)
        #expect(before.reduce(0, +) == cluster.all.count)
    }
}
