package import Homeserver
package import MatrixModel
import Primitives
import Projections

/// A decrypted delayed event that has not been sent or cancelled yet.
package struct PendingDelayedEvent: Sendable {
    package let id: DelayedEventID
    package let event: DelayedEvent
    package let timing: DelayTiming
}

extension ReadView {
    /// Returns whether an event is pending, and the event itself unless its room has been erased.
    package func delayedEvent(
        _ id: DelayedEventID
    ) throws -> (isPending: Bool, event: DelayedEvent?) {
        let rows = home(of: id.userID)
        guard let row = try mappingErrors({ try rows[rows.keys.delayedEvent(id)] }) else {
            return (false, nil)
        }
        return (true, try mappingErrors { try decryptor.decrypt(row, id) })
    }

    /// Returns the result under `DelayedEventID.outcomeID`, or nil unless the event ended recently.
    package func outcome(of id: DelayedEventID) throws -> CommandResult? {
        let rows = home(of: id.userID)
        return try mappingErrors {
            try rows[rows.keys.commandResult(id.outcomeID)].map { try CommandResult($0.result) }
        }
    }

    /// Returns a user's pending delayed events in the order in which their recorded delays end.
    /// Events for erased rooms are omitted.
    package func delayedEvents(of user: UserID) throws(MatrixError) -> [PendingDelayedEvent] {
        try mappingErrors {
            var found: [PendingDelayedEvent] = []
            for (id, row) in try home(of: user).delayedEvents(of: user) {
                guard let event = try decryptor.decrypt(row, id) else { continue }
                found.append(PendingDelayedEvent(id: id, event: event, timing: row.timing))
            }
            return found.sorted { $0.timing.end < $1.timing.end }
        }
    }
}
