import MatrixModel
import MatrixRules
package import Primitives

extension DelayedEventDue {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .lost }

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

extension CheckDelayedEvent {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }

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
