import Accounts
import AdminDefinitions
import WebUI

/// The pages that show which messages the server keeps: legal holds and the retention policy.
extension ConsolePage {
    static let legalHolds = ConsolePage(
        "rooms/holds",
        Text("Legal holds", "Löschsperren", "法律保留"),
        isAllowed: { $0.can(\.holdList) }
    ) { c in
        let page = c.page(of: try c.run(\.holdList).holds)
        let rooms = c.roomNames(page.items.map(\.roomID))
        let rows = page.items.map { hold -> [HTML] in
            [
                rooms(hold.roomID), "\(hold.placedAt.map { c.time($0) } ?? "")",
                c.button(.liftHold, ["room": hold.roomID]),
            ]
        }
        let table = c.table(
            [c.roomLabel, c.t("Held since", "Gesperrt seit", "保留开始时间"), ""],
            rows,
            empty: c.empty(
                c.t("No legal holds", "Keine Löschsperren", "没有法律保留"),
                c.t(
                    "An administrator can place a hold on the page of a room.",
                    "Ein Administrator kann auf der Seite eines Raums eine Löschsperre setzen.",
                    "管理员可在房间页面上设置法律保留。"
                )
            )
        )
        let list = c.card(
            c.t("Legal holds", "Löschsperren", "法律保留"),
            c.t(
                "A legal hold preserves the messages and files of a room, for example during a lawsuit.",
                "Eine Löschsperre (Legal Hold) bewahrt Nachrichten und Dateien eines Raums auf, etwa während eines Rechtsstreits.",
                "法律保留会保存房间的消息和文件，例如在诉讼期间。"
            ),
            "\(table)\(page.pager)"
        )
        return "\(c.roomsHeader)\(list)"
    }

    static let retention = ConsolePage(
        "rooms/retention",
        Text("Retention", "Aufbewahrung", "消息保留"),
        isAllowed: { $0.can(\.retentionStatus) }
    ) { c in
        let policy = try c.run(\.retentionStatus)
        var facts: [(String, HTML)] = [
            (c.t("Messages kept", "Aufbewahrung", "消息保留"), c.lifetime(policy.defaultLifetime)),
            (
                c.t(
                    "Rooms can set their own limit",
                    "Räume dürfen eine eigene Frist setzen",
                    "房间可自行设置期限"
                ),
                policy.roomMin == nil && policy.roomMax == nil
                    ? c.yesOrNo(false)
                    : "\(c.lifetime(policy.roomMin ?? "0")) – \(c.lifetime(policy.roomMax ?? "forever"))"
            ),
        ]
        if policy.paused {
            let paused = c.t("Paused by a restore", "Durch Wiederherstellung pausiert", "已因恢复而暂停")
            facts.append((c.statusLabel, c.badge(paused, .warning)))
        }
        let advice = c.t(
            "An owner or administrator changes the policy on the command line. To see the options, run:",
            "Ein Eigentümer oder Administrator ändert die Richtlinie auf der Befehlszeile. Die Optionen zeigt:",
            "所有者或管理员可在命令行中更改此策略。运行以下命令可查看选项："
        )
        let effect =
            if policy.defaultLifetime != "forever" {
                c.t(
                    "The server deletes older messages, except in rooms under a legal hold.",
                    "Der Server löscht ältere Nachrichten, außer in Räumen mit Löschsperre.",
                    "服务器会删除超过期限的消息，处于法律保留状态的房间除外。"
                )
            } else if policy.roomMin == nil && policy.roomMax == nil {
                c.t(
                    "No retention limit is set, so messages are kept forever.",
                    "Es ist keine Aufbewahrungsfrist festgelegt, daher bleiben Nachrichten unbegrenzt erhalten.",
                    "未设置保留期限，因此消息将永久保留。"
                )
            } else {
                c.t(
                    "No default retention limit is set. The server deletes older messages only in rooms that have a limit and no legal hold.",
                    "Es ist keine Standardfrist festgelegt. Der Server löscht ältere Nachrichten nur in Räumen mit Frist und ohne Löschsperre.",
                    "未设置默认保留期限。服务器仅在设有期限且未处于法律保留状态的房间中删除过期消息。"
                )
            }
        let card = c.card(
            c.t("Retention policy", "Aufbewahrungsrichtlinie", "保留策略"),
            effect,
            "\(c.facts(facts))<p>\(advice)</p>\(c.command("warbler retention set --help"))"
        )
        return "\(c.roomsHeader)\(card)"
    }
}

/// The actions that place and lift a legal hold.
extension ConsoleAction {
    static let placeHold = ConsoleAction(
        "rooms/place-hold",
        Text("Place legal hold", "Löschsperre setzen", "设置法律保留"),
        command: \.holdPlace,
        back: toRoom
    ) { c in
        let room = try c.requestedRoom().summary
        let name = c.title(of: room)
        return ActionForm(
            summary: c.t(
                "The messages and files of “\(name)” will be preserved. They cannot expire or be erased until the hold is lifted.",
                "Die Nachrichten und Dateien von „\(name)“ bleiben erhalten. Sie laufen nicht ab und lassen sich nicht löschen, bis die Sperre aufgehoben wird.",
                "“\(name)”的消息和文件将被保存。在解除保留之前，它们不会过期，也无法被清除。"
            ),
            details: c.identity(of: room)
        )
    } perform: { c in
        try c.run(\.holdPlace, RoomRequest(roomID: c.required("room")))
        return .done(
            c.t(
                "The room is under a legal hold.",
                "Die Löschsperre wurde gesetzt.",
                "该房间已处于法律保留状态。"
            )
        )
    }

    static let liftHold = ConsoleAction(
        "rooms/lift-hold",
        Text("Lift legal hold", "Löschsperre aufheben", "解除法律保留"),
        command: \.holdLift,
        isDestructive: true,
        back: toRoom
    ) { c in
        let room = try c.requestedRoom().summary
        let name = c.title(of: room)
        let replacements = c.t(
            "Also lift the holds that upgrades of this room inherited",
            "Auch die Sperren aufheben, die Nachfolger dieses Raums geerbt haben",
            "同时解除此房间升级后继承的法律保留"
        )
        return ActionForm(
            summary: c.t(
                "“\(name)” will no longer be preserved. The server permanently deletes its expired messages and completes any erasure that the hold has deferred. A second administrator must approve this.",
                "„\(name)“ wird nicht mehr aufbewahrt. Der Server löscht abgelaufene Nachrichten endgültig und führt aufgeschobene Löschungen aus. Ein zweiter Administrator muss das genehmigen.",
                "“\(name)”将不再被保存。服务器将永久删除其中已过期的消息，并完成因保留而推迟的清除操作。此操作须经另一位管理员批准。"
            ),
            details: c.identity(of: room),
            fields: [c.checkbox("with_replacements", replacements)]
        )
    } perform: { c in
        let request = HoldLiftRequest(
            roomID: try c.required("room"),
            withReplacements: c.isChecked("with_replacements")
        )
        return try c.run(\.holdLift, request).result { _ in
            .done(
                c.t(
                    "The legal hold has been lifted.",
                    "Die Löschsperre wurde aufgehoben.",
                    "已解除法律保留。"
                )
            )
        }
    }

    private static func toRoom(_ c: ConsoleContext) -> String {
        c["room"].map { c.url("rooms/show", ["room": $0]) } ?? c.url("rooms")
    }
}

extension ConsoleContext {
    fileprivate func identity(of room: RoomSummary) -> HTML {
        facts([
            (roomLabel, titled("<bdi>\(title(of: room))</bdi>", room.roomID)),
            (t("Members", "Mitglieder", "成员"), "\(number(room.joinedMembers))"),
        ])
    }

    /// Returns a function that shows a room of a list with its name.
    ///
    /// Each name costs an audited command, so the rooms after the first ten show only their ID.
    func roomNames(_ ids: [String]) -> (String) -> HTML {
        var rooms: [(id: String, name: String?)] = []
        for id in ids
        where can(\.roomShow) && rooms.count < 10 && !rooms.contains(where: { $0.id == id }) {
            let room = try? run(\.roomShow, RoomShowRequest(roomID: id, limit: 1))
            rooms.append((id, room.map { title(of: $0.summary) }))
        }
        return { [rooms] id in
            let name = rooms.first { $0.id == id }?.name
            return titled(roomLink(id, name: name), name == nil ? "" : id)
        }
    }
}
