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

/// A command that sets or removes the email address of an account. It does not check whether the
/// address is unique.
///
/// The block from a recovery ends if the user sets any address, or if an address directly replaces
/// a different one.
package struct SetEmail: UserCommand {
    package var userID: UserID
    package var address: String?
    package var isChosenByUser: Bool
    /// The earlier row to write instead of `address`, if the command reverts a change.
    package var revertsTo: EmailRow?

    package init(of userID: UserID, to address: EmailAddress?, isChosenByUser: Bool = false) {
        self.isChosenByUser = isChosenByUser
        self.userID = userID
        self.address = address?.raw
    }

    package static var kind: UInt8 { 114 }
    package static var introduced: FeatureLevel { .integrations }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.optional(address)
        writer.bool(isChosenByUser)
        writer.bool(revertsTo != nil)
        revertsTo?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        address = try reader.optionalString()
        isChosenByUser = try reader.bool()
        if try reader.bool() { revertsTo = try EmailRow(from: &reader) }
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let current = try decider.rows[decider.rows.keys.email(userID)] ?? .unset
            if case .absent = decider.userKey(key.id.raw, toOpen: current.ciphertext) {
                return .parked
            }
            let old = decider.decrypt(current.ciphertext, .email(userID), key)
            let new = address.map { Array($0.utf8) }
            // The same address keeps its row, so that a confirmation leaves it managed.
            var row = revertsTo ?? current
            if revertsTo != nil {
                row.isBlocked = row.isBlocked || current.isBlocked
            } else if new == nil || new != old {
                row.ciphertext = new.map { decider.encrypt($0, .email(userID), key) } ?? []
                row.isChosenByUser = isChosenByUser
                if old != nil, new != nil { row.isBlocked = false }
            }
            if isChosenByUser { row.isBlocked = false }
            row.setAt = context.now
            return .append([.emailSet(EmailSet(userID: userID, row: row))], .done)
        }
    }
}

/// The email address of an account. A removal leaves a row, so that Raft snapshots show it.
package struct EmailRow: Row {
    /// The address, encrypted with the user key. It is empty after a removal.
    package var ciphertext: [UInt8]
    package var setAt: WallTime
    /// Whether the address was set in My account, and therefore possibly by an intruder.
    package var isChosenByUser: Bool
    /// Whether the address receives no links that open the account, because the account was
    /// recovered and an intruder may read the mailbox. Without an address, the block applies to the
    /// next one, which may be the same mailbox.
    package var isBlocked: Bool

    /// The row of an account that has never had an address.
    package static let unset = EmailRow([], setAt: .zero)

    package init(
        _ ciphertext: [UInt8],
        setAt: WallTime,
        isChosenByUser: Bool = false,
        isBlocked: Bool = false
    ) {
        (self.ciphertext, self.setAt) = (ciphertext, setAt)
        (self.isChosenByUser, self.isBlocked) = (isChosenByUser, isBlocked)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(ciphertext)
        writer.varint(setAt)
        writer.bool(isChosenByUser)
        writer.bool(isBlocked)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        ciphertext = Array(try reader.blob())
        setAt = try reader.wallTime()
        isChosenByUser = try reader.bool()
        isBlocked = try reader.bool()
    }
}

/// A fact that replaces the email address of an account.
package struct EmailSet: UserRowFact {
    package static var kind: UInt8 { 114 }
    package static var introduced: FeatureLevel { .integrations }
    package var restoreRule: RestoreRule { .sessions(.removeChangedEmail(self)) }
    package var userID: UserID
    package var row: EmailRow

    package init(userID: UserID, row: EmailRow) {
        self.userID = userID
        self.row = row
    }

    package var encryptedItems: [[UInt8]] { row.ciphertext.isEmpty ? [] : [row.ciphertext] }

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
