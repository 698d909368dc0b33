package import MatrixModel
package import Primitives

/// Replaces what the control plane knows of an account, unless a row has changed that the decision rests on: its own,
/// that of who asks, that of the owner who remains.
package struct SetRole: CommandPayload {
    package struct Basis: Sendable, Hashable {
        let userID: UserID
        let revision: UInt64
    }

    package var userID: UserID
    /// For the record: only the account's own partition knows a founder.
    package var before: Role
    /// With the revision that was read.
    package var row: RoleRow
    package var others: [Basis]

    package init(_ holder: RoleHolder, to row: RoleRow, relyingOn others: [RoleHolder] = []) {
        userID = holder.userID
        before = holder.role
        self.row = row
        self.others = others.map { Basis(userID: $0.userID, revision: $0.row.revision) }
    }

    package static var kind: UInt8 { 140 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u8(before.rawValue)
        row.encode(into: &writer)
        writer.varint(others.count)
        for other in others {
            writer.string(other.userID)
            writer.varint(other.revision)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        before = try Role(from: &reader)
        row = try RoleRow(from: &reader)
        others = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            Basis(userID: try reader.string(), revision: try reader.varint())
        }
    }

    package var scopes: [ByteString] { ["roles"] }
    package var relieves: Bool { true }
    /// Closing an account is, and may need it.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        for basis in others + [Basis(userID: userID, revision: row.revision)] {
            guard try decider.rows.roleRow(of: basis.userID).revision == basis.revision else {
                return .rejected(.changedMeanwhile)
            }
        }
        guard row.role != .owner || row.provider.isEmpty else {
            return .rejected(
                .forbidden("The role owner cannot be granted through OIDC or LDAP groups.")
            )
        }
        var next = row
        next.revision += 1
        if row.role ?? before != before { next.tenure += 1 }
        return .append([.roleSet(RoleSet(userID: userID, row: next))], .done)
    }
}

/// What the control plane knows of an account from here on.
package struct RoleSet: FactPayload {
    package static var kind: UInt8 { 140 }
    /// A restore asks for each role that somebody had since.
    package static var retention: Retention { .kept }
    package var userID: UserID
    package var row: RoleRow

    package init(userID: UserID, row: RoleRow) {
        self.userID = userID
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        row = try RoleRow(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.role(userID), row)
        if let role = row.role { rows.note(.role(userID: userID, given: role)) }
    }
}
