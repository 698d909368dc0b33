package import MatrixModel
package import Primitives
package import Projections

extension InvitationRow {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(serial)
        writer.u8(role.invitationNumber, with: kind)
        writer.emptyIfNil(creator)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        serial = try reader.varint()
        let account = try reader.u8WithKind(max: .max)
        role = try Role(invitationNumber: account.value)
        kind = account.kind
        creator = try reader.emptyIfNil()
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

extension InvitationSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let row {
            rows.put(rows.keys.invitation(userID), row)
        } else {
            rows.delete(rows.keys.invitation(userID))
        }
    }
}

extension SetInvitation {
    private static let expiredRemovedMax = 100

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
