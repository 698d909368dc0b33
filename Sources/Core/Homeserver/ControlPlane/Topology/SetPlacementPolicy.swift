import MatrixModel
package import Primitives
import Projections

/// A command that sets or clears the placement policy. It also ends a pause of leader balancing.
///
/// The leaders of all partitions then move votes and leadership to match the policy.
package struct SetPlacementPolicy: CommandPayload {
    /// The new policy, or nil to place voters without regard to their location.
    package var policy: PlacementPolicy?

    package init(_ policy: PlacementPolicy?) { self.policy = policy }

    package static var kind: UInt8 { 75 }

    package func encode(into writer: inout ByteWriter) {
        PlacementPolicy.encode(policy, into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        policy = try PlacementPolicy.decode(from: &reader)
    }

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
