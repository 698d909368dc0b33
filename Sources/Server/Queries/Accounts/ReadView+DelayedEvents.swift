package import Homeserver
package import MatrixModel
import Primitives
import Projections

/// A decrypted delayed event that has not been sent or cancelled yet.
package struct PendingDelayedEvent: Sendable {
    package let id: DelayedEventID
    package let send: SendEvent
    package let timing: DelayTiming
}

extension ReadView {
    /// Returns whether the device that scheduled an event still exists, or nil if the event is not
    /// pending.
    package func hasDevice(ofDelayedEvent id: DelayedEventID) throws(MatrixError) -> Bool? {
        try mappingErrors {
            let rows = home(of: id.userID)
            guard let row = try rows[rows.keys.delayedEvent(id)] else { return nil }
            guard let device = try decryptor.decrypt(row, id)?.send.deviceID else { return false }
            return try rows.device(id.userID, device) != nil
        }
    }

    /// Returns a user's pending delayed events in the order in which their recorded delays end.
    /// Events for erased rooms are omitted.
    package func delayedEvents(of user: UserID) throws(MatrixError) -> [PendingDelayedEvent] {
        try mappingErrors {
            var found: [PendingDelayedEvent] = []
            for (id, row) in try home(of: user).delayedEvents(of: user) {
                guard let event = try decryptor.decrypt(row, id) else { continue }
                found.append(PendingDelayedEvent(id: id, send: event.send, timing: row.timing))
            }
            return found.sorted { $0.timing.end < $1.timing.end }
        }
    }
}
