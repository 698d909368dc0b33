package import MatrixModel
import MatrixRules
package import Primitives

/// A message that asks a room to send a delayed event. The room authorizes the event when the
/// message arrives, and records nothing but the receipt of the message if it rejects the event.
package struct DelayedEventDue: PartitionMessage {
    package static var kind: UInt8 { 133 }
    package static var introduced: FeatureLevel { .first }
    package var restoreRule: RestoreRule { .undo }
    package var id: DelayedEventID
    package var roomID: RoomID
    /// The ciphertext of the `DelayedEventRow`.
    package var ciphertext: [UInt8]

    package init(_ id: DelayedEventID, roomID: RoomID, ciphertext: [UInt8]) {
        self.id = id
        self.roomID = roomID
        self.ciphertext = ciphertext
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        writer.string(roomID)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try DelayedEventID(from: &reader)
        roomID = try reader.string()
        ciphertext = Array(try reader.blob())
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        // There is nothing to apply, because the room's leader replaces this message with an event.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let event: DelayedEvent
        switch decider.decrypt(ciphertext, of: id, in: roomID) {
        case .destroyed, .lost: return .replaced([])
        case .absent: return .parked
        case .found(let found): event = found
        }
        guard try !isSuperseded(event, in: &decider), try !lacksEncryption(event, in: &decider)
        else { return .replaced([]) }
        return switch try event.send.decide(in: &decider, context) {
        case .append(let facts, _): .replaced(facts)
        case .parked, .wait: .parked
        case .rejected, .repeated: .replaced([])
        }
    }

    /// Returns whether the room has come to require encryption since the event was scheduled.
    private func lacksEncryption(_ event: DelayedEvent, in decider: inout Decider) throws -> Bool {
        guard AccountLimits.isPlaintextMessage(event.send.draft.type)
        else { return false }
        let slot = StateSlot("m.room.encryption")
        guard let head = try decider.head(roomID, loading: [slot]) else { return false }
        let isEncrypted = head.event(at: slot) != nil
        let isClosedSpace =
            head.joinRules.rule != .public && head.power?.create.roomType == "m.space"
        return (isEncrypted || isClosedSpace) && decider.limits.forbidsPlaintext(isEncrypted)
    }

    /// Returns whether another user has set the state that the event would replace since the event
    /// was scheduled.
    private func isSuperseded(_ event: DelayedEvent, in decider: inout Decider) throws -> Bool {
        guard let stateKey = event.send.draft.stateKey else { return false }
        let slot = StateSlot(event.send.draft.type.raw, stateKey.raw)
        guard let current = try decider.head(roomID, loading: [slot])?.event(at: slot) else {
            return false
        }
        return current.eventID != event.replaces && current.sender != id.userID
    }
}
