extension BackupStatusResponse {
    /// The reason why a period cannot be restored.
    package enum GapCause: String, AdminChoice { case interruption, damage }
}

/// The outcome of a restore drill. It is `pending` if the target has had no drill yet.
package enum DrillOutcome: String, AdminChoice { case pending, passed, partial, failed }

extension BackupStartResponse {
    package init(target: String, status: BackupStatusResponse?, nextStep: String? = nil) {
        (self.target, self.nextStep) = (target, nextStep ?? status?.nextStep)
        windowDays = status?.windowDays
        recoveryKeyRequired = status == nil ? true : nil
        (healthy, targets, drills) = (status?.healthy, status?.targets, status?.drills)
        (restoredUntil, historyStartsAt) = (status?.restoredUntil, status?.historyStartsAt)
    }
}

/// The items of the checklist after a restore or a recovery, in order.
package enum RestoreStep: String, AdminChoice, CaseIterable {
    case losses, settings, connections, backups, clients, expiry, integrations, groups, tokens,
        files

    /// Whether an administrator may leave the step undone.
    package var isOptional: Bool { ![.losses, .clients, .expiry, .files].contains(self) }
}
