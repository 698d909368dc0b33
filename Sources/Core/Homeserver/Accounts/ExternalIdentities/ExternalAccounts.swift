package import MatrixModel
package import Primitives
package import Projections

/// An index entry that maps an external identity to a local account.
///
/// The gateways derive its key from the identity, and the key reveals nothing to anyone else. The
/// account's `Factors.identities` is authoritative: if it does not list the identity, this row is
/// left over from an interrupted attempt.
package struct ExternalAccountRow: Row {
    package var userID: UserID
    package init(userID: UserID) { self.userID = userID }
    package func encode(into writer: inout ByteWriter) { writer.string(userID) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
    }
}

extension StateKeys {
    func externalAccount(_ name: String) -> RowKey<ExternalAccountRow> {
        RowKey(key(.externalAccount).last(name))
    }
}

extension StateReader {
    package func externalAccount(_ name: String) throws -> UserID? {
        try self[keys.externalAccount(name)]?.userID
    }
}

/// A command that maps an external identity to a local account. It must be sent to the partition
/// that stores `name`.
package struct SetExternalAccount: CommandPayload {
    package var name: String
    /// The account, or nil to remove the mapping.
    package var userID: UserID?
    /// The mapping that the caller read. It detects a concurrent change from another browser.
    package var expectedUserID: UserID?
    package init(_ name: String, userID: UserID?, expectedUserID: UserID?) {
        self.name = name
        self.userID = userID
        self.expectedUserID = expectedUserID
    }

    package static var kind: UInt8 { 58 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.optional(userID)
        writer.optional(expectedUserID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        userID = try reader.optionalString()
        expectedUserID = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(name)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let current = try decider.rows.externalAccount(name)
        guard current != userID else { return .repeated(.done, after: .zero) }
        guard current == expectedUserID else { return .rejected(.changedMeanwhile) }
        return .append([.externalAccountSet(ExternalAccountSet(name, userID: userID))], .done)
    }
}

/// A fact that sets or removes the local account of an external identity.
package struct ExternalAccountSet: FactPayload {
    package static var kind: UInt8 { 74 }
    package var restoreRule: RestoreRule { .undo }
    package var name: String
    package var userID: UserID?
    package init(_ name: String, userID: UserID?) {
        self.name = name
        self.userID = userID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.optional(userID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        userID = try reader.optionalString()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.externalAccount(name)
        if let userID {
            rows.put(key, ExternalAccountRow(userID: userID))
        } else {
            rows.delete(key)
        }
    }
}
