import AdminDefinitions
import Homeserver
import WebUI

/// The lists of accounts, invitations and administrative roles.
extension ConsolePage {
    static let users = ConsolePage(
        "users",
        Text("Users", "Benutzer", "用户"),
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
                c.titled(c.userLink(user.userID), user.displayName ?? ""), c.roleName(user.role),
                c.status(of: user), c.mfaBadge(user.mfaEnabled), "\(c.time(user.createdAt))",
            ]
        }
        let filters = c.filterForm([
            c.textField(
                "q",
                c.t("Name or user ID", "Name oder Benutzer-ID", "名称或用户 ID"),
                type: "search"
            ),
            c.selectField(
                "mfa",
                c.t("Show", "Anzeigen", "显示"),
                [
                    ("", c.t("All users", "Alle Benutzer", "所有用户")),
                    ("off", c.t("Without two-factor", "Ohne zweiten Faktor", "未启用双重验证")),
                ]
            ),
        ])
        let table = c.table(
            [
                c.userLabel, c.roleLabel, c.statusLabel,
                c.t("Two-factor", "Zweiter Faktor", "双重验证"),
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
        Text("Invitations", "Einladungen", "邀请"),
        isAllowed: { $0.can(\.invitationList) }
    ) { c in
        let page = c.page(of: try c.run(\.invitationList).invitations)
        let rows = page.items.map { invitation -> [HTML] in
            [
                c.titled("\(invitation.userID)"), c.roleName(invitation.role),
                c.titled("\(invitation.createdBy ?? c.commandLineLabel)"),
                "\(c.time(invitation.expiresAt))",
                c.button(
                    .revokeInvitation,
                    ["name": invitation.userID],
                    on: Role(name: invitation.role),
                    label: c.revokeLabel
                ),
            ]
        }
        let table = c.table(
            [
                c.userLabel, c.roleLabel, c.t("Invited by", "Eingeladen von", "邀请人"),
                c.expiresLabel, "",
            ],
            rows,
            empty: c.empty(
                c.t("No pending invitations", "Keine offenen Einladungen", "没有待接受的邀请"),
                c.t(
                    "An invitation appears here until its link is used or expires.",
                    "Eine Einladung erscheint hier, bis ihr Link verwendet wird oder abläuft.",
                    "邀请会显示在此处，直到其链接被使用或过期。"
                )
            )
        )
        let title = c.t("Pending invitations", "Offene Einladungen", "待接受的邀请")
        return "\(c.usersHeader)\(c.card(title, "\(table)\(page.pager)"))"
    }

    static let roles = ConsolePage(
        "users/roles",
        Text("Roles", "Rollen", "角色"),
        isAllowed: { $0.can(\.roleList) }
    ) { c in
        let page = c.page(of: try c.run(\.roleList).roles)
        let rows = page.items.map { holder -> [HTML] in
            let source =
                holder.groupProvider.map {
                    c.t("Groups of \($0)", "Gruppen von \($0)", "\($0) 的群组")
                }
                ?? c.t("Assigned directly", "Direkt zugewiesen", "直接分配")
            let note: HTML =
                holder.note.map {
                    "<p class=\"hint\">\(c.message("The user \($0)."))</p>"
                } ?? ""
            return [
                "\(c.userLink(holder.userID))\(note)", c.roleName(holder.role), "\(source)",
                c.button(.assignRole, ["name": holder.userID], on: Role(name: holder.role)),
            ]
        }
        let holders = c.card(
            c.t("Assigned roles", "Zugewiesene Rollen", "已分配的角色"),
            c.t(
                "All other accounts have the role User.",
                "Alle anderen Konten haben die Rolle Benutzer.",
                "其他所有账户的角色均为“用户”。"
            ),
            """
            \(c.table([c.userLabel, c.roleLabel, c.t("Source", "Herkunft", "来源"), ""], rows))\
            \(page.pager)
            """
        )
        return "\(c.usersHeader)\(holders)\(c.card(c.legendTitle, c.legend(of: Role.allCases)))"
    }
}

extension ConsoleContext {
    fileprivate var accountsLabel: String { t("Accounts", "Konten", "账户") }

    fileprivate var usersHeader: HTML {
        let heading = header(
            ConsolePage.users.title[language],
            t(
                "Find, invite and manage the accounts on this server.",
                "Konten auf diesem Server suchen, einladen und verwalten.",
                "查找、邀请和管理此服务器上的账户。"
            ),
            actions: [button(.inviteUser, isPrimary: true)]
        )
        return "\(heading)\(tabs([.users, .invitations, .roles], firstLabel: accountsLabel))"
    }

    func status(of user: UserSummary) -> HTML {
        if user.deactivated { return badge(t("Deactivated", "Deaktiviert", "已停用")) }
        if user.locked { return badge(t("Locked", "Gesperrt", "已锁定"), .bad) }
        if user.suspended { return badge(t("Suspended", "Nur Lesen", "已暂停"), .warning) }
        if user.note != nil { return badge(t("System account", "Systemkonto", "系统账户")) }
        return badge(t("Active", "Aktiv", "正常"), .good)
    }

    func mfaBadge(_ isEnabled: Bool) -> HTML {
        isEnabled ? badge(t("On", "An", "已启用"), .good) : badge(t("Off", "Aus", "未启用"))
    }

    var legendTitle: String { t("What each role can do", "Was die Rollen dürfen", "各角色的权限") }

    /// Returns a description of each role.
    func legend(of roles: [Role]) -> HTML {
        facts(roles.map { role -> (String, HTML) in (name(of: role), "\(purpose(of: role))") })
    }

    private func purpose(of role: Role) -> String {
        switch role {
        case .owner:
            t(
                "Can do everything, and can assign any role.",
                "Darf alles und kann jede Rolle zuweisen.",
                "拥有全部权限，可分配任何角色。"
            )
        case .administrator:
            t(
                "Manages users, rooms and the cluster, but cannot read the audit log.",
                "Verwaltet Benutzer, Räume und den Cluster, darf aber das Audit-Log nicht lesen.",
                "管理用户、房间和集群，但不能查看审计日志。"
            )
        case .operator:
            t(
                "Manages the cluster, but not users or rooms.",
                "Verwaltet den Cluster, aber keine Benutzer oder Räume.",
                "管理集群，但不能管理用户或房间。"
            )
        case .moderator:
            t(
                "Handles abuse reports and uploaded files, and can erase rooms.",
                "Bearbeitet Meldungen und hochgeladene Dateien und kann Räume löschen.",
                "处理举报和上传的文件，并可清除房间。"
            )
        case .auditor:
            t(
                "Reads the audit log, accounts and the cluster status.",
                "Liest das Audit-Log, Konten und den Clusterstatus.",
                "可查看审计日志、账户和集群状态。"
            )
        case .support:
            t(
                "Unlocks and resets the accounts of users and bots.",
                "Entsperrt Konten von Benutzern und Bots und setzt sie zurück.",
                "解锁和重置用户及机器人的账户。"
            )
        case .user:
            t("Uses chat only.", "Nutzt nur den Chat.", "仅可使用聊天功能。")
        case .bot:
            t(
                "Uses chat only, and can have separate IP rules.",
                "Nutzt nur den Chat und kann eigene IP-Regeln haben.",
                "仅可使用聊天功能，可设置单独的 IP 规则。"
            )
        }
    }
}
