package import Primitives

/// A fact that records that a node joined the cluster, changed its address, is draining or was
/// removed.
package struct NodeChanged: FactPayload {
    package static var kind: UInt8 { 90 }
    package var restoreRule: RestoreRule { .undo }
    package static var version: UInt8 { NodeDescription.version }
    package var node: NodeID
    package var state: NodeState
    package var description: NodeDescription

    package init(node: NodeID, state: NodeState, description: NodeDescription) {
        self.node = node
        self.state = state
        self.description = description
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(node.raw)
        writer.u8(state.rawValue)
        description.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        node = NodeID(try reader.u32())
        state = try NodeState(from: &reader)
        description = try NodeDescription(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.node(node), NodeRow(state: state, description: description))
    }
}
