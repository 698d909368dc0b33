package import Primitives

/// A node joined the cluster, moved, is to be drained, or was removed.
package struct NodeChanged: FactPayload {
    package static var kind: UInt8 { 90 }
    package static var retention: Retention { .kept }
    package static var version: UInt8 { NodeDescription.version }
    package var node: NodeID
    package var standing: NodeStanding
    package var description: NodeDescription

    package init(node: NodeID, standing: NodeStanding, description: NodeDescription) {
        self.node = node
        self.standing = standing
        self.description = description
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(node.raw)
        writer.u8(standing.rawValue)
        description.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        node = NodeID(try reader.u32())
        standing = try NodeStanding(from: &reader)
        description = try NodeDescription(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.node(node), NodeRow(standing: standing, description: description))
    }
}
