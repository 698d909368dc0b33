import MatrixModel
package import Primitives
import Projections

/// A command that raises the cluster's feature level, as the last step of finalization.
///
/// It is idempotent and never lowers the level. It shares a scope with `AdmitNode`, so a node is
/// either admitted first and must confirm, or admitted afterwards and checked against the new level.
package struct SetFeatureLevel: CommandPayload {
    package var level: FeatureLevel
    /// The nodes that have durably recorded that they will not run at a lower level.
    package var confirmedBy: [NodeID]

    package init(level: FeatureLevel, confirmedBy: [NodeID]) {
        self.level = level
        self.confirmedBy = confirmedBy
    }

    package static var kind: UInt8 { 77 }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(level.raw)
        writer.varint(confirmedBy.count)
        for node in confirmedBy { writer.u32(node.raw) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        level = FeatureLevel(try reader.u8())
        confirmedBy = []
        for _ in 0..<(try reader.count(limit: Command.itemsMax)) {
            confirmedBy.append(NodeID(try reader.u32()))
        }
    }

    package var scopes: [ByteString] { ["nodes"] }
    // Finalization lets the nodes truncate their logs again, so a full disk must not prevent it.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard decider.partition == .control else {
            return .rejected(.forbidden("Only the control partition stores the feature level"))
        }
        guard level > (try decider.rows.storedFeatureLevel()) else { return .append([], .done) }
        let nodes = try decider.rows.nodes()
        var members = nodes.filter { !$0.row.state.isRemoved }.map { $0.id }
        // The node that bootstrapped the cluster has no row until it is first changed.
        if nodes.first?.id != NodeID(1) { members.insert(NodeID(1), at: 0) }
        #if PLANTED_BUGS
        if PlantedBug.majorityFinalizes.isActive, 2 * confirmedBy.count > members.count {
            members = []
        }
        #endif
        if let missing = members.first(where: { !confirmedBy.contains($0) }) {
            return .rejected(
                .forbidden(
                    "Node \(missing) has not confirmed feature level \(level). Upgrade or remove "
                        + "the node, then run `warbler cluster finalize` again."
                )
            )
        }
        return .append([.featureLevelSet(FeatureLevelSet(level))], .done)
    }
}
