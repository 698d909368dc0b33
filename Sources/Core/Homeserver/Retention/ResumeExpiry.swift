import MatrixModel
package import Primitives
import Projections

extension ResumeExpiry {
    package static var isUrgent: Bool { true }
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        // The legal holds that the region has lost cannot be placed again yet.
        guard try decider.rows.regionRecovery()?.phase ?? .complete == .complete else {
            return .rejected(
                .forbidden("A region is being recovered. Wait until that is complete.")
            )
        }
        return .append([.expiryPauseSet(ExpiryPauseSet(isPaused: false))], .done)
    }
}

extension ExpiryPauseSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        if isPaused {
            rows.put(rows.keys.expiryPause, .empty)
        } else {
            rows.delete(rows.keys.expiryPause)
        }
    }
}
