package import MatrixModel
package import Primitives
package import Projections

/// A user's email language and digest subscription. The initial values stand for a missing row.
package struct EmailDigestRow: Row {
    package var isSubscribed: Bool
    /// The end of the period that the last digest covered. No digest lists an earlier message.
    package var coveredUntil: WallTime
    /// The language tag of the pages on which the user first signed in.
    package var language: String?

    package init(isSubscribed: Bool = true, coveredUntil: WallTime = .zero) {
        (self.isSubscribed, self.coveredUntil) = (isSubscribed, coveredUntil)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(isSubscribed)
        writer.varint(coveredUntil)
        writer.optional(language)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isSubscribed = try reader.bool()
        coveredUntil = try reader.wallTime()
        language = try reader.optionalString()
    }
}

/// A fact that replaces a user's `EmailDigestRow`.
package struct EmailDigestSet: UserRowFact {
    package static var kind: UInt8 { 188 }
    package var restoreRule: RestoreRule { .sessions(.keepUnsubscription(self)) }
    package var userID: UserID
    package var row: EmailDigestRow

    package init(userID: UserID, row: EmailDigestRow) {
        self.userID = userID
        self.row = row
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.emailDigest(userID), row)
    }
}

/// A command that replaces a user's `EmailDigestRow`, unless it has changed since it was read.
package struct SetEmailDigest: UserCommand {
    package var userID: UserID
    package var expected: EmailDigestRow
    package var row: EmailDigestRow
    /// The user's digest. It is queued in the same log entry, so a crash neither loses nor repeats it.
    package var email: QueueEmail?

    package init(
        of userID: UserID,
        from expected: EmailDigestRow,
        to row: EmailDigestRow,
        queueing email: QueueEmail? = nil
    ) {
        (self.userID, self.expected, self.row, self.email) = (userID, expected, row, email)
    }

    package static var kind: UInt8 { 188 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        expected.encode(into: &writer)
        row.encode(into: &writer)
        writer.bool(email != nil)
        email?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        expected = try EmailDigestRow(from: &reader)
        row = try EmailDigestRow(from: &reader)
        email = try reader.bool() ? try QueueEmail(from: &reader) : nil
    }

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
