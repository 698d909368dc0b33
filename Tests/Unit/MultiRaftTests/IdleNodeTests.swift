import Homeserver
import MultiRaft
import Partitions
import Primitives
import Testing

/// Counts the passes of a scheduler that has no work.
@Suite("An idle node")
struct IdleNodeTests {
    /// Returns the number of times at which the first node's scheduler is due in the next seconds.
    private func wakeUps(of cluster: SteppedCluster, seconds: UInt64) throws -> Int {
        let node = try #require(cluster.nodes[NodeID(1)])
        let end = node.node.time.monotonic().adding(milliseconds: seconds * 1_000)
        var times: Set<UInt64> = []
        try cluster.run {
            if node.due <= end { times.insert(node.due.nanoseconds) }
            return node.node.time.monotonic() >= end
        }
        return times.count
    }

    @Test("A single node wakes once per second, and at every tick again after a write")
    func single() throws {
        let cluster = try SteppedCluster(nodes: 1)
        _ = try wakeUps(of: cluster, seconds: 15)
        #expect(try wakeUps(of: cluster, seconds: 5) == 5)
        let sweep = Command(
            id: CommandID(high: 7, low: 1),
            resultLifetime: 0,
            action: .sweepRows(SweepRows())
        )
        _ = try cluster.perform(sweep, in: PartitionID(1))
        #expect(try wakeUps(of: cluster, seconds: 2) == 20)
    }

    @Test("A node with peers wakes at every tick")
    func withPeers() throws {
        let cluster = try SteppedCluster(nodes: 3, partitions: 1)
        _ = try wakeUps(of: cluster, seconds: 10)
        #expect(try wakeUps(of: cluster, seconds: 2) >= 20)
    }
}
