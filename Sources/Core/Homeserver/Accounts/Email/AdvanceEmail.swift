package import Primitives

extension AdvanceEmail {
    package init(_ email: QueuedEmail, to progress: EmailProgress) {
        change = EmailAdvanced(email.id, progress)
        expected = email.progress
    }

    package var scopes: [ByteString] { [ByteString(change.id.userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let (all, state) = (
            try decider.rows.queuedEmails(of: change.id.userID), change.progress.state
        )
        // A delivery counts even if it has outlasted its claim.
        guard let email = all.first(where: { $0.id == change.id }),
            email.progress == expected || state == .sent
        else { return .rejected(.changedMeanwhile) }
        var facts = [Fact.emailAdvanced(change)]
        // Only the latest result of each kind is kept for a user.
        if state != .waiting, state != .discarded {
            for var other in all
            where !other.isWaiting && other.header.kind == email.header.kind && other.id != email.id
            {
                other.progress.state = .discarded
                facts.append(.emailAdvanced(EmailAdvanced(other.id, other.progress)))
            }
        }
        return .append(facts, .done)
    }
}

extension EmailAdvanced {
    /// A restored message belongs to an earlier timeline, so it is not sent again.
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.queuedEmail(id)
        guard var row = try rows[key] else { return }
        row.progress = progress
        if progress.state != .waiting {
            try rows.noteExpired(bytes: row.ciphertext.count)
            row.ciphertext = []
        }
        switch progress.state {
        case .waiting, .refused, .expired: rows.put(key, row)
        case .sent, .discarded: rows.delete(key)
        }
    }
}
