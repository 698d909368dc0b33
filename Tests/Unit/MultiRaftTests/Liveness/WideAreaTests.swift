import MultiRaft
import Partitions
import Primitives
import Testing

/// Tests of failure detection over slow and broken links.
@Suite("Liveness over wide-area links")
struct WideAreaTests {
    private func settled(roundTrip: UInt64, seed: UInt64 = 1) throws -> WatchedCluster {
        let cluster = try WatchedCluster(seed: seed)
        cluster.delayMilliseconds = roundTrip / 2
        #expect(try cluster.run(atMost: 10_000) { cluster.hasLeaders(among: [0, 1, 2]) } != nil)
        try cluster.run(milliseconds: 5_000)
        return cluster
    }

    private func terms(_ cluster: WatchedCluster, at index: Int) -> [Term?] {
        cluster.partitions.map { cluster.status(index, $0)?.term }
    }

    private func status(_ cluster: WatchedCluster, at index: Int) throws -> ClusterStatus {
        try #require(cluster.machines[index].stepped?.clusterStatus())
    }

    @Test("The round-trip time is known for reachable peers, whatever their clocks show")
    func roundTrip() throws {
        let cluster = try settled(roundTrip: 80)
        cluster.machines[1].clock.setAhead(milliseconds: 300)
        cluster.crash(2)
        try cluster.run(milliseconds: 5_000)
        let times = try status(cluster, at: 0).nodes.map(\.roundTripMilliseconds)
        #expect(times[0] == nil && times[2] == nil)
        #expect((80...95).contains(try #require(times[1])))
    }

    @Test("At a round-trip time of 300 ms, stalls of two retransmissions cause no election")
    func retransmissions() throws {
        let cluster = try settled(roundTrip: 300)
        let before = terms(cluster, at: 0)
        for _ in 0..<10 {
            cluster.stalledUntilMilliseconds = cluster.milliseconds + 1_200
            try cluster.run(milliseconds: 3_130)
        }
        #expect(terms(cluster, at: 0) == before)
    }

    @Test("At a round-trip time of 200 ms, a lost node's partitions have new leaders within 4 s")
    func failover() throws {
        for seed in 1...4 as ClosedRange<UInt64> {
            let cluster = try settled(roundTrip: 200, seed: seed)
            let lost = try #require(cluster.leader(of: PartitionID(1)))
            cluster.crash(lost)
            let others = [0, 1, 2].filter { $0 != lost }
            #expect(try cluster.run(atMost: 4_000) { cluster.hasLeaders(among: others) } != nil)
        }
    }

    @Test(
        "After a link breaks, all leaders move to the node that reaches both ends and stay there",
        arguments: [false, true]
    )
    func brokenLink(isOneWay: Bool) throws {
        let cluster = try settled(roundTrip: 150)
        let first = try #require(cluster.leader(of: PartitionID(1)))
        let (middle, last) = ((first + 1) % 3, (first + 2) % 3)
        cluster.cuts = isOneWay ? [[first, last]] : [[first, last], [last, first]]
        let time = try cluster.run(atMost: 8_000) {
            cluster.partitions.allSatisfy { cluster.leader(of: $0) == middle }
                && cluster.hasLeaders(among: [0, 1, 2])
        }
        #expect(time != nil)
        let before = terms(cluster, at: middle)
        try cluster.run(milliseconds: 40_000)
        #expect(terms(cluster, at: middle) == before)
        for index in 0..<3 {
            let link = try #require(try status(cluster, at: index).brokenLink)
            #expect(
                Set([link.from, link.to]) == Set([first, last].map { cluster.machines[$0].id })
            )
        }
        cluster.cuts = []
        try cluster.run(milliseconds: 7_000)
        for index in 0..<3 { #expect(try status(cluster, at: index).brokenLink == nil) }
    }

    @Test("A node that is cut off, and reconnects to one peer at a time, has no broken link")
    func isolatedNode() throws {
        let cluster = try settled(roundTrip: 150)
        let phases: [(cuts: Set<[Int]>, milliseconds: UInt64)] = [
            ([[0, 2], [2, 0]], 500), ([[0, 2], [2, 0], [1, 2], [2, 1]], 8_000),
            ([[0, 2], [2, 0]], 3_000), ([], 8_000),
        ]
        for phase in phases {
            cluster.cuts = phase.cuts
            for _ in 0..<phase.milliseconds / 100 {
                try cluster.run(milliseconds: 100)
                for index in 0..<3 { #expect(try status(cluster, at: index).brokenLink == nil) }
            }
        }
    }
}
