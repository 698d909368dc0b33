import ClusterService
import Homeserver
import Partitions
import Primitives
import Testing

/// Tests of the level of disk space that leaders use.
@Suite("Leaders respect the disk space of their quorum")
struct WritableSpaceTests {
    /// Returns the level of node 1. Nodes 1 to 3 are voters, and further nodes are learners.
    private func space(_ levels: [StorageSpace], down: NodeID...) -> StorageSpace {
        let ids = [NodeID(1), NodeID(2), NodeID(3), NodeID(4), NodeID(5)]
        let status = ClusterStatus(
            own: ids[0],
            nodes: ids.map { .init(id: $0, silentTicks: down.contains($0) ? nil : 0) },
            groups: [.init(.control, voters: Array(ids.prefix(3)))]
        )
        return status.writableSpace(Dictionary(uniqueKeysWithValues: zip(ids, levels)))
    }

    @Test("The level is the worse of the leader's own level and that of a majority of the voters")
    func majority() {
        #expect(space([.enough]) == .enough)
        #expect(space([.enough, .enough, .critical, .critical, .critical]) == .enough)
        #expect(space([.enough, .low, .critical]) == .low)
        #expect(space([.enough, .critical, .critical]) == .critical)
        #expect(space([.critical, .enough, .low]) == .critical)
    }

    @Test("While a voter is down, writes continue until another voter reaches the critical reserve")
    func voterDown() {
        #expect(space([.enough, .low, .enough], down: NodeID(3)) == .enough)
        #expect(space([.enough, .critical, .enough], down: NodeID(3)) == .critical)
    }

    @Test("A node without a quorum uses the last reports of all voters")
    func isolated() {
        #expect(space([.enough, .critical, .critical], down: NodeID(2), NodeID(3)) == .critical)
        #expect(space([.enough, .critical, .enough], down: NodeID(2), NodeID(3)) == .enough)
    }

    @Test("A full node keeps replicating while a new leader may still need the former voters")
    func leaderBehind() {
        let (full, leader, other) = (NodeID(1), NodeID(2), NodeID(3))
        func paused(leadersBehind: [NodeID], down: NodeID? = nil) -> Set<PartitionID> {
            var group = ClusterStatus.Group(.control, voters: [full, leader, other])
            group.leadersBehind = leadersBehind
            let status = ClusterStatus(
                own: full,
                nodes: (group.voters + [NodeID(4)]).map {
                    .init(id: $0, silentTicks: $0 == down ? nil : 0)
                },
                groups: [group, .init(.audit, voters: group.voters)]
            )
            let levels: [NodeID: StorageSpace] = [full: .critical, leader: .enough, other: .enough]
            return status.partitionsToPause(levels, lagging: [])
        }
        #expect(paused(leadersBehind: []) == [.control, .audit])
        #expect(paused(leadersBehind: [leader]) == [.audit])
        // The last heartbeat of a failed node is never replaced.
        #expect(paused(leadersBehind: [NodeID(4)], down: NodeID(4)) == [.control, .audit])
    }
}
