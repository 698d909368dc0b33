import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The list of rooms and the page of one room. Neither shows message content.
extension ConsolePage {
    static let rooms = ConsolePage(
        "rooms",
        Text("Rooms"),
        icon: .rooms,
        isAllowed: { $0.can(\.roomList) }
    ) { c in
        let request = RoomListRequest(
            search: c["q"],
            after: c["after"],
            limit: ConsoleContext.rowsPerPage
        )
        let page = try c.run(\.roomList, request)
        let hasRegions = page.rooms.contains { $0.region != nil }
        let rows = page.rooms.map { room -> [HTML] in
            let region: [HTML] = hasRegions ? ["\(room.region ?? "–")"] : []
            let name = c.titled(
                c.roomLink(room.roomID.raw, name: c.title(of: room)),
                room.alias ?? room.roomID.raw
            )
            let counts: [HTML] = ["\(c.number(room.joinedMembers))", "\(c.number(room.events))"]
            return [name] + counts + region + [c.lifetime(room.retention), c.badges(of: room)]
        }
        let headings =
            [c.roomLabel, c.membersLabel, c.sizeLabel] + (hasRegions ? [c.regionLabel] : [])
            + [c.retentionLabel, c.statusLabel]
        let empty =
            c["q"] != nil || page.next != nil
            ? c.noMatches(hasMore: page.next != nil)
            : c.empty(
                c.t("No rooms yet"),
                c.t("Users create rooms in their Matrix app."),
                icon: .rooms
            )
        let search = c.searchForm(
            c.t("Name, address or room ID")
        )
        let list = c.card(
            c.allRoomsLabel,
            c.t("The size counts events: messages, reactions and changes of members or settings."),
            "\(search)\(c.table(headings, rows, empty: empty))\(c.cursorPager(next: page.next))"
        )
        return "\(c.roomsHeader)\(list)"
    }

    static let room = ConsolePage(
        "rooms/show",
        Text("Room"),
        isAllowed: { $0.can(\.roomShow) }
    ) { c in
        let room = try c.requestedRoom()
        let summary = room.summary
        let header = c.header(
            c.title(of: summary),
            summary.roomID.raw,
            parent: (c.t("Rooms"), c.url("rooms")),
            actions: [c.button(summary.held ? .liftHold : .placeHold, ["room": summary.roomID.raw])]
        )
        let about = c.card(
            c.t("About this room"),
            c.facts([
                (c.t("Addresses"), c.list(room.aliases)),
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
            (c.regionLabel, "\(summary.region ?? anyRegion)"),
            (c.retentionLabel, c.lifetime(summary.retention)),
        ])
        let storage = c.card(c.t("Storage"), "\(storageFacts)\(erasure)")
        let rows = room.members.map { member -> [HTML] in
            [c.userLink(member.userID.raw), c.badge(ofMembership: member.membership)]
        }
        let table = c.table(
            [c.userLabel, c.statusLabel],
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
            t("Inspect and moderate rooms. The console never shows the content of messages.")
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
            ?? t("Unnamed room")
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
