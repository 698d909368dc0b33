import Accounts
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// A message that the assistant answers: a mention, or any message in a user's private room.
struct Question: Sendable {
    let roomID: RoomID
    let eventID: EventID
    let position: StreamPosition
    let asker: UserID
    let text: String
    let threadRoot: EventID?
    let isInPrivateRoom: Bool

    /// Returns nil if the event is not a question for the bot.
    init?(_ event: DeliveredEvent, for bot: UserID, _ gateway: Gateway) {
        let content = event.content
        guard event.type == "m.room.message", event.stateKey == nil, content["msgtype"] == "m.text",
            content["m.relates_to"]?["rel_type"] != "m.replace", let body = content["body"]?.string
        else { return nil }
        // Through the assistant's tools, an agent could read rooms that are not in its grant.
        guard content["io.warbler.agent"] == nil else { return nil }
        isInPrivateRoom = ServerNotices(gateway).assistantRoomIDs(of: event.sender).contains(
            event.roomID
        )
        guard isInPrivateRoom || content.mentions(bot) else { return nil }
        (roomID, eventID, position) = (event.roomID, event.eventID, event.position)
        (asker, text, threadRoot) = (event.sender, body, content.threadRoot)
    }

    /// The identity with which the assistant reads for the asker. It has no device.
    var requester: Requester { Requester(userID: asker, deviceID: DeviceID(trusted: "")) }

    /// The `m.relates_to` of the reply.
    var replyRelation: JSONValue {
        let target: JSONValue = ["event_id": .string(eventID.raw)]
        guard let threadRoot else { return ["m.in_reply_to": target] }
        return [
            "rel_type": "m.thread", "event_id": .string(threadRoot.raw), "is_falling_back": false,
            "m.in_reply_to": target,
        ]
    }
}

/// Reads the content of a message.
extension JSONValue {
    var threadRoot: EventID? {
        guard let relation = self["m.relates_to"], relation["rel_type"] == "m.thread" else {
            return nil
        }
        return relation["event_id"]?.string.flatMap { EventID($0) }
    }

    /// Returns whether a message mentions a user. Older clients send no `m.mentions`.
    fileprivate func mentions(_ user: UserID) -> Bool {
        if let mentions = self["m.mentions"] {
            return mentions["user_ids"]?.elements?.contains(.string(user.raw)) == true
        }
        return ["body", "formatted_body"].contains { self[$0]?.string?.contains(user.raw) == true }
    }
}
