import MultiRaft
import Partitions
import Primitives
import Testing

/// An integration test of replication over TLS links and RocksDB.
@Suite("Nodes connected by real links", .timeLimit(.minutes(5)))
struct LinkedClusterTests {
    @Test("Three real nodes replicate, survive the loss of the busiest leader and let it rejoin")
    func killed() async throws {
        try await LinkedCluster.run { cluster in
            try await cluster.write(20, "before")
            try await cluster.settle()
            let leading = cluster.machines.map { machine in
                machine.node?.partitions().count { $0.isLeader } ?? 0
            }
            let busiest = cluster.machines[leading.firstIndex(of: leading.max()!)!]
            await busiest.stop()
            try await cluster.write(20, "without")
            try await busiest.listen()
            cluster.introduce()
            try await busiest.start()
            try await cluster.write(5, "after")
            try await cluster.settle()
            #expect(cluster.machines.allSatisfy { $0.node?.faults.isEmpty == true })
        }
    }
}
