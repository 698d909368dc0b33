import Keyspace
package import Primitives
package import Projections

/// Whether a node holds replicas, and whether they may vote.
package enum NodeStanding: UInt8, Sendable, CaseIterable {
    case member = 1
    /// It is to vote nowhere any more: somebody wants to do without it.
    case draining = 2
    /// For ever: whoever comes after it is another node. Its disk may still open what was erased since.
    case removed = 3
    /// Removed, and its key rings are destroyed: its disk opens nothing.
    case erased = 4

    package var isGone: Bool { self == .removed || self == .erased }
}

/// What people and other nodes call a node, and where it is.
package struct NodeDescription: Hashable, Sendable {
    package var name: String
    /// Where others reach it.
    package var address: String
    /// Empty where nobody said. Nothing depends on them yet.
    package var region: String
    package var zone: String
    /// The public key by which others know it, whatever its address. Empty where it never said.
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

/// A node of the cluster, in the control plane. The founder has no row before somebody says something
/// about it: it is there as a member of the partition's group.
package struct NodeRow: Row {
    package var standing: NodeStanding
    package var description: NodeDescription

    package init(standing: NodeStanding, description: NodeDescription) {
        self.standing = standing
        self.description = description
    }

    package static var version: UInt8 { NodeDescription.version }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(standing.rawValue)
        description.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        standing = try NodeStanding(from: &reader)
        description = try NodeDescription(from: &reader)
    }
}

extension NodeStanding {
    init(from reader: inout ByteReader) throws(DecodeError) {
        let raw = try reader.u8()
        guard let standing = NodeStanding(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        self = standing
    }
}

extension StateKeys {
    func node(_ id: NodeID) -> RowKey<NodeRow> { RowKey(key(.node).u64(UInt64(id.raw))) }
    var nodes: RowPrefix<NodeRow> { RowPrefix(key(.node)) }
}

extension StateReader {
    package func node(_ id: NodeID) throws -> NodeRow? { try self[keys.node(id)] }

    /// All that ever were, in order.
    package func nodes() throws -> [(id: NodeID, row: NodeRow)] {
        var found: [(id: NodeID, row: NodeRow)] = []
        try rows(keys.nodes) { key, row in
            if let id = key.u64() { found.append((NodeID(UInt32(truncatingIfNeeded: id)), row)) }
            return true
        }
        return found
    }
}
