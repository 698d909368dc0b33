package import MatrixModel
package import Primitives
package import Projections

/// The current invitation for a user name. An invitation link works only while this row has the
/// link's serial number.
package struct InvitationRow: Row {
    /// A random number that distinguishes the link from earlier links for the same name.
    package var serial: UInt64
    /// The role that the account will have.
    package var role: Role
    /// The kind that the account will have.
    package var kind = AccountKind.other
    /// Nil for the local admin socket.
    package var creator: UserID?
    package var expiresAt: WallTime

    package init(serial: UInt64, role: Role, creator: UserID?, expiresAt: WallTime) {
        self.serial = serial
        self.role = role
        self.creator = creator
        self.expiresAt = expiresAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(serial)
        writer.u8(role.invitationNumber, with: kind)
        writer.stringOrEmpty(creator)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        serial = try reader.varint()
        let account = try reader.u8WithKind(max: .max)
        role = try Role(invitationNumber: account.value)
        kind = account.kind
        creator = try reader.stringOrNil()
        expiresAt = try reader.wallTime()
    }
}

/// The encoding of a role in invitations and links.
extension Role {

    /// The role's number, or 0 for `user`.
    package var invitationNumber: UInt8 { self == .user ? 0 : rawValue }

    /// Creates the role that has an `invitationNumber`.
    package init(invitationNumber number: UInt8) throws(DecodeError) {
        guard number != Role.user.rawValue, let role = number == 0 ? .user : Role(rawValue: number)
        else { throw .unknownKind(UInt64(number)) }
        self = role
    }
}

extension StateKeys {
    func invitation(_ user: UserID) -> RowKey<InvitationRow> { RowKey(key(.invitation).last(user)) }
    var invitations: RowPrefix<InvitationRow> { RowPrefix(key(.invitation)) }
}

extension StateReader {
    package func invitation(of user: UserID) throws -> InvitationRow? {
        try self[keys.invitation(user)]
    }

    /// Returns all invitations, including used and expired ones.
    package func invitations() throws -> [(userID: UserID, row: InvitationRow)] {
        try named(keys.invitations, as: UserID.self).map { (userID: $0.name, row: $0.row) }
    }
}

/// A fact that creates, replaces or deletes the invitation for a user name.
package struct InvitationSet: FactPayload {
    package static var kind: UInt8 { 176 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    /// Nil deletes the invitation.
    package var row: InvitationRow?

    package init(userID: UserID, row: InvitationRow?) {
        self.userID = userID
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.bool(row != nil)
        row?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        row = try reader.bool() ? try InvitationRow(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let row {
            rows.put(rows.keys.invitation(userID), row)
        } else {
            rows.delete(rows.keys.invitation(userID))
        }
    }
}

/// A command that creates, replaces or revokes an invitation, and deletes expired invitations.
package struct SetInvitation: CommandPayload {
    private static let expiredRemovedMax = 100

    package var change: InvitationSet

    package init(_ change: InvitationSet) { self.change = change }

    package static var kind: UInt8 { 177 }

    package func encode(into writer: inout ByteWriter) { change.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        change = try InvitationSet(from: &reader)
    }

    package var scopes: [ByteString] { ["invitations"] }
    package var isAllowedOnLowDisk: Bool { change.row == nil }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try change.row != nil || decider.rows.invitation(of: change.userID) != nil else {
            return .rejected(.notFound("There is no invitation for \(change.userID)."))
        }
        let expired = try decider.rows.invitations().filter { $0.row.expiresAt <= context.now }
            .prefix(Self.expiredRemovedMax).map { InvitationSet(userID: $0.userID, row: nil) }
        return .append((expired + [change]).map(Fact.invitationSet), .done)
    }
}
