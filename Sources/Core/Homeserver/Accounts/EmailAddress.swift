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
package struct SetEmail: UserCommand {
    package var userID: UserID
    package var address: String?
    package init(of userID: UserID, to address: EmailAddress?) {
        self.userID = userID
        self.address = address?.raw
    }

    package static var kind: UInt8 { 114 }
    package static var introduced: FeatureLevel { .integrations }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.optional(address)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        address = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let sealed = address.map { decider.encrypt(Array($0.utf8), .email(userID), key) }
            return .append([.emailSet(EmailSet(userID: userID, ciphertext: sealed ?? []))], .done)
        }
    }
}

/// A fact that replaces the email address of an account, encrypted with the user key.
package struct EmailSet: FactPayload {
    package static var kind: UInt8 { 114 }
    package static var introduced: FeatureLevel { .integrations }
    /// An address only names an account, so an earlier address gives back no access.
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    /// Empty if the address is removed.
    package var ciphertext: [UInt8]

    package init(userID: UserID, ciphertext: [UInt8]) {
        self.userID = userID
        self.ciphertext = ciphertext
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        ciphertext = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { ciphertext.isEmpty ? [] : [ciphertext] }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.delete(rows.keys.credentialHashes(.resetLink, userID))
        let key = rows.keys.email(userID)
        guard !ciphertext.isEmpty else { return rows.delete(key) }
        rows.put(key, EncryptedRow(index: position.index, ciphertext: ciphertext))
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
    package func email(_ user: UserID) -> RowKey<EncryptedRow> { RowKey(key(.email).last(user)) }
}
