package import MatrixModel
package import Primitives
package import Projections

extension EmailDigestSet {
    package var restoreRule: RestoreRule { .sessions(.keepUnsubscription(self)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.emailDigest(userID), row)
    }
}

extension SetEmailDigest {
    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, _ in
            guard try decider.rows.emailDigest(of: userID) == expected else {
                return .rejected(.changedMeanwhile)
            }
            let queueing = try email?.decide(in: &decider, context) ?? .append([], .done)
            guard case .append(let facts, _) = queueing else { return queueing }
            return .append(
                facts + [.emailDigestSet(EmailDigestSet(userID: userID, row: row))],
                .done
            )
        }
    }
}

extension StateKeys {
    func emailDigest(_ user: UserID) -> RowKey<EmailDigestRow> {
        RowKey(key(.emailDigest).last(user))
    }
}

extension StateReader {
    /// Returns a user's subscription to the email digest.
    package func emailDigest(of user: UserID) throws -> EmailDigestRow {
        try self[keys.emailDigest(user)] ?? EmailDigestRow()
    }
}
