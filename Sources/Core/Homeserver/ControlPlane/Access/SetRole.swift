import MatrixModel
package import Primitives

extension SetRole {
    package init(_ holder: RoleHolder, to row: RoleRow, relyingOn others: [RoleHolder] = []) {
        userID = holder.userID
        before = holder.role
        self.row = row
        self.others = others.map {
            ExpectedRoleRevision(userID: $0.userID, revision: $0.row.revision)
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

extension RoleSet {
    package var restoreRule: RestoreRule { .narrowRole(self) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.role(userID), row)
        if let role = row.role { rows.notify(.role(userID: userID, given: role)) }
    }
}
