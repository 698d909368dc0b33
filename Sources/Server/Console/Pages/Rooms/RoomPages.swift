import AdminDefinitions
import WebUI

/// The list of rooms and the page of one room. Neither shows message content.
extension ConsolePage {
    static let rooms = ConsolePage(
        "rooms",
        Text("Rooms", "Räume", "房间"),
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
                c.roomLink(room.roomID, name: c.title(of: room)),
                room.alias ?? room.roomID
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
                c.t("No rooms yet", "Noch keine Räume", "暂无房间"),
                c.t(
                    "Users create rooms in their Matrix app.",
                    "Benutzer erstellen Räume in ihrer Matrix-App.",
                    "用户可在 Matrix 应用中创建房间。"
                ),
                icon: .rooms
            )
        let search = c.searchForm(
            c.t("Name, address or room ID", "Name, Adresse oder Raum-ID", "名称、地址或房间 ID")
        )
        let list = c.card(
            c.allRoomsLabel,
            c.t(
                "The size counts events: messages, reactions and changes of members or settings.",
                "Die Größe zählt Ereignisse: Nachrichten, Reaktionen und Änderungen von Mitgliedern oder Einstellungen.",
                "大小按事件计数，包括消息、回应以及成员或设置的变更。"
            ),
            "\(search)\(c.table(headings, rows, empty: empty))\(c.cursorPager(next: page.next))"
        )
        return "\(c.roomsHeader)\(list)"
    }

    static let room = ConsolePage(
        "rooms/show",
        Text("Room", "Raum", "房间"),
        isAllowed: { $0.can(\.roomShow) }
    ) { c in
        let room = try c.requestedRoom()
        let summary = room.summary
        let header = c.header(
            c.title(of: summary),
            summary.roomID,
            parent: (c.t("Rooms", "Räume", "房间"), c.url("rooms")),
            actions: [c.button(summary.held ? .liftHold : .placeHold, ["room": summary.roomID])]
        )
        let about = c.card(
            c.t("About this room", "Über diesen Raum", "房间信息"),
            c.facts([
                (c.t("Addresses", "Adressen", "地址"), c.list(room.aliases)),
                (c.t("Created by", "Erstellt von", "创建者"), c.userLink(room.creator)),
                (
                    c.t("In room directory", "Im Raumverzeichnis", "列入房间目录"),
                    c.yesOrNo(room.published)
                ),
                (c.t("Room version", "Raumversion", "房间版本"), "\(room.version)"),
            ])
        )
        let anyRegion = c.t("Not tied to a region", "An keine Region gebunden", "未绑定区域")
        let advice = c.t(
            "An administrator can erase this room permanently on the command line. For details, run:",
            "Ein Administrator kann diesen Raum auf der Befehlszeile endgültig löschen. Einzelheiten zeigt:",
            "管理员可在命令行中永久清除此房间。运行以下命令可查看详情："
        )
        let help = c.command("warbler keys shred-room --help")
        let erasure: HTML = summary.erased ? "" : "\(c.hint(advice))\(help)"
        let storageFacts = c.facts([
            (c.statusLabel, c.badges(of: summary)),
            (c.sizeLabel, "\(c.number(summary.events))"),
            (c.regionLabel, "\(summary.region ?? anyRegion)"),
            (c.retentionLabel, c.lifetime(summary.retention)),
        ])
        let storage = c.card(c.t("Storage", "Speicherung", "存储"), "\(storageFacts)\(erasure)")
        let rows = room.members.map { member -> [HTML] in
            [c.userLink(member.userID), c.badge(ofMembership: member.membership)]
        }
        let table = c.table(
            [c.userLabel, c.statusLabel],
            rows,
            empty: c.empty(c.t("No members", "Keine Mitglieder", "没有成员"), icon: .users)
        )
        let count = c.number(summary.joinedMembers)
        let members = c.card(
            c.membersLabel,
            c.t("\(count) joined", "\(count) beigetreten", "\(count) 人已加入"),
            "\(table)\(c.cursorPager(next: room.next))"
        )
        return "\(header)\(c.columns([about, storage]))\(members)"
    }
}

extension ConsoleContext {
    fileprivate var allRoomsLabel: String { t("All rooms", "Alle Räume", "所有房间") }
    fileprivate var membersLabel: String { t("Members", "Mitglieder", "成员") }
    fileprivate var sizeLabel: String { t("Size (events)", "Größe (Ereignisse)", "大小（事件数）") }
    fileprivate var regionLabel: String { t("Region", "Region", "区域") }
    fileprivate var retentionLabel: String { t("Messages kept", "Aufbewahrung", "消息保留") }

    var roomsHeader: HTML {
        let heading = header(
            ConsolePage.rooms.title[language],
            t(
                "Inspect and moderate rooms. The console never shows the content of messages.",
                "Räume prüfen und moderieren. Die Konsole zeigt nie den Inhalt von Nachrichten.",
                "查看和管理房间。控制台从不显示消息内容。"
            )
        )
        let pages: [ConsolePage] = [.rooms, .abuseReports, .media, .legalHolds, .retention]
        return "\(heading)\(tabs(pages, firstLabel: t("All", "Alle", "全部")))"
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
            ?? t("Unnamed room", "Unbenannter Raum", "未命名房间")
    }

    /// Formats a lifetime of the retention commands, such as `90d` or `forever`.
    func lifetime(_ text: String) -> HTML {
        if text == "forever" { return "\(t("Forever", "Unbegrenzt", "永久"))" }
        guard text.hasSuffix("d"), let days = Int(text.dropLast()), days > 1 else {
            return "\(text)"
        }
        return "\(t("\(days) days", "\(days) Tage", "\(days) 天"))"
    }

    fileprivate func badges(of room: RoomSummary) -> HTML {
        let encryption =
            room.encrypted
            ? badge(t("End-to-end encrypted", "Ende-zu-Ende-verschlüsselt", "端到端加密"), .good)
            : badge(t("Not end-to-end encrypted", "Nicht Ende-zu-Ende-verschlüsselt", "未端到端加密"))
        return HTML(joining: [
            room.erased ? badge(t("Erased", "Gelöscht", "已清除"), .bad) : encryption,
            room.held ? badge(t("Legal hold", "Löschsperre", "法律保留"), .warning) : "",
        ])
    }

    fileprivate func badge(ofMembership membership: String) -> HTML {
        switch membership {
        case "join": badge(t("Joined", "Beigetreten", "已加入"), .good)
        case "invite": badge(t("Invited", "Eingeladen", "已邀请"), .information)
        case "knock": badge(t("Asked to join", "Beitritt angefragt", "已申请加入"), .information)
        case "ban": badge(t("Banned", "Gebannt", "已封禁"), .bad)
        default: badge(membership)
        }
    }
}
