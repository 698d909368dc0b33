package import MatrixModel
package import Primitives

/// A command that replaces the role row of an account.
///
/// It is rejected if a row on which the decision depends has changed: the account's own row, the
/// requester's or the remaining owner's.
package struct SetRole: CommandPayload {
    /// The revision that an account's role row must still have.
    package struct ExpectedRoleRevision: Sendable, Hashable {
        let userID: UserID
        let revision: UInt64
    }

    package var userID: UserID
    /// The previous role, for the audit log. It is passed in because only the account's own
    /// partition knows whether it is an initial owner.
    package var before: Role
    /// The new row, with the revision that was read.
    package var row: RoleRow
    package var others: [ExpectedRoleRevision]

    package init(_ holder: RoleHolder, to row: RoleRow, relyingOn others: [RoleHolder] = []) {
        userID = holder.userID
        before = holder.role
        self.row = row
        self.others = others.map {
            ExpectedRoleRevision(userID: $0.userID, revision: $0.row.revision)
        }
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
            ExpectedRoleRevision(userID: try reader.string(), revision: try reader.varint())
        }
    }

    package var scopes: [ByteString] {
        Set([userID] + others.map(\.userID)).sorted().map { "role of \($0)" }
    }
    package var isAllowedOnLowDisk: Bool { true }
    /// Account deactivation is urgent and may depend on this command.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        for expected in others + [ExpectedRoleRevision(userID: userID, revision: row.revision)] {
            guard try decider.rows.roleRow(of: expected.userID).revision == expected.revision else {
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
        if row.role ?? before != before { next.roleGeneration += 1 }
        return .append([.roleSet(RoleSet(userID: userID, row: next))], .done)
    }
}

/// A fact that replaces the role row of an account.
package struct RoleSet: UserRowFact {
    package static var kind: UInt8 { 140 }
    package var restoreRule: RestoreRule { .narrowRole(self) }
    package var userID: UserID
    package var row: RoleRow

    package init(userID: UserID, row: RoleRow) {
        self.userID = userID
        self.row = row
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.role(userID), row)
        if let role = row.role { rows.notify(.role(userID: userID, given: role)) }
    }
}
