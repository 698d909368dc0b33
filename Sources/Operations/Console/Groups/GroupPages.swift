import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The list of groups and the page of one group.
extension ConsolePage {
    static let groups = ConsolePage(
        "users/groups",
        Text("Groups"),
        guide: "Groups",
        isAllowed: { $0.can(\.groupList) }
    ) { c in
        let list = try c.run(\.groupList)
        let page = c.page(of: list.groups)
        let rows = page.items.map { group -> [HTML] in
            [
                c.titled(c.groupLink(group.name), c.note(about: group)),
                "\(c.number(group.members))", "\(c.number(group.rooms))",
            ]
        }
        let table = c.table([c.t("Group"), c.t("Members"), c.t("Rooms")], rows)
        let card = c.card(
            c.t("Groups"),
            c.t("The members of a group join and leave its rooms automatically."),
            actions: [c.button(.createGroup)],
            "\(table)\(page.pager)"
        )
        return "\(c.usersHeader)\(c.heldRemovalsNotice(list.heldRemovals))\(card)"
    }

    static let group = ConsolePage(
        "users/group",
        Text("Group"),
        guide: "Groups",
        isAllowed: { $0.can(\.groupShow) }
    ) { c in
        let request = GroupShowRequest(
            group: try c.required("group"),
            after: c["after"],
            limit: ConsoleContext.rowsPerPage
        )
        let group = try c.run(\.groupShow, request)
        let (name, isLocal) = (group.summary.name, group.summary.source == "local")
        var edits = [c.button(.deleteGroup, ["group": name])]
        if isLocal || group.summary.source == "oidc" {
            edits.insert(c.button(.renameGroup, ["group": name]), at: 0)
        }
        let header = c.header(
            name,
            c.note(about: group.summary),
            parent: (c.t("Groups"), c.url("users/groups")),
            actions: group.summary.source == "built-in" ? [] : edits
        )
        let links = group.links.map { link -> [HTML] in
            let room = link.roomID.raw
            return [
                c.titled(c.roomLink(room, name: link.name)), "\(c.number(link.powerLevel))",
                c.yesOrNo(link.adopt), c.badge(ofLinkState: link.state),
                c.button(.unlinkGroup, ["group": name, "room": room]),
            ]
        }
        let rooms = c.card(
            c.t("Rooms"),
            actions: [c.button(.linkGroup, ["group": name])],
            c.table(
                [
                    c.roomLabel, c.t("Power level"), c.t("Adopt existing members"), c.statusLabel,
                    "",
                ],
                links,
                empty: c.empty(c.t("No linked rooms"), icon: .rooms)
            )
        )
        let rows = group.users.map { user -> [HTML] in
            [c.userLink(user), c.button(.removeGroupMember, ["group": name, "user": user])]
        }
        let table = c.table(
            isLocal ? [c.userLabel, ""] : [c.userLabel],
            rows,
            empty: c.empty(c.t("No members"), icon: .users)
        )
        let count = c.number(group.summary.members)
        let members = c.card(
            c.t("Members"),
            c.t("\(count) in this group"),
            actions: isLocal ? [c.button(.addGroupMembers, ["group": name])] : [],
            "\(table)\(c.cursorPager(next: group.next))"
        )
        return "\(header)\(rooms)\(members)"
    }
}

extension ConsoleContext {
    /// Returns the name of a group, as a link if the role may see the group.
    func groupLink(_ name: String) -> HTML {
        can(\.groupShow) ? link(name, url("users/group", ["group": name])) : breakable(name)
    }

    /// Returns a warning about the removals that wait for a confirmation, if there are any.
    func heldRemovalsNotice(_ count: Int64) -> HTML {
        guard count > 0 else { return "" }
        let users = number(count)
        return notice(
            .warning,
            t("Users whose removal or lock needs confirmation: \(users)"),
            buttons([button(.confirmRemovals)])
        )
    }

    fileprivate func note(about group: GroupSummary) -> String {
        let source = group.source.uppercased()
        guard group.source == "built-in" else {
            return group.source == "local" ? "" : t("The members come from \(source)")
        }
        return t("All staff accounts")
    }

    fileprivate func badge(ofLinkState state: String) -> HTML {
        switch state {
        case "active": badge(t("Adds members"), .good)
        case "archived": badge(t("Room is archived"))
        case "paused": badge(t("Paused until linked again"), .warning)

        default: badge(t("Room is unavailable"), .bad)
        }
    }
}
