package import Primitives
package import Projections

/// The membership state of a node, which determines whether it holds replicas and whether they may
/// vote.
package enum NodeState: UInt8, Sendable, CaseIterable {
    case member = 1
    /// The node is giving up its votes, so that the cluster can run without it.
    case draining = 2
    /// The node was removed permanently, and any replacement is a new node. Its disk may still be
    /// able to decrypt data that was erased later.
    case removed = 3
    /// The node was removed and its key rings were destroyed, so its disk cannot decrypt anything.
    case erased = 4

    package var isRemoved: Bool { self == .removed || self == .erased }
}

extension NodeDescription {
    /// The format version of every fact, command and row that contains a node description.
    static let version: UInt8 = 2

    package static let unknown = NodeDescription(name: "", address: "")
}

extension StateKeys {
    func node(_ id: NodeID) -> RowKey<NodeRow> { RowKey(key(.node).u64(UInt64(id.raw))) }
    var nodes: RowPrefix<NodeRow> { RowPrefix(key(.node)) }
}

extension StateReader {
    package func node(_ id: NodeID) throws -> NodeRow? { try self[keys.node(id)] }

    /// Returns all nodes, including removed ones, in order of ID.
    package func nodes() throws -> [(id: NodeID, row: NodeRow)] {
        var found: [(id: NodeID, row: NodeRow)] = []
        try rows(keys.nodes) { key, row in
            if let id = key.u64() { found.append((NodeID(UInt32(truncatingIfNeeded: id)), row)) }
            return true
        }
        return found
    }
}
