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
        guide: "Users",
        icon: .users,
        isAllowed: { $0.can(\.userList) }
    ) { c in
        let page = try c.run(\.userList, c.userListRequest)
        let rows = page.users.map { user -> [HTML] in
            let id = user.userID.raw
            let details = [user.displayName, user.email, user.region.map { c.t("Region: \($0)") }]
                .compactMap { $0 }.joined(separator: " · ")
            let name = c.titled(c.userLink(id), details)
            return [
                user.status == .system ? name : BulkActions.users.cell(name, id: id, label: id, c),
                "<span class=\"long\">\(user.groups.joined(separator: ", "))</span>",
                c.roleName(user.role), c.kind(user.kind, until: user.expiresAt),
                c.status(of: user), c.mfaBadge(user.mfaEnabled), c.lastActivity(user.lastActiveAt),
            ]
        }
        let headings = [
            c.userLabel, c.t("Groups"), c.roleLabel, c.t("Kind"), c.statusLabel, c.t("Two-factor"),
            c.lastActivityLabel,
        ]
        let table =
            rows.isEmpty
            ? c.noMatches(hasMore: false) : BulkActions.users.enclosing(c.table(headings, rows), c)
        let note = c.hint(c.t("Activity is recorded once a day, for devices that are signed in."))
        let list = c.listCard(
            c.accountsLabel,
            total: page.total,
            next: page.next,
            "\(c.userFilters)\(table)\(note)"
        )
        return "\(c.usersHeader)\(list)"
    }.exporting { c in
        CSVWriter.text(of: try c.userListRequest.all { try c.run(\.userList, $0) })
    }

    static let invitations = ConsolePage(
        "users/invitations",
        Text("Invitations"),
        guide: "Users#invite-a-user",
        isAllowed: { $0.can(\.invitationList) }
    ) { c in
        let page = c.page(of: try c.run(\.invitationList).invitations)
        let rows = page.items.map { invitation -> [HTML] in
            [
                c.titled("\(invitation.userID.raw)"), c.roleName(invitation.role),
                c.kind(invitation.kind, until: invitation.accountExpiresAt),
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
                c.userLabel, c.roleLabel, c.t("Kind"), c.t("Invited by"),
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
        guide: "Roles",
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

    var usersHeader: HTML {
        let heading = header(
            ConsolePage.users.title[language],
            t("Find, invite and manage the accounts on this server."),
            actions: [
                button(.emailSignInLinks), button(.signInLinks), button(.importUsers),
                button(.inviteUser, isPrimary: true),
            ]
        )
        return
            "\(heading)\(tabs([.users, .groups, .invitations, .email, .roles], firstLabel: accountsLabel))"
    }

    fileprivate var userListRequest: UserListRequest {
        var request = UserListRequest(withoutMFA: self["mfa"] == "off", search: self["q"])
        request.status = self["status"].flatMap { UserStatus(rawValue: $0) }
        request.kind = requestedKind
        request.inactiveDays = self["inactive"].flatMap { Int64($0) }
        (request.role, request.group) = (self["role"], self["group"])
        (request.sort, request.descending) = order(default: "id")
        (request.after, request.limit) = (self["after"], Self.rowsPerPage)
        return request
    }

    fileprivate var userFilters: HTML {
        let all = [("", t("All"))]
        let states = UserStatus.allCases.map { ($0.rawValue, appearance(of: $0).label) }
        let orders = [
            ("id", t("Username")), ("name", t("Name")), ("-created", t("Newest")),
            ("-activity", t("Recently active")), ("activity", t("Longest inactive")),
        ]
        return filterForm([
            textField("q", t("Name or email"), type: "search"),
            textField("group", t("Group")),
            selectField("status", statusLabel, all + states),
            selectField("kind", t("Kind"), all + kindOptions),
            selectField("role", roleLabel, all + Role.allCases.map { ($0.name, name(of: $0)) }),
            selectField("mfa", t("Two-factor"), all + [("off", t("Off", context: "user"))]),
            inactivityField, selectField("sort", t("Sort by"), orders),
        ])
    }

    func status(of user: UserSummary) -> HTML {
        if user.lockPending == true { return badge(t("Lock pending"), .warning) }
        let (label, tone) = appearance(of: user.status)
        return badge(label, tone)
    }

    private func appearance(of status: UserStatus) -> (label: String, tone: Tone) {
        switch status {
        case .active: (t("Active", context: "user"), .good)
        case .neverSignedIn: (t("Never signed in"), .information)
        case .suspended: (t("Suspended", context: "user"), .warning)
        case .expired: (t("Expired"), .bad)
        case .locked: (t("Locked"), .bad)
        case .system: (t("System account"), .neutral)
        case .deactivated: (t("Deactivated"), .neutral)
        }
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
