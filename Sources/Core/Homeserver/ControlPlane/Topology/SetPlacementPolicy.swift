import MatrixModel
package import Primitives

extension SetPlacementPolicy {
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let policy, let problem = try decider.rows.topology(decider.map).problem(with: policy) {
            return .rejected(.invalidParam(problem))
        }
        let row = PlacementRow(policy: policy, regions: try decider.rows.placement().regions)
        return .append([.placementSet(PlacementSet(row))], .done)
    }
}
