import Egress
package import MatrixModel
import Primitives

/// The stored settings of an incoming webhook. The MAC of its secret is in the integration's row.
package struct IncomingWebhookSettings: Sendable {
    package var room: RoomID
    let allowsRoomMention: Bool

    /// What the webhook can do, for administrators.
    package var rights: [String] {
        ["Posts to \(room)"] + (allowsRoomMention ? ["Mentions everyone in the room"] : [])
    }

    var json: JSONValue {
        ["room": .string(room.raw), "allow_room_mention": .bool(allowsRoomMention)]
    }
}

extension IncomingWebhookSettings {
    package init(_ json: JSONValue) throws {
        guard let room = json["room"]?.string else { throw invalidSettings }
        self.room = RoomID(trusted: room)
        allowsRoomMention = json["allow_room_mention"]?.bool == true
    }
}

/// The stored settings of an outgoing webhook.
package struct OutgoingWebhookSettings: Sendable {
    let url: NetworkURL
    package var rooms: [RoomID]
    var secrets: SigningSecrets

    /// What the webhook can do, for administrators. The URL's path may be a secret and is omitted.
    package var rights: [String] { rooms.map { "Sends the messages of \($0) to \(url.origin)" } }

    var json: JSONValue {
        var json: JSONValue = [
            "url": .string(url.text), "rooms": .array(rooms.map { .string($0.raw) }),
            "key": .string(Base64.encode(secrets.key)),
        ]
        if let previous = secrets.previous {
            json["previous_key"] = .string(Base64.encode(previous.key))
            json["previous_until"] = .integer(Int64(previous.until.milliseconds))
        }
        return json
    }
}

extension OutgoingWebhookSettings {
    package init(_ json: JSONValue) throws {
        func key(_ name: String) -> [UInt8]? { json[name]?.string.flatMap { Base64.decode($0) } }
        guard let url = json["url"]?.string.flatMap({ NetworkURL($0) }),
            let rooms = json["rooms"]?.elements, let current = key("key")
        else { throw invalidSettings }
        self.url = url
        self.rooms = rooms.compactMap(\.string).map { RoomID(trusted: $0) }
        secrets = SigningSecrets(key: current)
        if let previous = key("previous_key"), let until = json["previous_until"]?.integer {
            secrets.previous = (previous, WallTime(milliseconds: UInt64(clamping: until)))
        }
    }
}

private let invalidSettings = MatrixError(
    .unknown,
    "The stored settings of the webhook are invalid. Remove the webhook and add a new one.",
    status: 500
)
