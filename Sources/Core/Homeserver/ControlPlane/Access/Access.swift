package import MatrixModel

/// An account, as far as it matters for who may do what.
package struct RoleHolder: Sendable, Hashable {
    /// Why its role is of no use to it now.
    package enum Obstacle: String, Sendable {
        case missing = "does not exist"
        case closed = "is deactivated"
        case locked = "is locked"
        case lapsed = "must log in through the identity provider again to renew the role"
    }

    package let userID: UserID
    package let role: Role
    package let row: RoleRow
    package let obstacle: Obstacle?

    /// - Parameter isFounder: the account was made with `--admin`.
    package init(
        _ userID: UserID,
        _ row: RoleRow,
        isFounder: Bool = false,
        obstacle: Obstacle? = nil
    ) {
        self.userID = userID
        self.row = row
        self.obstacle = obstacle
        role = Role(given: row.role, isFounder: isFounder)
    }

    /// As it would be once its provider had spoken again.
    package var loggedInAnew: RoleHolder { obstacle == .lapsed ? RoleHolder(userID, row) : self }
}

/// Who may do what, by `AccessTable.swift`.
package enum Access {
    package enum Asker: Sendable, Hashable {
        case stranger
        /// An access token of a Matrix client. It carries no role.
        case chatSession
        /// Somebody who came by `warbler login`.
        case desk(RoleHolder)
        /// The local socket.
        case machine
    }

    package struct Verdict: Sendable, Hashable {
        package enum Answer: String, Sendable {
            case yes, no
            case withSecondPerson = "with approval"
        }

        package let answer: Answer
        /// For people.
        package let reason: String

        init(_ answer: Answer, _ reason: String) {
            self.answer = answer
            self.reason = reason
        }
    }

    /// **The one function that decides.**
    /// - Parameters:
    ///   - subject: whose account it is done to.
    ///   - given: the role that this account would have by it.
    package static func decide(
        _ asker: Asker,
        _ action: AccessAction,
        on subject: RoleHolder? = nil,
        giving given: Role? = nil
    ) -> Verdict {
        let name = action.rawValue
        switch (action.grant, asker) {
        case (.anybody, _): return Verdict(.yes, "The permission \(name) requires no login.")
        case (.accounts, .chatSession):
            return Verdict(.yes, "Every account has the permission \(name).")
        case (.accounts, _):
            return Verdict(
                .no,
                "The permission \(name) requires an active login from a Matrix client."
            )
        case (.roles, .stranger), (.roles, .chatSession):
            return Verdict(
                .no,
                """
                The permission \(name) requires `warbler login`. Roles do not apply in Matrix \
                clients.
                """
            )
        case (.roles, .machine):
            return Verdict(
                .yes,
                "The local admin socket has all permissions and needs no approval."
            )
        case (.roles([]), .desk):
            return Verdict(
                .no,
                "No role has the permission \(name). Run the command as root on a node."
            )
        case (.roles(let roles), .desk(let who)):
            if let obstacle = who.obstacle {
                return Verdict(.no, "\(who.userID) \(obstacle.rawValue).")
            }
            let has = "\(who.userID) has the role \(who.role.name)"
            guard roles.contains(who.role) else {
                return Verdict(
                    .no,
                    """
                    \(has), but the permission \(name) requires one of these roles: \
                    \(names(roles)).
                    """
                )
            }
            let reach = who.role.reach
            let isOwn = subject?.userID == who.userID
            let stepsDown = isOwn && action == .assignRoles
            if action.changesAccount, let subject, !reach.contains(subject.role), !stepsDown {
                return Verdict(
                    .no,
                    """
                    \(has), which cannot change an account with the role \(subject.role.name). It \
                    can change only accounts with these roles: \(names(reach)).
                    """
                )
            }
            if let given, !reach.contains(given) {
                return Verdict(.no, "\(has), which can assign only these roles: \(names(reach)).")
            }
            if stepsDown, !who.row.provider.isEmpty, given?.isPrivileged == true {
                return Verdict(
                    .no,
                    """
                    \(has) through group membership and cannot replace it with a permanent role. \
                    Ask an owner to assign the role.
                    """
                )
            }
            guard action.requiresApproval, !isOwn else {
                return Verdict(.yes, "\(has), which has the permission \(name).")
            }
            return Verdict(
                .withSecondPerson,
                """
                \(has), which has the permission \(name). Another user must approve the request. \
                If there is no eligible approver, the requester can approve it after 24 hours.
                """
            )
        }
    }

    private static func names(_ roles: [Role]) -> String {
        roles.map(\.name).joined(separator: ", ")
    }
}
