package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The SCIM record of an account.
package struct SCIMUserRow: Row {
    /// The relation between an account and its SCIM resource.
    package enum State: UInt8, Sendable {
        /// The account was created for a request that has not completed. A repetition completes it.
        case creating = 0
        /// The resource exists.
        case present = 1
        /// The resource was deleted, or an existing account is about to become one.
        case absent = 2

        fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
            let number = try reader.u8()
            guard let state = State(rawValue: number) else { throw .unknownKind(UInt64(number)) }
            self = state
        }
    }

    /// A number that starts at 1 and increases with each change.
    package let revision: UInt64
    package let state: State
    /// The attributes as JSON, encrypted with the user key.
    package let ciphertext: [UInt8]

    package init(revision: UInt64, state: State, ciphertext: [UInt8]) {
        (self.revision, self.state, self.ciphertext) = (revision, state, ciphertext)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(revision)
        writer.u8(state.rawValue)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        state = try State(from: &reader)
        ciphertext = Array(try reader.blob())
    }
}

/// A command that replaces the SCIM record of an account, unless the record has changed since it was
/// read. A first record in the state `creating` also creates the account.
package struct SetSCIMUser: UserCommand {
    package var userID: UserID
    /// The revision that the caller read, or zero if there was no record.
    package var revision: UInt64
    package var state: SCIMUserRow.State
    package var attributes: [UInt8]

    package init(
        of userID: UserID,
        replacing revision: UInt64,
        state: SCIMUserRow.State,
        attributes: [UInt8]
    ) {
        (self.userID, self.revision) = (userID, revision)
        (self.state, self.attributes) = (state, attributes)
    }

    package static var kind: UInt8 { 182 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(revision)
        writer.u8(state.rawValue)
        writer.blob(attributes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        revision = try reader.varint()
        state = try SCIMUserRow.State(from: &reader)
        attributes = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let current = try decider.rows[decider.rows.keys.scimUser(userID)]?.revision ?? 0
        guard current == revision else { return .rejected(.changedMeanwhile) }
        func facts(_ decider: inout Decider, _ key: UserKey) -> [Fact] {
            let sealed = decider.encrypt(attributes, .scimUser(userID), key)
            let row = SCIMUserRow(revision: revision + 1, state: state, ciphertext: sealed)
            return [.scimUserSet(SCIMUserSet(userID: userID, row: row))]
        }
        if state == .creating, revision == 0 {
            return try decider.createAccount(userID, kind: .staff, context, with: facts)
        }
        return try decider.withKey(userID) { .append(facts(&$0, $1), .done) }
    }
}

/// A fact that replaces the SCIM record of an account.
package struct SCIMUserSet: FactPayload {
    package static var kind: UInt8 { 182 }
    /// Access depends on the account's locks, identities and groups, which have their own rules.
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var row: SCIMUserRow

    package init(userID: UserID, row: SCIMUserRow) { (self.userID, self.row) = (userID, row) }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        row = try SCIMUserRow(from: &reader)
    }

    package var encryptedItems: [[UInt8]] { [row.ciphertext] }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.scimUser(userID), row)
    }
}

extension ItemBinding {
    /// Returns the binding of an account's SCIM attributes.
    package static func scimUser(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "SCIM user")
    }
}

extension StateKeys {
    /// Returns the key of an account's SCIM record.
    package func scimUser(_ user: UserID) -> RowKey<SCIMUserRow> {
        RowKey(key(.scimUser).last(user))
    }

    /// The prefix of all SCIM records of a partition.
    package var scimUsers: RowPrefix<SCIMUserRow> { RowPrefix(key(.scimUser)) }
}

extension StateReader {
    /// Returns a group of the control partition, if it comes from SCIM.
    package func scimGroup(_ id: UserGroupID) throws -> UserGroupRow? {
        try self[keys.userGroup(id)].flatMap { $0.source == .scim ? $0 : nil }
    }
}
