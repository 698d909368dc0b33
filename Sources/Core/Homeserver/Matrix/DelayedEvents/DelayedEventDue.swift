package import MatrixModel
import MatrixRules
package import Primitives

/// A message that asks a room to send a delayed event. The room authorizes the event when the
/// message arrives, and records a result under `DelayedEventID.refusalID` if it rejects the event.
package struct DelayedEventDue: PartitionMessage {
    package static var kind: UInt8 { 133 }
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .lost }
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
        switch decider.decrypt(ciphertext, of: id, in: roomID) {
        case .destroyed, .lost: break
        case .absent: return .parked
        case .found(let event):
            switch try event.decide(in: &decider, context) {
            case .append(let facts, _): return .replaced(facts)
            case .parked, .wait: return .parked
            case .repeated: return .replaced([])
            case .rejected: break
            }
        }
        return .replaced([decider.storing(.done, as: id.refusalID, context)])
    }
}

/// A command that asks a room whether it would accept a delayed event now. It changes nothing.
package struct CheckDelayedEvent: CommandPayload {
    package var event: DelayedEvent
    package init(_ event: DelayedEvent) { self.event = event }

    package static var kind: UInt8 { 134 }
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }

    package func encode(into writer: inout ByteWriter) { event.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        event = try DelayedEvent(from: &reader)
    }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var trial = decider
        // Random bytes must not be used twice.
        defer { decider.random = trial.random }
        let decision = try event.decide(in: &trial, context)
        if case .append = decision { return .repeated(.done, after: .zero) }
        return decision
    }
}

extension DelayedEvent {
    /// Decides the event in its room.
    fileprivate func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if try isSuperseded(in: &decider) {
            return .rejected(
                .forbidden("Another user has changed this state. Schedule a new event.")
            )
        }
        if try lacksEncryption(in: &decider) {
            return .rejected(.forbidden("This room now requires encryption. Encrypt the message."))
        }
        return try send.decide(in: &decider, context)
    }

    /// Returns whether the room has come to require encryption since the event was scheduled.
    private func lacksEncryption(in decider: inout Decider) throws -> Bool {
        guard AccountLimits.isPlaintextMessage(send.draft.type)
        else { return false }
        let slot = StateSlot("m.room.encryption")
        guard let head = try decider.head(send.roomID, loading: [slot]) else { return false }
        let isEncrypted = head.event(at: slot) != nil
        let isClosedSpace =
            head.joinRules.rule != .public && head.power?.create.roomType == "m.space"
        return (isEncrypted || isClosedSpace) && decider.limits.forbidsPlaintext(isEncrypted)
    }

    /// Returns whether another user has set the state that the event would replace since the event
    /// was scheduled.
    private func isSuperseded(in decider: inout Decider) throws -> Bool {
        guard let stateKey = send.draft.stateKey else { return false }
        let slot = StateSlot(send.draft.type.raw, stateKey.raw)
        guard let current = try decider.head(send.roomID, loading: [slot])?.event(at: slot) else {
            return false
        }
        return current.eventID != replaces && current.sender != send.sender
    }
}
