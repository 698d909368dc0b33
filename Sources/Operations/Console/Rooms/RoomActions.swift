import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The actions that create and change rooms.
extension ConsoleAction {
    static let createRoom = ConsoleAction(
        "rooms/create",
        Text("Create room"),
        command: \.roomCreate
    ) { c in
        ActionForm(
            summary: c.t("The server creates the room. You do not become a member."),
            fields: [
                c.textField("name", c.t("Room name"), isRequired: true),
                c.textField("topic", c.t("Topic (optional)")),
                c.textField(
                    "alias",
                    c.t("Room address (optional)"),
                    placeholder: "#sales:\(c.serverName)"
                ),
                c.textField("parent", c.t("Address or ID of its space (optional)")),
                c.textField(
                    "administrator",
                    c.t("Username of its administrator (optional)"),
                    hint: c.t(
                        "Once a private room has a member, adding members or groups needs approval."
                    )
                ),
                c.checkbox("public", c.t("Every user can find and join the room")),
                c.checkbox("space", c.t("Create a space, which contains other rooms")),
            ]
        )
    } perform: { c in
        var request = RoomCreateRequest(name: try c.required("name"))
        (request.topic, request.alias, request.parent) = (c["topic"], c["alias"], c["parent"])
        (request.public, request.space) = (c.isChecked("public"), c.isChecked("space"))
        request.administrator = c["administrator"]
        let room = try c.run(\.roomCreate, request)
        return .done(
            c.t("The room has been created."),
            details: c.facts([(c.roomLabel, c.cell(of: room))])
        )
    }

    static let appointAdministrator = ConsoleAction(
        "rooms/appoint",
        Text("Appoint administrator"),
        command: \.roomAppoint,
        back: toRoom
    ) { c in
        try c.roomForm(
            c.t("The user will join the room and can then manage its members and settings."),
            c.textField("user", c.t("Username"), hint: c.accessNote, isRequired: true)
        )
    } perform: { c in
        let request = try RoomAppointRequest(roomID: c.required("room"), user: c.required("user"))
        return try c.run(\.roomAppoint, request).result { _ in
            .done(c.t("\(request.user) is now an administrator of the room."))
        }
    }

    static let addRoomMembers = ConsoleAction(
        "rooms/add-members",
        Text("Add to room"),
        command: \.roomAddMember,
        back: toRoom
    ) { c in
        try c.roomForm(
            c.t("The users will join the room. Its members will see that the server added them."),
            c.textField(
                "users",
                c.t("Usernames, separated by commas"),
                hint: c.accessNote,
                isRequired: true
            )
        )
    } perform: { c in
        let names = try c.required("users").split { $0 == "," || $0.isWhitespace }
        let request = RoomMembersRequest(
            roomID: try c.required("room"),
            users: names.map { String($0) }
        )
        return try c.run(\.roomAddMember, request).result { _ in
            .done(c.t("The users have joined the room."))
        }
    }

    static let removeRoomMember = ConsoleAction(
        "rooms/remove-member",
        Text("Remove from room"),
        command: \.roomRemoveMember,
        isDestructive: true,
        back: toRoom
    ) { c in
        let user = try c.required("user")
        return try c.roomForm(
            c.t(
                "\(user) will be removed from the room. The user can return if the room is public, or through a space."
            )
        )
    } perform: { c in
        let user = try c.required("user")
        try c.run(\.roomRemoveMember, RoomMembersRequest(roomID: c.required("room"), users: [user]))
        return .done(c.t("\(user) has been removed from the room."))
    }

    static let archiveRoom = ConsoleAction(
        "rooms/archive",
        Text("Archive room"),
        command: \.roomArchive,
        back: toRoom
    ) { c in
        try c.roomForm(
            c.t(
                "The room will be read-only until you unarchive it. Its members and messages remain."
            )
        )
    } perform: { c in
        try c.run(\.roomArchive, RoomRequest(roomID: c.required("room")))
        return .done(c.t("The room has been archived."))
    }

    static let unarchiveRoom = ConsoleAction(
        "rooms/unarchive",
        Text("Unarchive room"),
        command: \.roomUnarchive,
        back: toRoom
    ) { c in
        try c.roomForm(c.t("The members will be able to write in the room again."))
    } perform: { c in
        try c.run(\.roomUnarchive, RoomRequest(roomID: c.required("room")))
        return .done(c.t("The room is no longer archived."))
    }

    static let releaseAlias = ConsoleAction(
        "rooms/release-alias",
        Text("Release address"),
        command: \.roomReleaseAlias,
        isDestructive: true,
        back: toRoom
    ) { c in
        let alias = try c.required("alias")
        let room = try c.run(\.roomShow, RoomShowRequest(roomID: alias, limit: 1)).summary
        return ActionForm(
            summary: c.t(
                "\(alias) will no longer lead to this room. Any user can then give the address to another room."
            ),
            details: c.identity(of: room)
        )
    } perform: { c in
        try c.run(\.roomReleaseAlias, RoomAliasRequest(alias: c.required("alias")))
        return .done(c.t("The address has been released."))
    }
}

extension ConsoleContext {
    /// Returns the buttons for the page of a room that administrators can manage.
    func roomButtons(id: String, isArchived: Bool) -> [HTML] {
        let actions: [ConsoleAction] = [
            .addRoomMembers, .appointAdministrator, isArchived ? .unarchiveRoom : .archiveRoom,
        ]
        return actions.map { button($0, ["room": id]) }
    }

    /// Returns a warning that lists rooms without another administrator, or nothing if there are none.
    func successorWarning(_ rooms: [NamedRoom]) -> HTML {
        guard !rooms.isEmpty else { return "" }
        let entries = rooms.map { room -> HTML in
            "<li>\(cell(of: room))\(button(.appointAdministrator, ["room": room.roomID.raw]))</li>"
        }
        let advice = t("They have no other administrator. You can appoint one now or later.")
        let warning = notice(.warning, t("These rooms need a successor"), "<p>\(advice)</p>")
        return "\(warning)\(items(entries))"
    }

    fileprivate var accessNote: String {
        t(
            "A second administrator must approve this, except in an unused room or for ordinary members of a public room."
        )
    }

    fileprivate func cell(of room: NamedRoom) -> HTML {
        let id = room.roomID.raw
        return titled(roomLink(id, name: room.name ?? t("Unnamed room")), room.alias ?? id)
    }

    fileprivate func roomForm(_ summary: String, _ fields: HTML...) throws -> ActionForm {
        ActionForm(
            summary: summary,
            details: identity(of: try requestedRoom().summary),
            fields: fields
        )
    }
}
