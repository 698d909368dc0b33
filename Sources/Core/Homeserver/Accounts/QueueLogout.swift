package import Primitives

extension QueueLogout {
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([logout.queued(for: home)], .done)
    }
}

extension LogoutRequested {
    /// A restore keeps the effect of a delivered message, and signs out a region that is cut off.
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }

    /// The command that has the same effect in the account's partition.
    package var action: Command.Action {
        removesDevices
            ? .removeDevices(RemoveDevices(userID: userID, deviceIDs: []))
            : .endBrowserSessions(EndBrowserSessions(of: userID))
    }

    package var scopes: [ByteString] { action.payload.scopes }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard try decider.rows.account(userID)?.keyID == keyID,
            case .append(let facts, _) = try action.payload.decide(in: &decider, context)
        else { return .replaced([]) }
        return .replaced(facts)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The account's leader replaces this message with its effects.
    }
}
