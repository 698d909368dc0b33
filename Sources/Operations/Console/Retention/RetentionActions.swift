import AdminProtocol
import Localization
import WebUI

extension ConsoleAction {
    static let changeRetention = ConsoleAction(
        "rooms/change-retention",
        Text("Change retention"),
        command: \.retentionSet,
        back: { $0.url("rooms/retention") }
    ) { c in
        let policy = try c.run(\.retentionStatus)
        return ActionForm(
            summary: c.t("Enter each period in days (90d), in years (7y), or as “forever”."),
            fields: [
                c.textField(
                    "lifetime",
                    c.t("Messages kept"),
                    value: policy.defaultLifetime,
                    isRequired: true
                ),
                c.selectField(
                    "rooms",
                    c.t("Rooms can set their own limit"),
                    [("no", c.t("No")), ("yes", c.t("Yes"))],
                    selected: policy.roomMin == nil ? "no" : "yes"
                ),
                c.textField("min", c.t("Shortest limit of a room"), value: policy.roomMin ?? ""),
                c.textField("max", c.t("Longest limit of a room"), value: policy.roomMax ?? ""),
                c.checkbox(
                    "shorten",
                    c.t("Allow a shorter period"),
                    hint: c.t(
                        "Older messages are deleted permanently. A second administrator must approve this."
                    )
                ),
            ]
        )
    } perform: { c in
        var request = RetentionRequest(defaultLifetime: try c.required("lifetime"))
        request.ignoreRooms = c["rooms"] != "yes"
        if !request.ignoreRooms {
            (request.roomMin, request.roomMax) = try (c.required("min"), c["max"] ?? "forever")
        }
        if let deletion = try c.run(\.retentionPreview, request).deletes {
            guard c.isChecked("shorten") else {
                let count = c.number(deletion.messages)
                throw AdminFailure.badArgument(
                    c.t(
                        "Messages that this change deletes now: \(count). To continue, allow a shorter period."
                    )
                )
            }
            request.shorten = true
        }
        return try c.run(\.retentionSet, request).result { _ in
            .done(c.t("The retention policy has been changed."))
        }
    }
}
