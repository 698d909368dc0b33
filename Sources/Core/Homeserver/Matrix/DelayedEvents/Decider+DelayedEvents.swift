import Encryption
import MatrixModel
import Primitives

/// Reads pending delayed events, and ends them together with their devices.
extension Decider {
    mutating func decrypt(
        _ ciphertext: [UInt8],
        of id: DelayedEventID,
        in roomID: RoomID
    ) -> Lookup<DelayedEvent> {
        switch contentKey(toOpen: ciphertext) {
        case .absent: return .absent
        case .destroyed: return .destroyed
        case .lost: return .lost
        case .found(let key):
            // Corrupt bytes never become readable, so an error would recur at every attempt.
            let binding = ContentBinding.delayedEvent(id, in: roomID)
            guard let bytes = try? ContentSealer.open(ciphertext, for: binding, with: key),
                let event = try? DelayedEvent(plaintext: bytes)
            else { return .lost }
            return .found(event)
        }
    }

    /// Returns the facts that cancel a user's delayed events, except departures from calls.
    ///
    /// - Parameter isSelected: Receives the device of each event, or nil if the event is unreadable.
    mutating func cancelDelayedEvents(
        of userID: UserID,
        where isSelected: (DeviceID?) -> Bool
    ) throws -> [Fact] {
        var facts: [Fact] = []
        for (id, row) in try rows.delayedEvents(of: userID) {
            var device: DeviceID?
            if case .found(let event) = decrypt(row.ciphertext, of: id, in: row.roomID) {
                guard !event.isCallDeparture else { continue }
                device = event.send.deviceID
            }
            if isSelected(device) { facts.append(.delayedEventRemoved(DelayedEventRemoved(id))) }
        }
        return facts
    }

    /// Returns whether the session that scheduled an event has ended without cancelling the event:
    /// by expiry, in a restore, or with a compromise of the server keys.
    func isOrphan(_ event: DelayedEvent, in row: DelayedEventRow, at now: WallTime) throws -> Bool {
        guard let deviceID = event.send.deviceID, !event.isCallDeparture else { return false }
        let firstTrusted = keys.generationRows.firstTrusted?.keyID ?? 0
        guard try SealedHeader(of: row.ciphertext[...]).generation.raw >= firstTrusted,
            let device = try rows.device(event.send.sender, deviceID),
            let token = try rows.token(device.tokenMAC), !token.hasEnded
        else { return true }
        return limits.sessionLifetime.end(loggedInAt: token.loggedInAt, usedAt: token.usedAt) <= now
    }

    /// Returns a fact that stores how a delayed event ended, for as long as a client may retry.
    func storing(_ result: CommandResult, as id: CommandID, _ context: DecisionContext) -> Fact {
        let end = context.logTime.adding(milliseconds: limits.resultMilliseconds)
        return .commandCompleted(
            CommandCompleted(command: id, expiresAt: end, result: result.encoded)
        )
    }
}
