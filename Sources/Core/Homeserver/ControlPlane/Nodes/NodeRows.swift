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

/// The name, address, location and public key of a node.
package struct NodeDescription: Hashable, Sendable {
    package var name: String
    /// The address at which other nodes reach this node.
    package var address: String
    /// The region and zone, which are empty if unspecified. See `Topology`.
    package var region: String
    package var zone: String
    /// The public key by which other nodes identify this node, regardless of its address. Empty if
    /// the node never reported one.
    package var key: [UInt8]

    package init(
        name: String,
        address: String,
        region: String = "",
        zone: String = "",
        key: [UInt8] = []
    ) {
        self.name = name
        self.address = address
        self.region = region
        self.zone = zone
        self.key = key
    }

    /// The format version of every fact, command and row that contains a node description.
    static let version: UInt8 = 2

    package static let unknown = NodeDescription(name: "", address: "")

    func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.string(address)
        writer.string(region)
        writer.string(zone)
        writer.blob(key)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        address = try reader.string()
        region = try reader.string()
        zone = try reader.string()
        key = Array(try reader.blob())
    }
}

/// The stored state of a node, in the control partition.
///
/// The node that bootstrapped the cluster has no row until it is first changed. Until then it
/// appears only as a member of the partition's Raft group.
package struct NodeRow: Row {
    package var state: NodeState
    package var description: NodeDescription

    package init(state: NodeState, description: NodeDescription) {
        self.state = state
        self.description = description
    }

    package static var version: UInt8 { NodeDescription.version }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(state.rawValue)
        description.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        state = try NodeState(from: &reader)
        description = try NodeDescription(from: &reader)
    }
}

extension NodeState {
    init(from reader: inout ByteReader) throws(DecodeError) {
        let raw = try reader.u8()
        guard let state = NodeState(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        self = state
    }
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
