import MatrixModel
package import Primitives
import Projections

/// A command that ends the pause of expiry that a restore or the recovery of a region began.
package struct ResumeExpiry: CommandPayload {
    package init() {}

    package static var kind: UInt8 { 231 }

    package func encode(into writer: inout ByteWriter) {}
    package init(from reader: inout ByteReader) throws(DecodeError) {}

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

/// A fact of the control partition that pauses or resumes the expiry of messages and files.
package struct ExpiryPauseSet: FactPayload {
    package static var kind: UInt8 { 231 }
    package var restoreRule: RestoreRule { .undo }
    package var isPaused: Bool

    package init(isPaused: Bool) { self.isPaused = isPaused }

    package func encode(into writer: inout ByteWriter) { writer.bool(isPaused) }

    package init(from reader: inout ByteReader) throws(DecodeError) { isPaused = try reader.bool() }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        if isPaused {
            rows.put(rows.keys.expiryPause, .empty)
        } else {
            rows.delete(rows.keys.expiryPause)
        }
    }
}
