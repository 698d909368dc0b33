import MatrixModel
package import Primitives

extension SetFeatureLevel {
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
