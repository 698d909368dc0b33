package import MatrixModel

/// The server-default rules (Client-Server API v1.19, "Predefined Rules").
///
/// They include the legacy mention rules of v1.16, because bots and bridges send no `m.mentions`,
/// and the rules that Element expects for polls (MSC3930), encrypted events (MSC4028) and Jitsi.
extension PushRules {
    /// Creates the rules of a user who has changed nothing.
    package init(defaultsFor user: UserID) {
        self.init(
            user: user,
            override: defaultOverrides(user),
            content: [containsUserName(user)],
            underride: defaultUnderrides
        )
    }
}

private let notify: JSONValue = "notify"
private let highlight: JSONValue = ["set_tweak": "highlight"]
private let defaultSound: JSONValue = ["set_tweak": "sound", "value": "default"]

private func eventMatch(_ key: String, _ pattern: String) -> JSONValue {
    ["kind": "event_match", "key": .string(key), "pattern": .string(pattern)]
}

/// - Parameter name: A rule ID, which starts with a dot, or its part after `.m.rule.`.
private func rule(
    _ name: String,
    if conditions: [JSONValue],
    _ actions: JSONValue...,
    enabled: Bool = true
) -> PushRule {
    PushRule(
        id: name.hasPrefix(".") ? name : ".m.rule.\(name)",
        isDefault: true,
        isEnabled: enabled,
        actions: actions,
        conditions: conditions
    )
}

private let pollRule = ".org.matrix.msc3930.rule.poll_"

private func isPoll(_ step: String) -> JSONValue {
    eventMatch("type", "org.matrix.msc3381.poll.\(step)")
}

private func defaultOverrides(_ user: UserID) -> [PushRule] {
    let mentionsUser: JSONValue = [
        "kind": "event_property_contains",
        "key": "content.m\\.mentions.user_ids",
        "value": .string(user.raw),
    ]
    let mentionsRoom: JSONValue = [
        "kind": "event_property_is", "key": "content.m\\.mentions.room", "value": true,
    ]
    let senderMayNotifyRoom: JSONValue = [
        "kind": "sender_notification_permission", "key": "room",
    ]
    let isReplacement: JSONValue = [
        "kind": "event_property_is",
        "key": "content.m\\.relates_to.rel_type",
        "value": "m.replace",
    ]
    return [
        rule("master", if: [], enabled: false),
        rule(encryptedEventRule, if: [eventMatch("type", "m.room.encrypted")], notify),
        rule("suppress_notices", if: [eventMatch("content.msgtype", "m.notice")]),
        rule(
            "invite_for_me",
            if: [
                eventMatch("type", "m.room.member"),
                eventMatch("content.membership", "invite"),
                eventMatch("state_key", user.raw),
            ],
            notify,
            defaultSound
        ),
        rule("member_event", if: [eventMatch("type", "m.room.member")]),
        rule("is_user_mention", if: [mentionsUser], notify, defaultSound, highlight),
        rule(
            "contains_display_name",
            if: [["kind": "contains_display_name"]],
            notify,
            defaultSound,
            highlight
        ),
        rule("is_room_mention", if: [mentionsRoom, senderMayNotifyRoom], notify, highlight),
        rule(
            "roomnotif",
            if: [eventMatch("content.body", "@room"), senderMayNotifyRoom],
            notify,
            highlight
        ),
        rule(
            "tombstone",
            if: [eventMatch("type", "m.room.tombstone"), eventMatch("state_key", "")],
            notify,
            highlight
        ),
        rule("reaction", if: [eventMatch("type", "m.reaction")]),
        rule(
            "room.server_acl",
            if: [eventMatch("type", "m.room.server_acl"), eventMatch("state_key", "")]
        ),
        rule("suppress_edits", if: [isReplacement]),
        rule(pollRule + "response", if: [isPoll("response")]),
    ]
}

private func containsUserName(_ user: UserID) -> PushRule {
    PushRule(
        id: ".m.rule.contains_user_name",
        isDefault: true,
        actions: [notify, defaultSound, highlight],
        pattern: String(user.localpart)
    )
}

private let defaultUnderrides: [PushRule] = {
    let twoMembers: JSONValue = ["kind": "room_member_count", "is": "2"]
    let ringing: JSONValue = ["set_tweak": "sound", "value": "ring"]
    let isMessage = eventMatch("type", "m.room.message")
    let isEncrypted = eventMatch("type", "m.room.encrypted")
    return [
        rule("call", if: [eventMatch("type", "m.call.invite")], notify, ringing),
        rule("encrypted_room_one_to_one", if: [twoMembers, isEncrypted], notify, defaultSound),
        rule("room_one_to_one", if: [twoMembers, isMessage], notify, defaultSound),
        rule("message", if: [isMessage], notify),
        rule("encrypted", if: [isEncrypted], notify),
        rule(
            ".im.vector.jitsi",
            if: [
                eventMatch("type", "im.vector.modular.widgets"),
                eventMatch("content.type", "jitsi"), eventMatch("state_key", "*"),
            ],
            notify
        ),
        rule(
            pollRule + "start_one_to_one",
            if: [twoMembers, isPoll("start")],
            notify,
            defaultSound
        ),
        rule(pollRule + "start", if: [isPoll("start")], notify),
        rule(pollRule + "end_one_to_one", if: [twoMembers, isPoll("end")], notify, defaultSound),
        rule(pollRule + "end", if: [isPoll("end")], notify),
    ]
}()

/// The IDs of the rules that infer mentions from the body. They do not apply to events with
/// `m.mentions`.
let legacyMentionRules: Set<String> = [
    ".m.rule.contains_display_name", ".m.rule.roomnotif", ".m.rule.contains_user_name",
]

/// The ID of the rule that pushes all encrypted events, so that apps can look for mentions.
let encryptedEventRule = ".org.matrix.msc4028.encrypted_event"
