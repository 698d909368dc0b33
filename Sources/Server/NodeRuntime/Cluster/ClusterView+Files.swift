package import AdminProtocol
import Homeserver
import Keyspace
import Media
import MultiRaft
package import Partitions
package import Primitives

/// Uploaded files come to a node after the log. Whoever goes before they have may take the only copies along.
extension ClusterView {
    /// A node with much to do may take a while.
    private static var patience: UInt64 { 5_000 }
    /// Whoever only looks does not wait for a node that hangs.
    private static var glance: UInt64 { 1_000 }

    package struct FilesBehind {
        /// Of the node that lacks most.
        package var missing: UInt64
        /// Whom files are still to come to, in words.
        package var text: String
    }

    /// What stands in the way of a node that is about to go, or to be off for a while; nil where nothing does.
    package func filesBehind(
        without node: NodeID,
        _ picture: ClusterPicture,
        isForGood: Bool
    ) throws(AdminFailure) -> FilesBehind? {
        guard let census = links.census else { return nil }
        let others = try nodes(picture).filter { other in
            other.id != node && other.row?.standing.isGone != true
        }
        // Those that are to go as well keep nothing for long.
        let staying = others.filter { $0.row?.standing != .draining }
        let keepers = isForGood && !staying.isEmpty ? staying : others
        // As many as have a new file before its sender is told that it is kept; while a node is off, one will do.
        let copies = isForGood ? keepers.count / 2 + 1 : 1
        let up = keepers.map(\.id).filter { picture.isUp($0) }
        let answers = census.ask(Set(up), milliseconds: Self.patience) { $0.areFiles(on: copies) }
        guard !keepers.isEmpty, !answers.areFiles(on: copies) else { return nil }
        let lines = keepers.compactMap { keeper -> String? in
            guard picture.isUp(keeper.id) else { return "\(keeper.name) is down" }
            guard let count = answers.counts[keeper.id] else {
                return "\(keeper.name) did not respond"
            }
            return count.missing == 0 ? nil : "\(keeper.name) is missing \(count.missing)"
        }
        return FilesBehind(
            missing: answers.counts.values.map(\.missing).max() ?? 0,
            text: "Replication of \(answers.named) media files is incomplete: "
                + lines.joined(separator: ", ") + "."
        )
    }

    /// How many files each node is still to get, by nodes that say so at once.
    func filesMissing(_ picture: ClusterPicture) -> [NodeID: UInt64] {
        // Without a quorum nobody could tell.
        guard picture.awaited == 0, picture.withoutQuorum.isEmpty, let census = links.census else {
            return [:]
        }
        let up = picture.nodes.map(\.id).filter { picture.isUp($0) }
        let view = node.storedView()
        let hasFiles = node.map.all.contains { partition in
            (try? view.reader(partition).mediaTallies().isEmpty) != true
        }
        guard hasFiles else { return Dictionary(uniqueKeysWithValues: up.map { ($0, 0) }) }
        return census.ask(Set(up), milliseconds: Self.glance).counts.mapValues(\.missing)
    }
}
