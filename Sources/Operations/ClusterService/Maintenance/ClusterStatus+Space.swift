package import Homeserver
package import Partitions
package import Primitives

extension ClusterStatus {
    /// Returns the level of disk space by which this node's leaders must accept writes.
    ///
    /// A majority must store every entry. The level is therefore no better than that of a majority
    /// of the voters, in each partition in which this node votes.
    ///
    /// - Parameter levels: The level that each node last measured on its own disk.
    package func writableSpace(_ levels: [NodeID: StorageSpace]) -> StorageSpace {
        func level(_ node: NodeID) -> StorageSpace { levels[node] ?? .enough }
        var space = level(own)
        for voters in groups.map(\.voters) where voters.contains(own) {
            let quorum = voters.count / 2 + 1
            let running = voters.filter(isUp)
            // An isolated node must not appear to have more space, which would attract leaderships.
            let counted = running.count >= quorum ? running : voters
            if counted.count(where: { level($0) != .critical }) < quorum { return .critical }
            // A voter that is down counts here, so that a restart does not interrupt writes.
            if space == .enough, voters.count(where: { level($0) == .enough }) < quorum {
                space = .low
            }
        }
        return space
    }

    /// Returns the partitions of which this node stores no new entries while its disk is below the
    /// critical reserve.
    ///
    /// A node that a quorum needs keeps storing entries, because the leaders then accept only the
    /// few commands that repair the cluster.
    ///
    /// - Parameter lagging: The partitions whose backlog would not fit on this node's disk.
    package func partitionsToPause(
        _ levels: [NodeID: StorageSpace],
        lagging: Set<PartitionID>
    ) -> Set<PartitionID> {
        // A node reports its level only after its start, for which it may need this one.
        let others = markingDown { $0 == own || levels[$0] ?? .critical == .critical }
        // A leader that was elected during a change of the voters learns that the change is complete
        // only when the former voters have stored its first entry.
        let awaited = groups.filter { $0.leadersBehind.contains(where: isUp) }.map(\.partition)
        let needed = Set(others.withoutQuorum + awaited).subtracting(lagging)
        return Set(groups.map(\.partition)).subtracting(needed)
    }
}
