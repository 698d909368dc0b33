import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The pages that show which messages the server keeps: legal holds and the retention policy.
extension ConsolePage {
    static let legalHolds = ConsolePage(
        "rooms/holds",
        Text("Legal holds"),
        guide: "Retention#place-a-legal-hold",
        isAllowed: { $0.can(\.holdList) }
    ) { c in
        let page = c.page(of: try c.run(\.holdList).holds)
        let rows = page.items.map { hold -> [HTML] in
            [
                c.roomCell(hold.roomID.raw, name: hold.roomName),
                "\(hold.placedAt.map { c.time($0) } ?? "")",
                c.button(.liftHold, ["room": hold.roomID.raw]),
            ]
        }
        let table = c.table(
            [c.roomLabel, c.t("Held since"), ""],
            rows,
            empty: c.empty(
                c.t("No legal holds"),
                c.t("An administrator can place a hold on the page of a room.")
            )
        )
        let list = c.card(
            c.t("Legal holds"),
            c.t(
                "A legal hold preserves the messages and files of a room, for example during a lawsuit."
            ),
            "\(table)\(page.pager)"
        )
        return "\(c.roomsHeader)\(list)"
    }

    static let retention = ConsolePage(
        "rooms/retention",
        Text("Retention"),
        guide: "Retention#configure-retention",
        isAllowed: { $0.can(\.retentionStatus) }
    ) { c in
        let policy = try c.run(\.retentionStatus)
        var facts: [(String, HTML)] = [
            (c.t("Messages kept"), c.lifetime(policy.defaultLifetime)),
            (
                c.t("Rooms can set their own limit"),
                policy.roomMin == nil && policy.roomMax == nil
                    ? c.yesOrNo(false)
                    : "\(c.lifetime(policy.roomMin ?? "0")) – \(c.lifetime(policy.roomMax ?? "forever"))"
            ),
        ]
        if policy.paused {
            let paused = c.t("Paused by a restore")
            facts.append((c.statusLabel, c.badge(paused, .warning)))
        }
        let effect =
            if policy.defaultLifetime != "forever" {
                c.t("The server deletes older messages, except in rooms under a legal hold.")
            } else if policy.roomMin == nil && policy.roomMax == nil {
                c.t("No retention limit is set, so messages are kept forever.")
            } else {
                c.t(
                    "No default retention limit is set. The server deletes older messages only in rooms that have a limit and no legal hold."
                )
            }
        let card = c.card(
            c.t("Retention policy"),
            effect,
            actions: [c.button(.changeRetention)],
            c.facts(facts)
        )
        return "\(c.roomsHeader)\(card)"
    }
}

/// The actions that place and lift a legal hold.
extension ConsoleAction {
    static let placeHold = ConsoleAction(
        "rooms/place-hold",
        Text("Place legal hold"),
        command: \.holdPlace,
        back: toRoom
    ) { c in
        let room = try c.requestedRoom().summary
        let name = c.title(of: room)
        return ActionForm(
            summary: c.t(
                "The messages and files of “\(name)” will be preserved. They cannot expire or be erased until the hold is lifted."
            ),
            details: c.identity(of: room)
        )
    } perform: { c in
        try c.run(\.holdPlace, RoomRequest(roomID: c.required("room")))
        return .done(
            c.t("The room is under a legal hold.")
        )
    }

    static let liftHold = ConsoleAction(
        "rooms/lift-hold",
        Text("Lift legal hold"),
        command: \.holdLift,
        isDestructive: true,
        back: toRoom
    ) { c in
        let room = try c.requestedRoom().summary
        let name = c.title(of: room)
        let replacements = c.t("Also lift the holds that upgrades of this room inherited")
        return ActionForm(
            summary: c.t(
                "“\(name)” will no longer be preserved. The server permanently deletes its expired messages and completes any erasure that the hold has deferred. A second administrator must approve this."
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
                c.t("The legal hold has been lifted.")
            )
        }
    }

    static func toRoom(_ c: ConsoleContext) -> String {
        c["room"].map { c.url("rooms/show", ["room": $0]) } ?? c.url("rooms")
    }
}

extension ConsoleContext {
    func identity(of room: RoomSummary) -> HTML {
        facts([
            (roomLabel, titled("<bdi>\(title(of: room))</bdi>", room.roomID.raw)),
            (t("Members"), "\(number(room.joinedMembers))"),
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
        return { [rooms] id in roomCell(id, name: rooms.first { $0.id == id }?.name) }
    }

    /// Returns a link to a room, with its ID below the name.
    func roomCell(_ id: String, name: String?) -> HTML {
        titled(roomLink(id, name: name), name == nil ? "" : id)
    }
}
