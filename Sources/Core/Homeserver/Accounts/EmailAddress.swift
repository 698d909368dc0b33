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
/// The block of an address ends only if the user sets that address.
package struct SetEmail: UserCommand {
    package var userID: UserID
    package var address: String?
    package var isChosenByUser: Bool
    /// The earlier row of `address`, if the command reverts a change. Its history is ignored.
    package var revertsTo: EmailRow?

    package init(of userID: UserID, to address: EmailAddress?, isChosenByUser: Bool = false) {
        self.isChosenByUser = isChosenByUser
        self.userID = userID
        self.address = address?.raw
    }

    package static var kind: UInt8 { 114 }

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

/// The email address of an account. A removal leaves a row, so that Raft snapshots show it.
package struct EmailRow: Row {
    /// The address, encrypted with the user key. It is empty after a removal.
    package var ciphertext: [UInt8]
    package var setAt: WallTime
    /// Whether the address was set in My account, and therefore possibly by an intruder.
    package var isChosenByUser: Bool
    /// The addresses that the account has had. The current address is the latest one.
    package var history: AddressHistory

    /// Whether the address receives no links that open the account, because the account was
    /// recovered and an intruder may read the mailbox.
    package var isBlocked: Bool { !ciphertext.isEmpty && history.isLatestBlocked }

    /// The row of an account that has never had an address.
    package static let unset = EmailRow([], setAt: .zero)

    package init(
        _ ciphertext: [UInt8],
        setAt: WallTime,
        isChosenByUser: Bool = false,
        history: AddressHistory = AddressHistory()
    ) {
        (self.ciphertext, self.setAt) = (ciphertext, setAt)
        (self.isChosenByUser, self.history) = (isChosenByUser, history)
    }

    /// Removes the address and keeps the history.
    mutating func removeAddress() { (ciphertext, isChosenByUser) = ([], false) }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(ciphertext)
        writer.varint(setAt)
        writer.bool(isChosenByUser)
        history.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        ciphertext = Array(try reader.blob())
        setAt = try reader.wallTime()
        isChosenByUser = try reader.bool()
        history = try AddressHistory(from: &reader)
    }
}

/// A fact that replaces the email address of an account.
package struct EmailSet: UserRowFact {
    package static var kind: UInt8 { 114 }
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
