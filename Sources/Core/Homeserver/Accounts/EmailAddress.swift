package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// An email address in lower case. It is limited to ASCII, so that it has only one spelling.
package struct EmailAddress: Sendable, Hashable {
    private static let bytesMax = 254

    package let raw: String

    /// Returns nil unless the text has the form `name@domain`.
    package init?(_ text: String) {
        guard text.utf8.count <= Self.bytesMax,
            text.utf8.allSatisfy({ 0x21...0x7E ~= $0 && !"\"(),:;<>[\\]".utf8.contains($0) })
        else { return nil }
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else { return nil }
        raw = text.lowercased()
    }
}

extension SetEmail {
    package init(of userID: UserID, to address: EmailAddress?, isChosenByUser: Bool = false) {
        self.isChosenByUser = isChosenByUser
        self.userID = userID
        self.address = address?.raw
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let current = try decider.rows[decider.rows.keys.email(userID)] ?? .unset
            if case .absent = decider.userKey(key.id.raw, toOpen: current.ciphertext) {
                return .parked
            }
            // Unlike `key`, the stored key stays the same when the server keys are rotated.
            guard case .found(let storedKey) = decider.keys.key(key.id.raw) else { return .parked }
            let old = decider.decrypt(current.ciphertext, .email(userID), key)
            let new = address.map { Array($0.utf8) }
            // The same address keeps its row, so that a confirmation leaves it managed.
            var row = revertsTo ?? current
            if revertsTo == nil, new == nil || new != old {
                row.ciphertext = new.map { decider.encrypt($0, .email(userID), key) } ?? []
                row.isChosenByUser = isChosenByUser
            }
            row.history = current.history
            if let new {
                let mac = Cipher.hmacSHA256(key: storedKey.expanded(for: .addressHistory), new)
                var reader = ByteReader(mac)
                row.history.record(try reader.u64(), isConfirmed: isChosenByUser)
            }
            row.setAt = context.now
            return .append([.emailSet(EmailSet(userID: userID, row: row))], .done)
        }
    }
}

extension EmailRow {
    /// Whether the address receives no links that open the account, because the account was
    /// recovered and an intruder may read the mailbox.
    package var isBlocked: Bool { !ciphertext.isEmpty && history.isLatestBlocked }

    /// The row of an account that has never had an address.
    package static let unset = EmailRow([], setAt: .zero)

    /// Removes the address and keeps the history.
    mutating func removeAddress() { (ciphertext, isChosenByUser) = ([], false) }
}

extension EmailSet {
    package var restoreRule: RestoreRule { .sessions(.removeChangedEmail(self)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.email(userID), row)
        rows.delete(rows.keys.credentialHashes(.resetLink, userID))
    }
}

extension ItemBinding {
    /// Returns the binding of an account's email address.
    package static func email(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "email address")
    }
}

extension StateKeys {
    /// Returns the key of an account's email address.
    package func email(_ user: UserID) -> RowKey<EmailRow> { RowKey(key(.email).last(user)) }
    /// The prefix of all email addresses in the partition.
    package var emailAddresses: RowPrefix<EmailRow> { RowPrefix(key(.email)) }
}
