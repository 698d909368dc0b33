import Homeserver
import MatrixModel
import Primitives
import Projections

/// A generator of the events and account settings that affect a room's section of a sync.
enum Conversation {
    /// The participants. The first one owns the rooms and never leaves them.
    static let users = (0..<6).map { UserID(trusted: "@talker\($0):sim.example") }
    static let rooms = (0..<2).map { RoomID(trusted: "!talk\($0):sim.example") }
    /// The display names, which messages also use as mentions.
    static let names = ["Ann Lee", "Борис", "Cleo"]

    /// Returns a message, a mention, or an event that refers to `target`.
    static func anyMessage(about target: EventID, _ random: inout RandomStreams) -> EventIntent {
        let bodies = ["hello", "lunch", "@room", "talker1: hello"] + names
        var content: JSONValue = ["body": .string(random.one(of: bodies)), "msgtype": "m.text"]
        switch random.below(10) as Int {
        case 0, 1: content["m.mentions"] = ["user_ids": [.string(random.one(of: users).raw)]]
        case 2: content["m.mentions"] = ["room": true]
        default: break
        }
        guard random.happens(.perMille(400)) else { return event("m.room.message", nil, content) }
        let kind = random.one(of: ["m.thread", "m.thread", "m.replace", "m.annotation", "redact"])
        if kind == "redact" {
            var redaction = event("m.room.redaction", nil, ["redacts": .string(target.raw)])
            redaction.redacts = target
            return redaction
        }
        if kind == "m.replace" { content["m.new_content"] = ["body": "edited"] }
        content["m.relates_to"] = [
            "event_id": .string(target.raw), "key": "+", "rel_type": .string(kind),
        ]
        var related = event(kind == "m.annotation" ? "m.reaction" : "m.room.message", nil, content)
        related.relation = Relation(kind: ByteString(kind), eventID: target)
        return related
    }

    /// Returns a state event for the owner to send.
    static func anyState(_ random: inout RandomStreams) -> EventIntent {
        switch random.below(5) as Int {
        case 0: return membership("leave", of: random.one(of: Array(users.dropFirst())))
        case 1:
            let visibility: JSONValue = random.one(of: ["joined", "shared"])
            return event("m.room.history_visibility", "", ["history_visibility": visibility])
        case 2:
            let levels: JSONValue = [
                "notifications": ["room": random.one(of: [0, 50])], "redact": 0,
                "users": [users[0].raw: 100],
            ]
            return event("m.room.power_levels", "", levels)
        case 3: return event("m.room.name", "", ["name": .string("\(random.next())")])
        default: return event("m.room.topic", "", ["topic": .string("\(random.next())")])
        }
    }

    /// Returns a new ignore list or new push rules for a user.
    static func anyPreference(of user: UserID, _ random: inout RandomStreams) -> SetAccountData {
        let keyword: JSONValue = [
            "actions": ["notify", ["set_tweak": "highlight"]], "enabled": true, "pattern": "lunch",
            "rule_id": "lunch",
        ]
        let choices: [(type: ByteString, content: JSONValue)] = [
            ("m.ignored_user_list", ["ignored_users": [random.one(of: users).raw: [:]]]),
            ("m.ignored_user_list", ["ignored_users": [:]]),
            ("m.push_rules", ["content": [keyword]]),
        ]
        let (type, content) = random.one(of: choices)
        return SetAccountData(userID: user, roomID: nil, type: type, content: content.serialized())
    }

    static func membership(_ value: JSONValue, of user: UserID, name: String = "") -> EventIntent {
        event(
            "m.room.member",
            ByteString(user),
            ["displayname": .string(name), "membership": value]
        )
    }

    private static func event(
        _ type: ByteString,
        _ stateKey: ByteString?,
        _ content: JSONValue
    ) -> EventIntent {
        let canonical = JSONValue.object((content.members ?? []).sorted { $0.key < $1.key })
        return EventIntent(type: type, stateKey: stateKey, content: canonical.serialized())
    }
}
