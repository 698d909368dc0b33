package import Primitives

extension PauseLeaderBalancing {
    private static var pauseMilliseconds: UInt64 { 10 * 60 * 1_000 }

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
