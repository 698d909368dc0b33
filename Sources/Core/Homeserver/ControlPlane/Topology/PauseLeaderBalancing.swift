package import Primitives
import Projections

/// A command that keeps leaders in place for ten minutes, so that the cluster does not undo an
/// administrator's leadership transfer. Leaders still leave a node that cannot serve as one.
package struct PauseLeaderBalancing: CommandPayload {
    private static var pauseMilliseconds: UInt64 { 10 * 60 * 1_000 }

    package init() {}

    package static var kind: UInt8 { 76 }

    package func encode(into writer: inout ByteWriter) {}

    package init(from reader: inout ByteReader) throws(DecodeError) {}

    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        var row = try decider.rows.placement()
        row.balancingPausedUntil = context.now.adding(milliseconds: Self.pauseMilliseconds)
        return .append([.placementSet(PlacementSet(row))], .done)
    }
}
