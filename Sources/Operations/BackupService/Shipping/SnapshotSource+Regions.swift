import Glibc
import Homeserver
import MultiRaft
import Partitions
import Platform
import Primitives

extension SnapshotSource {
    private static var copyWaitMilliseconds: UInt64 { 5_000 }

    /// Waits until another region has the entries up to `ends` that only this node's region has
    /// committed. Returns a partition for which that did not happen in time, or nil.
    ///
    /// The recovery of a region reuses the indexes of the entries that no other region has. A backup
    /// that contained such an entry could not be continued.
    func awaitCopiesInOtherRegions(
        of ends: [PartitionID: LogIndex],
        after shipped: [PartitionID: LogIndex]
    ) -> PartitionID? {
        let topology = node.topology
        guard topology.isMultiRegion else { return nil }
        var open = ends.filter { partition, end in
            end > shipped[partition] ?? .zero && topology.goal(of: partition) == .zone
                && !topology.followsControl(partition)
                && topology.region(of: partition) == topology.region(of: node.number)
        }
        // A region that the control partition needs is never recovered online.
        if !open.isEmpty, let own = topology.region(of: node.number),
            node.cluster()?.withoutQuorum(afterLossOf: topology.members(in: own).map(\.id))
                .contains(.control) == true
        {
            return nil
        }
        let deadline = MonotonicTime.now.adding(milliseconds: Self.copyWaitMilliseconds)
        while !open.isEmpty, MonotonicTime.now < deadline {
            for group in node.cluster()?.groups ?? []
            where group.appliedInOtherRegion >= ends[group.partition] ?? .zero {
                open[group.partition] = nil
            }
            // Heartbeats arrive five times per second without a notification.
            if !open.isEmpty { usleep(100_000) }
        }
        return open.keys.min()
    }
}
