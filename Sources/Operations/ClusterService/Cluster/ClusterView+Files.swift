package import AdminProtocol
import Homeserver
import Media
import MultiRaft
package import Partitions
import Platform
package import Primitives
import Projections

/// Checks of media replication. Uploaded files reach a node later than the log, so a node that
/// leaves too early may hold the only copies.
extension ClusterView {
    /// The timeout for inventory responses, long enough for a busy node.
    private static var timeoutMilliseconds: UInt64 { 5_000 }
    /// A shorter timeout, so that a hung node does not delay a status query.
    private static var statusTimeoutMilliseconds: UInt64 { 1_000 }

    /// A description of incomplete media replication.
    package struct FilesBehind {
        /// The highest number of files that any one node is missing.
        package var missing: UInt64
        /// A description of the nodes that are still missing files.
        package var text: String
    }

    /// Returns the incomplete replication that prevents removing or stopping a node, or nil if
    /// there is none.
    package func filesBehind(
        without node: NodeID,
        _ cluster: ClusterStatus,
        isPermanent: Bool
    ) throws(AdminFailure) -> FilesBehind? {
        guard let inventory = inventory.withLock({ $0 }) else { return nil }
        let others = try nodes(cluster).filter { other in
            other.id != node && other.row?.state.isRemoved != true
        }
        // Draining nodes will not keep their copies for long.
        let staying = others.filter { $0.row?.state != .draining }
        let holders = isPermanent && !staying.isEmpty ? staying : others
        // Removal needs a majority of copies, as an upload does before it is acknowledged. One copy
        // is enough while a node is stopped temporarily.
        let copies = isPermanent ? holders.count / 2 + 1 : 1
        let up = holders.map(\.id).filter { cluster.isUp($0) }
        let responses = inventory.query(Set(up), milliseconds: Self.timeoutMilliseconds) {
            $0.areFiles(on: copies)
        }
        guard !holders.isEmpty, !responses.areFiles(on: copies) else { return nil }
        let lines = holders.compactMap { holder -> String? in
            guard cluster.isUp(holder.id) else { return "\(holder.name) is down" }
            guard let count = responses.counts[holder.id] else {
                return "\(holder.name) did not respond"
            }
            return count.missing == 0 ? nil : "\(holder.name) is missing \(count.missing)"
        }
        return FilesBehind(
            missing: responses.counts.values.map(\.missing).max() ?? 0,
            text: "Replication of \(responses.named) media files is incomplete: "
                + lines.joined(separator: ", ") + "."
        )
    }

    /// Returns the number of missing files for each node that responds promptly.
    func filesMissing(_ cluster: ClusterStatus) -> [NodeID: UInt64] {
        // The numbers cannot be determined without a quorum in the partitions that list the files.
        guard cluster.awaited == 0, !cluster.withoutQuorum.contains(where: node.map.isShared),
            let inventory = inventory.withLock({ $0 })
        else {
            return [:]
        }
        let up = cluster.nodes.map(\.id).filter { cluster.isUp($0) }
        let view = node.storedView()
        let hasFiles = node.accountPartitions.contains { partition in
            (try? view.reader(partition).allMediaUsage().isEmpty) != true
        }
        guard hasFiles else { return Dictionary(uniqueKeysWithValues: up.map { ($0, 0) }) }
        return inventory.query(Set(up), milliseconds: Self.statusTimeoutMilliseconds).counts
            .mapValues(\.missing)
    }
}
