package import MatrixModel
package import Primitives
import Projections

/// A command that acts on one pending delayed event.
///
/// Its scope is the account, so it never runs while another command on the same event, or a lock or
/// a deactivation of the account, is in flight.
package protocol DelayedEventCommand: UserCommand {
    var id: DelayedEventID { get }
}

extension DelayedEventCommand {
    package var userID: UserID { id.userID }
    package var scopes: [ByteString] { [ByteString(userID)] }

    fileprivate func row(in decider: Decider) throws -> DelayedEventRow? {
        try decider.rows[decider.rows.keys.delayedEvent(id)]
    }

    /// Returns the facts that delete the event and, if `sends` is set, pass it to its room. They
    /// form one log entry, so the event is sent at most once.
    fileprivate func finish(
        _ row: DelayedEventRow,
        sends: Bool,
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        var facts: [Fact] = [.delayedEventRemoved(DelayedEventRemoved(id))]
        var outcome = CommandResult.done
        if sends {
            switch decider.decrypt(row.ciphertext, of: id, in: row.roomID) {
            case .absent: return .parked
            case .destroyed, .lost: break
            case .found(let event):
                guard try !decider.isOrphan(event, in: row, at: context.now) else { break }
                let message = DelayedEventDue(id, roomID: row.roomID, ciphertext: row.ciphertext)
                facts.append(message.queued(for: decider.map.partition(of: row.roomID)))
                outcome = .room(row.roomID)
            }
        }
        return .append(facts + [decider.storing(outcome, as: id.outcomeID, context)], .done)
    }
}

extension RestartDelayedEvent {
    /// A repetition only postpones the event further.
    package static var storesResult: Bool { false }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard let row = try row(in: decider) else { return .rejected(.delayedEventNotFound) }
        // The row of a short delay keeps the time of scheduling, so a heartbeat decrypts nothing.
        var scheduledAt = row.timing.runningSince
        if row.timing.recordsRestarts {
            switch decider.decrypt(row.ciphertext, of: id, in: row.roomID) {
            case .absent: return .parked
            case .destroyed, .lost: return .rejected(.delayedEventNotFound)
            case .found(let event): scheduledAt = event.scheduledAt ?? scheduledAt
            }
        }
        guard context.now.milliseconds(since: scheduledAt) <= DelayedEvent.restartMillisecondsMax
        else { return .rejected(.restartsExhausted) }
        guard row.timing.recordsRestarts else { return .repeated(.done, after: .zero) }
        guard decider.space == .enough else { return .rejected(.storageFull) }
        // A leader whose clock is behind must not shorten the delay.
        let time = max(context.now, row.timing.runningSince)
        return .append([.delayedEventRestarted(DelayedEventRestarted(id, at: time))], .done)
    }
}

extension FinishDelayedEvent {
    package var isAllowedOnLowDisk: Bool { !sends }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard let row = try row(in: decider) else { return .rejected(.delayedEventNotFound) }
        if sends, try !decider.maySendDelayedEvents(userID, at: context.now) {
            return .rejected(.senderRestricted)
        }
        return try finish(row, sends: sends, in: &decider, context)
    }
}

extension FireDelayedEvent {
    /// A repetition finds no row.
    package static var storesResult: Bool { false }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard let row = try row(in: decider) else { return .rejected(.delayedEventNotFound) }
        return try finish(
            row,
            sends: decider.maySendDelayedEvents(userID, at: context.now),
            in: &decider,
            context
        )
    }
}
