/// An account, as far as it matters for who may do what.
package struct RoleHolder: Sendable, Hashable {
    /// Why its role is of no use to it now.
    package enum Obstacle: String, Sendable {
        case missing = "has no account"
        case closed = "is closed"
        case locked = "is locked"
        case lapsed = "has its role from a provider, and must log in by that again"
    }

    package let userID: String
    package let role: Role
    package let row: RoleRow
    package let obstacle: Obstacle?

    /// - Parameter isFounder: the account was made with `--admin`.
    package init(
        _ userID: String,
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
            case withSecondPerson = "with a second person"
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
        case (.anybody, _): return Verdict(.yes, "\(name) is open to anybody")
        case (.accounts, .chatSession): return Verdict(.yes, "\(name) is open to every account")
        case (.accounts, _): return Verdict(.no, "\(name) needs the login of a Matrix client")
        case (.roles, .stranger), (.roles, .chatSession):
            return Verdict(.no, "\(name) needs `warbler login`: no chat session carries a role")
        case (.roles, .machine):
            return Verdict(.yes, "the local socket is an owner who needs no second person")
        case (.roles([]), .desk):
            return Verdict(.no, "\(name) is for no role: run it on a node, as root")
        case (.roles(let roles), .desk(let who)):
            if let obstacle = who.obstacle {
                return Verdict(.no, "\(who.userID) \(obstacle.rawValue)")
            }
            let has = "\(who.userID) has the role \(who.role.name)"
            guard roles.contains(who.role) else {
                return Verdict(.no, "\(has), and \(name) is for: \(names(roles))")
            }
            let reach = who.role.reach
            let isOwn = subject?.userID == who.userID
            let stepsDown = isOwn && action == .giveRoles
            if action.changesAccount, let subject, !reach.contains(subject.role), !stepsDown {
                return Verdict(
                    .no,
                    "\(has), which changes no account with the role \(subject.role.name), only: \(names(reach))"
                )
            }
            if let given, !reach.contains(given) {
                return Verdict(.no, "\(has), which gives only these roles: \(names(reach))")
            }
            if stepsDown, !who.row.provider.isEmpty, given?.isPrivileged == true {
                return Verdict(
                    .no,
                    "\(has) from groups, and one given by hand would outlast them: ask an owner"
                )
            }
            guard action.needsSecondPerson, !isOwn else {
                return Verdict(.yes, "\(has), which may \(name)")
            }
            return Verdict(
                .withSecondPerson,
                "\(has), which may \(name) once a second person approves; where there is none, after a day"
            )
        }
    }

    private static func names(_ roles: [Role]) -> String {
        roles.map(\.name).joined(separator: ", ")
    }
}
