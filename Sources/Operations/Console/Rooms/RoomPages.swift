import Homeserver
import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The list of rooms and the page of one room. Neither shows message content.
extension ConsolePage {
    static let rooms = ConsolePage(
        "rooms",
        Text("Rooms"),
        guide: "Groups#manage-rooms",
        icon: .rooms,
        isAllowed: { $0.can(\.roomList) }
    ) { c in
        let page = try c.run(\.roomList, c.roomListRequest)
        let hasRegions = page.rooms.contains { $0.region != nil }
        let hasRetention = page.rooms.contains { $0.retention != "forever" }
        let rows = page.rooms.map { room -> [HTML] in
            let (id, title) = (room.roomID.raw, c.title(of: room))
            let region: [HTML] = hasRegions ? ["\(room.region ?? "–")"] : []
            let name = c.titled(c.roomLink(id, name: title), room.alias ?? id)
            let cells: [HTML] = [
                BulkActions.rooms.cell(name, id: id, label: title, c),
                "\(c.label(ofKind: room.kind))", "\(c.number(room.joinedMembers))",
                "\(c.number(room.events))", c.lastActivity(room.lastActiveAt),
            ]
            let retention: [HTML] = hasRetention ? [c.lifetime(room.retention)] : []
            return cells + region + retention + [c.badges(of: room)]
        }
        var headings = [c.roomLabel, c.t("Kind"), c.membersLabel, c.sizeLabel, c.lastActivityLabel]
        if hasRegions { headings.append(c.regionLabel) }
        if hasRetention { headings.append(c.retentionLabel) }
        headings.append(c.statusLabel)
        let empty =
            c.query.isEmpty
            ? c.empty(c.t("No rooms yet"), icon: .rooms) : c.noMatches(hasMore: false)
        let table = rows.isEmpty ? empty : BulkActions.rooms.enclosing(c.table(headings, rows), c)
        let note = c.hint(
            c.t("The size counts events: messages, reactions and changes of members or settings.")
        )
        let list = c.listCard(
            c.allRoomsLabel,
            total: page.total,
            next: page.next,
            "\(c.roomFilters)\(table)\(note)"
        )
        return "\(c.roomsHeader)\(list)"
    }.exporting { c in
        CSVWriter.text(of: try c.roomListRequest.all { try c.run(\.roomList, $0) })
    }

    static let room = ConsolePage(
        "rooms/show",
        Text("Room"),
        guide: "Groups#manage-rooms",
        isAllowed: { $0.can(\.roomShow) }
    ) { c in
        let room = try c.requestedRoom()
        let summary = room.summary
        let (id, isManageable) = (summary.roomID.raw, summary.kind != .direct && !summary.erased)
        let header = c.header(
            c.title(of: summary),
            summary.roomID.raw,
            parent: (c.t("Rooms"), c.url("rooms")),
            actions: (isManageable ? c.roomButtons(id: id, isArchived: summary.archived) : [])
                + [c.button(summary.held ? .liftHold : .placeHold, ["room": id])]
        )
        let groups = room.groups.map { group -> HTML in
            c.titled(c.groupLink(group.name), c.t("Power level \(group.powerLevel)"))
        }
        let aliases = room.aliases.map { alias -> HTML in
            c.titled("\(alias) \(c.button(.releaseAlias, ["room": id, "alias": alias]))")
        }
        let about = c.card(
            c.t("About this room"),
            actions: [isManageable ? c.button(.linkGroup, ["room": id]) : ""],
            c.facts([
                (c.t("Kind"), "\(c.label(ofKind: summary.kind))"),
                (c.t("Who can join"), "\(c.label(ofJoinRule: room.joinRule))"),
                (c.t("Administrators"), c.list(of: room.administrators.map(c.userLink))),
                (c.t("Groups"), groups.isEmpty ? c.list([]) : HTML(joining: groups)),
                (c.t("Addresses"), aliases.isEmpty ? c.list([]) : HTML(joining: aliases)),
                (c.t("Created by"), c.userLink(room.creator)),
                (
                    c.t("In room directory"),
                    c.yesOrNo(room.published)
                ),
                (c.t("Room version"), "\(room.version)"),
            ])
        )
        let anyRegion = c.t("Not tied to a region")
        let advice = c.t(
            "An administrator can erase this room permanently on the command line. For details, run:"
        )
        let help = c.command("warbler keys shred-room --help")
        let erasure: HTML = summary.erased ? "" : "\(c.hint(advice))\(help)"
        let storageFacts = c.facts([
            (c.statusLabel, c.badges(of: summary)),
            (c.sizeLabel, "\(c.number(summary.events))"),
            (c.lastActivityLabel, c.lastActivity(summary.lastActiveAt)),
            (c.regionLabel, "\(summary.region ?? anyRegion)"),
            (c.retentionLabel, c.lifetime(summary.retention)),
        ])
        let storage = c.card(c.t("Storage"), "\(storageFacts)\(erasure)")
        let rows = room.members.map { member -> [HTML] in
            let remove =
                member.group.map { c.hint(c.t("In the group \($0)")) }
                ?? c.button(.removeRoomMember, ["room": id, "user": member.userID.raw])
            return [
                c.titled(c.userLink(member.userID.raw), member.displayName ?? ""),
                c.badge(ofMembership: member.membership),
                isManageable && member.membership != "ban" ? remove : "",
            ]
        }
        let table = c.table(
            [c.userLabel, c.statusLabel, ""],
            rows,
            empty: c.empty(c.t("No members"), icon: .users)
        )
        let count = c.number(summary.joinedMembers)
        let members = c.card(
            c.membersLabel,
            c.t("\(count) joined"),
            "\(table)\(c.cursorPager(next: room.next))"
        )
        return "\(header)\(c.columns([about, storage]))\(members)"
    }
}

extension ConsoleContext {
    fileprivate var allRoomsLabel: String { t("All rooms") }
    fileprivate var membersLabel: String { t("Members") }
    fileprivate var sizeLabel: String { t("Size (events)") }
    fileprivate var regionLabel: String { t("Region") }
    fileprivate var retentionLabel: String { t("Messages kept") }

    var roomsHeader: HTML {
        let heading = header(
            ConsolePage.rooms.title[language],
            t("Inspect and moderate rooms. The console never shows the content of messages."),
            actions: [button(.createRoom, isPrimary: true)]
        )
        let pages: [ConsolePage] = [.rooms, .abuseReports, .media, .legalHolds, .retention]
        return "\(heading)\(tabs(pages, firstLabel: t("All")))"
    }

    /// Returns the room that the parameter `room` identifies, with one page of its members.
    func requestedRoom() throws -> RoomDetailsResponse {
        let id = try required("room")
        return try run(
            \.roomShow,
            RoomShowRequest(roomID: id, after: self["after"], limit: Self.rowsPerPage)
        )
    }

    func title(of room: RoomSummary) -> String {
        [room.name, room.alias].compactMap { $0 }.first { !$0.allSatisfy(\.isWhitespace) }
            ?? (room.kind == .direct ? t("Direct chat") : t("Unnamed room"))
    }

    fileprivate var roomListRequest: RoomListRequest {
        var request = RoomListRequest(
            search: self["q"],
            after: self["after"],
            limit: Self.rowsPerPage
        )
        request.kind = self["kind"].flatMap { RoomKind(rawValue: $0) }
        request.inactiveDays = self["inactive"].flatMap { Int64($0) }
        request.withoutAdministrator = self["administrators"] == "none"
        (request.sort, request.descending) = order(default: "name")
        return request
    }

    fileprivate var roomFilters: HTML {
        let all = [("", t("All"))]
        let kinds = RoomKind.allCases.map { ($0.rawValue, label(ofKind: $0)) }
        let orders = [
            ("name", t("Name")), ("-members", membersLabel), ("-events", sizeLabel),
            ("-activity", t("Recently active")), ("activity", t("Longest inactive")),
        ]
        return filterForm([
            textField("q", t("Name, address or room ID"), type: "search"),
            selectField("kind", t("Kind"), all + kinds),
            selectField("administrators", t("Administrators"), all + [("none", t("None"))]),
            inactivityField, selectField("sort", t("Sort by"), orders),
        ])
    }

    func label(ofKind kind: RoomKind?) -> String {
        switch kind {
        case .space: t("Space")
        case .public: t("Public room")
        case .private: t("Private room")
        case .direct: t("Direct chat")
        case nil: t("Unknown")
        }
    }

    fileprivate func label(ofJoinRule rule: String?) -> String {
        switch rule {
        case "public": t("All users")
        case "knock": t("Invited users. Other users can ask to join.")
        case "restricted", "knock_restricted": t("Invited users and members of selected spaces")
        default: t("Invited users")
        }
    }

    /// Formats a lifetime of the retention commands, such as `90d` or `forever`.
    func lifetime(_ text: String) -> HTML {
        if text == "forever" { return "\(t("Forever"))" }
        guard text.hasSuffix("d"), let days = Int(text.dropLast()), days > 1 else {
            return "\(text)"
        }
        return "\(t("\(days) days"))"
    }

    fileprivate func badges(of room: RoomSummary) -> HTML {
        let encryption =
            room.encrypted
            ? badge(t("End-to-end encrypted"), .good)
            : badge(t("Not end-to-end encrypted"))
        return HTML(joining: [
            room.erased ? badge(t("Erased"), .bad) : encryption,
            room.archived ? badge(t("Archived")) : "",
            room.held ? badge(t("Legal hold"), .warning) : "",
        ])
    }

    fileprivate func badge(ofMembership membership: String) -> HTML {
        switch membership {
        case "join": badge(t("Joined"), .good)
        case "invite": badge(t("Invited"), .information)
        case "knock": badge(t("Asked to join"), .information)
        case "ban": badge(t("Banned"), .bad)
        default: badge(membership)
        }
    }
}
