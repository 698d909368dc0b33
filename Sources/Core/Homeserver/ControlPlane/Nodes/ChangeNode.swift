import Keyspace
import MatrixModel
package import Primitives
import Projections

/// Changes who belongs to the cluster. The leaders of all partitions then see to it that nodes which
/// joined have replicas, and that drained and removed ones are replaced (`Placement`).
package struct ChangeNode: CommandPayload {
    package enum Change: Hashable, Sendable {
        /// Joins, or is found elsewhere from now on. Ends a draining.
        case join(NodeDescription)
        case drain
        case remove
        /// A node that was removed opens nothing any more, as it says itself, or whoever destroyed its disk.
        case ringsDestroyed
    }

    package var node: NodeID
    package var change: Change

    package init(_ node: NodeID, _ change: Change) {
        self.node = node
        self.change = change
    }

    package static var kind: UInt8 { 70 }
    package static var version: UInt8 { NodeDescription.version }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(node.raw)
        switch change {
        case .join(let description):
            writer.u8(NodeStanding.member.rawValue)
            description.encode(into: &writer)
        case .drain: writer.u8(NodeStanding.draining.rawValue)
        case .remove: writer.u8(NodeStanding.removed.rawValue)
        case .ringsDestroyed: writer.u8(NodeStanding.erased.rawValue)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        node = NodeID(try reader.u32())
        switch try NodeStanding(from: &reader) {
        case .member: change = .join(try NodeDescription(from: &reader))
        case .draining: change = .drain
        case .removed: change = .remove
        case .erased: change = .ringsDestroyed
        }
    }

    package var scopes: [ByteString] { ["nodes"] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard decider.partition == .control, node != NodeID(0) else {
            return .rejected(.notFound("Node not found"))
        }
        let known = try decider.rows.node(node)
        let isGone = known?.standing.isGone == true
        guard isGone || change != .ringsDestroyed else {
            return .rejected(.forbidden("Node \(node) has not been removed from the cluster"))
        }
        // Its replicas' IDs may stand in messages that are still on their way.
        guard !isGone || change == .ringsDestroyed else {
            return .rejected(
                .forbidden(
                    "Node \(node) has been removed from the cluster. Join the machine again as a new node."
                )
            )
        }
        var fact = NodeChanged(
            node: node,
            standing: .member,
            description: known?.description ?? .unknown
        )
        switch change {
        case .join(let description):
            // Nodes write it down, with spaces between.
            let text = description.name + description.address
            guard text.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) else {
                return .rejected(
                    .invalidParam("The name and address of a node must not contain spaces")
                )
            }
            fact.description = description
        case .drain: fact.standing = .draining
        case .remove: fact.standing = .removed
        case .ringsDestroyed: fact.standing = .erased
        }
        var facts: [Fact] = [.nodeChanged(fact)]
        if change == .remove {
            // Whoever had that node may know lines that nobody has used yet.
            facts += try decider.rows.joinTokens().map {
                .joinTokenSet(JoinTokenSet(name: $0.name, token: nil))
            }
        }
        return .append(facts, .done)
    }
}
