import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The actions that change groups, their members and their links.
extension ConsoleAction {
    static let createGroup = ConsoleAction(
        "users/create-group",
        Text("Create group"),
        command: \.groupCreate,
        back: toGroups
    ) { c in
        ActionForm(
            summary: c.t("The members of a group join and leave its rooms automatically."),
            fields: [c.textField("group", c.t("Group name"), isRequired: true)]
        )
    } perform: { c in
        let name = try c.run(\.groupCreate, GroupRequest(group: c.required("group"))).group
        return .done(
            c.t("The group has been created."),
            details: c.facts([(c.t("Group"), c.groupLink(name))])
        )
    }

    static let renameGroup = ConsoleAction(
        "users/rename-group",
        Text("Rename group"),
        command: \.groupRename,
        back: toGroups
    ) { c in
        let name = try c.required("group")
        return ActionForm(
            summary: c.t("“\(name)” keeps its members and rooms. Use the new name in CSV files."),
            fields: [c.textField("to", c.t("Group name"), value: name, isRequired: true)]
        )
    } perform: { c in
        let request = try GroupRenameRequest(group: c.required("group"), to: c.required("to"))
        try c.run(\.groupRename, request)
        return .done(c.t("The group has been renamed."))
    }

    static let deleteGroup = ConsoleAction(
        "users/delete-group",
        Text("Delete group"),
        command: \.groupDelete,
        isDestructive: true,
        back: toGroups
    ) { c in
        let name = try c.required("group")
        return ActionForm(
            summary: c.t("“\(name)” will be deleted, and its members will leave its rooms."),
            typedConfirmation: name
        )
    } perform: { c in
        c.groupResult(try c.run(\.groupDelete, GroupRequest(group: c.required("group"))))
    }

    static let addGroupMembers = ConsoleAction(
        "users/add-to-group",
        Text("Add to group"),
        command: \.groupAdd,
        back: toGroup
    ) { c in
        let hint = c.t("Separate the usernames with spaces or commas.")
        return ActionForm(
            summary: c.t("The users will join all rooms of the group."),
            fields: [
                try c.groupField(onlyLocal: true),
                c["bulk"] != nil
                    ? "" : c.textField("users", c.t("Users"), hint: hint, isRequired: true),
            ]
        )
    } perform: { c in
        let users = try c.required("users").split { $0.isWhitespace || $0 == "," }
        let request = GroupMembersRequest(
            group: try c.required("group"),
            users: users.map { String($0) }
        )
        return c.groupResult(try c.run(\.groupAdd, request))
    }

    static let removeGroupMember = ConsoleAction(
        "users/remove-from-group",
        Text("Remove from group"),
        command: \.groupRemove,
        back: toGroup
    ) { c in
        let (user, name) = try (c.required("user"), c.required("group"))
        return ActionForm(summary: c.t("\(user) will leave “\(name)” and its rooms."))
    } perform: { c in
        let request = try GroupMembersRequest(
            group: c.required("group"),
            users: [c.required("user")]
        )
        return c.groupResult(try c.run(\.groupRemove, request))
    }

    /// The first step of a link, whose result is the preview.
    static let linkGroup = ConsoleAction(
        "users/link-group",
        Text("Link group to room"),
        command: \.groupPreview,
        back: toGroup
    ) { c in
        ActionForm(
            summary: c.t("The members of a group join and leave its rooms automatically."),
            fields: [
                try c.groupField(onlyLocal: false),
                c.textField(
                    "room",
                    c.t("Address or ID of the room or space"),
                    placeholder: "#sales:\(c.serverName)",
                    isRequired: true
                ),
                c.textField(
                    "level",
                    c.t("Power level"),
                    hint: c.t("0 for members, 50 for moderators, 100 for administrators"),
                    value: "0",
                    type: "number"
                ),
                c.checkbox(
                    "adopt",
                    c.t("Adopt existing members"),
                    hint: c.t(
                        "Group members who are already in the room will also leave it when they leave the group."
                    )
                ),
            ],
            buttonLabel: "\(c.t("Preview link"))"
        )
    } perform: { c in
        let request = try c.linkRequest(adopts: c.isChecked("adopt"))
        let preview = try c.run(\.groupPreview, request)
        let users = c.facts([
            (c.t("Will join"), c.userCount(preview.added)),
            (c.t("Will be adopted"), c.userCount(preview.adopted)),
            (c.t("Stay without being adopted"), c.userCount(preview.unchanged)),
            (c.t("Banned"), c.userCount(preview.banned)),
            (c.t("Other rooms that members can join"), c.userCount(preview.alsoOpens)),
        ])
        let adopt: String? = request.adopt == true ? "yes" : nil
        let next = c.button(
            .saveGroupLink,
            [
                "group": request.group, "room": preview.roomID.raw, "level": c["level"],
                "adopt": adopt,
            ],
            isPrimary: true
        )
        return .done(
            c.t("This is a preview. The link has not been saved."),
            details: "\(users)\(c.buttons([next]))"
        )
    }

    static let saveGroupLink = ConsoleAction(
        "users/save-group-link",
        Text("Save link"),
        command: \.groupLink,
        back: toGroup
    ) { c in
        let request = try c.linkRequest(adopts: c["adopt"] != nil)
        return ActionForm(
            summary: c.t(
                "Everyone who manages the group will control access to the room. For an existing private room, a second administrator must approve this."
            ),
            details: c.facts([
                (c.t("Group"), c.groupLink(request.group)),
                (c.roomLabel, c.roomNames([request.roomID])(request.roomID)),
                (c.t("Power level"), "\(c.number(request.powerLevel ?? 0))"),
                (c.t("Adopt existing members"), c.yesOrNo(request.adopt == true)),
            ])
        )
    } perform: { c in
        try c.run(\.groupLink, c.linkRequest(adopts: c["adopt"] != nil)).result(c.groupResult)
    }

    static let unlinkGroup = ConsoleAction(
        "users/unlink-group",
        Text("Unlink room"),
        command: \.groupUnlink,
        isDestructive: true,
        back: toGroup
    ) { c in
        let (name, room) = try (c.required("group"), c.required("room"))
        return ActionForm(
            summary: c.t(
                "The members whom “\(name)” added or adopted will leave the room, unless they are in another linked group."
            ),
            details: c.facts([(c.roomLabel, c.roomNames([room])(room))])
        )
    } perform: { c in
        let request = try GroupUnlinkRequest(group: c.required("group"), roomID: c.required("room"))
        return c.groupResult(try c.run(\.groupUnlink, request))
    }

    static let confirmRemovals = ConsoleAction(
        "users/confirm-removals",
        Text("Confirm removals"),
        command: \.groupConfirm,
        isDestructive: true,
        back: toGroups
    ) { c in
        let status = try c.run(\.groupStatus)
        let users = c.facts([
            (c.t("Will leave rooms"), c.userCount(status.heldUsers)),
            (c.t("Will be locked"), c.userCount(status.heldLocks)),
        ])
        let discard: HTML = status.heldLocks.isEmpty ? "" : c.buttons([c.button(.discardLocks)])
        return ActionForm(
            summary: c.t(
                "These users will lose access. If this is a mistake, undo the change at its source instead."
            ),
            details: "\(users)\(discard)",
            fields: ["<input type=\"hidden\" name=\"count\" value=\"\(String(status.heldCount))\">"]
        )
    } perform: { c in
        try c.run(\.groupConfirm, GroupConfirmRequest(count: Int64(c["count"] ?? "") ?? 0))
        return .done(c.t("The change has been saved. The server now updates the rooms."))
    }

    static let discardLocks = ConsoleAction(
        "users/discard-locks",
        Text("Discard SCIM locks"),
        command: \.groupDiscard,
        back: toGroups
    ) { c in
        ActionForm(
            summary: c.t("The accounts whose lock by SCIM needs confirmation will stay active.")
        )
    } perform: { c in
        try c.run(\.groupDiscard)
        return .done(c.t("The locks have been discarded."))
    }

    private static func toGroups(_ c: ConsoleContext) -> String { c.url("users/groups") }

    private static func toGroup(_ c: ConsoleContext) -> String {
        c["group"].map { c.url("users/group", ["group": $0]) } ?? toGroups(c)
    }
}

extension ConsoleContext {
    fileprivate func groupField(onlyLocal: Bool) throws -> HTML {
        let groups = try run(\.groupList).groups.filter { !onlyLocal || $0.source == "local" }
        return selectField("group", t("Group"), groups.map { (value: $0.name, label: $0.name) })
    }

    fileprivate func linkRequest(adopts: Bool) throws -> GroupLinkRequest {
        guard let level = Int64(self["level"] ?? "0") else {
            throw AdminFailure.badArgument("The power level must be from 0 to 100.")
        }
        return try GroupLinkRequest(
            group: required("group"),
            roomID: required("room"),
            powerLevel: level,
            adopt: adopts
        )
    }

    /// Returns a number of users, which opens to show their IDs.
    fileprivate func userCount(_ users: [String]) -> HTML {
        users.isEmpty ? list([]) : disclosure(number(users.count), list(users))
    }

    fileprivate func groupResult(_ response: GroupChangeResponse) -> ActionResult {
        .done(
            t("The change has been saved. The server now updates the rooms."),
            details: heldRemovalsNotice(response.heldRemovals ?? 0)
        )
    }
}
