import AdminProtocol
import Homeserver
import Localization
import MatrixModel
import WebUI

/// The lists of accounts, invitations and administrative roles.
extension ConsolePage {
    static let users = ConsolePage(
        "users",
        Text("Users"),
        icon: .users,
        isAllowed: { $0.can(\.userList) }
    ) { c in
        let request = UserListRequest(
            withoutMFA: c["mfa"] == "off",
            search: c["q"],
            after: c["after"],
            limit: ConsoleContext.rowsPerPage
        )
        let page = try c.run(\.userList, request)
        let rows = page.users.map { user -> [HTML] in
            [
                c.titled(c.userLink(user.userID.raw), user.displayName ?? ""),
                c.roleName(user.role),
                c.status(of: user), c.mfaBadge(user.mfaEnabled), "\(c.time(user.createdAt))",
            ]
        }
        let filters = c.filterForm([
            c.textField(
                "q",
                c.t("Name or user ID"),
                type: "search"
            ),
            c.selectField(
                "mfa",
                c.t("Show"),
                [
                    ("", c.t("All users")),
                    ("off", c.t("Without two-factor")),
                ]
            ),
        ])
        let table = c.table(
            [
                c.userLabel, c.roleLabel, c.statusLabel,
                c.t("Two-factor"),
                c.createdLabel,
            ],
            rows,
            empty: c.noMatches(hasMore: page.next != nil)
        )
        let list = c.card(c.accountsLabel, "\(filters)\(table)\(c.cursorPager(next: page.next))")
        return "\(c.usersHeader)\(list)"
    }

    static let invitations = ConsolePage(
        "users/invitations",
        Text("Invitations"),
        isAllowed: { $0.can(\.invitationList) }
    ) { c in
        let page = c.page(of: try c.run(\.invitationList).invitations)
        let rows = page.items.map { invitation -> [HTML] in
            [
                c.titled("\(invitation.userID.raw)"), c.roleName(invitation.role),
                c.titled("\(invitation.createdBy ?? c.commandLineLabel)"),
                "\(c.time(invitation.expiresAt))",
                c.button(
                    .revokeInvitation,
                    ["name": invitation.userID.raw],
                    on: Role(name: invitation.role),
                    label: c.revokeLabel
                ),
            ]
        }
        let table = c.table(
            [
                c.userLabel, c.roleLabel, c.t("Invited by"),
                c.expiresLabel, "",
            ],
            rows,
            empty: c.empty(
                c.t("No pending invitations"),
                c.t("An invitation appears here until its link is used or expires.")
            )
        )
        let title = c.t("Pending invitations")
        return "\(c.usersHeader)\(c.card(title, "\(table)\(page.pager)"))"
    }

    static let roles = ConsolePage(
        "users/roles",
        Text("Roles"),
        isAllowed: { $0.can(\.roleList) }
    ) { c in
        let page = c.page(of: try c.run(\.roleList).roles)
        let rows = page.items.map { holder -> [HTML] in
            let source =
                holder.groupProvider.map {
                    c.t("Groups of \($0)")
                }
                ?? c.t("Assigned directly")
            let note: HTML =
                holder.note.map {
                    "<p class=\"hint\">\(c.message("The user \($0)."))</p>"
                } ?? ""
            return [
                "\(c.userLink(holder.userID.raw))\(note)", c.roleName(holder.role), "\(source)",
                c.button(.assignRole, ["name": holder.userID.raw], on: Role(name: holder.role)),
            ]
        }
        let holders = c.card(
            c.t("Assigned roles"),
            c.t("All other accounts have the role User."),
            """
            \(c.table([c.userLabel, c.roleLabel, c.t("Source"), ""], rows))\
            \(page.pager)
            """
        )
        return "\(c.usersHeader)\(holders)\(c.card(c.legendTitle, c.legend(of: Role.allCases)))"
    }
}

extension ConsoleContext {
    fileprivate var accountsLabel: String { t("Accounts") }

    fileprivate var usersHeader: HTML {
        let heading = header(
            ConsolePage.users.title[language],
            t("Find, invite and manage the accounts on this server."),
            actions: [button(.inviteUser, isPrimary: true)]
        )
        return "\(heading)\(tabs([.users, .invitations, .roles], firstLabel: accountsLabel))"
    }

    func status(of user: UserSummary) -> HTML {
        if user.deactivated { return badge(t("Deactivated")) }
        if user.locked { return badge(t("Locked"), .bad) }
        if user.suspended { return badge(t("Suspended", context: "user"), .warning) }
        if user.note != nil { return badge(t("System account")) }
        return badge(t("Active", context: "user"), .good)
    }

    func mfaBadge(_ isEnabled: Bool) -> HTML {
        isEnabled ? badge(t("On"), .good) : badge(t("Off", context: "user"))
    }

    var legendTitle: String { t("What each role can do") }

    /// Returns a description of each role.
    func legend(of roles: [Role]) -> HTML {
        facts(roles.map { role -> (String, HTML) in (name(of: role), "\(purpose(of: role))") })
    }

    private func purpose(of role: Role) -> String {
        switch role {
        case .owner:
            t("Can do everything, and can assign any role.")
        case .administrator:
            t("Manages users, rooms and the cluster, but cannot read the audit log.")
        case .operator:
            t("Manages the cluster, but not users or rooms.")
        case .moderator:
            t("Handles abuse reports and uploaded files, and can erase rooms.")
        case .auditor:
            t("Reads the audit log, accounts and the cluster status.")
        case .support:
            t("Unlocks and resets the accounts of users and bots.")
        case .user:
            t("Uses chat only.")
        case .bot:
            t("Uses chat only, and can have separate IP rules.")
        }
    }
}
