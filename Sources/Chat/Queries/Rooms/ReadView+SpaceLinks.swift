package import MatrixModel
import MatrixRules
package import Primitives

/// A state event with which a room refers to another room.
package struct SpaceLink: Sendable {
    package let room: RoomID
    package let type: ByteString
    package let stateKey: ByteString
    package let content: JSONValue
}

extension ReadView {
    /// Returns the events that would make the requester's rooms refer to `new` as they refer to
    /// `old`: as a child, as a parent, or in a restricted join rule.
    ///
    /// A room that already refers to `new` in the same way needs no event.
    package func spaceLinks(
        to old: RoomID,
        copiedFor new: RoomID,
        by requester: Requester
    ) throws -> [SpaceLink] {
        var links: [SpaceLink] = []
        for id in try rooms(of: requester.userID) where id != old && id != new {
            guard let room = try room(id), try room.membership(of: requester.userID) == .join
            else { continue }
            func content(_ type: ByteString, _ key: ByteString) throws -> JSONValue {
                try JSONValue(
                    parsing: stateEvent(
                        roomID: id,
                        type: type,
                        stateKey: key,
                        format: nil,
                        by: requester
                    )
                )
            }
            for type: ByteString in ["m.space.child", "m.space.parent"] {
                guard try room.stateEventID(type, ByteString(old)) != nil,
                    try room.stateEventID(type, ByteString(new)) == nil
                else { continue }
                let link = try content(type, ByteString(old))
                // An event without `via` marks a link that was removed.
                guard link["via"]?.elements?.isEmpty == false else { continue }
                links.append(
                    SpaceLink(room: id, type: type, stateKey: ByteString(new), content: link)
                )
            }
            let allowed = try room.joinRules().allowedRooms
            guard allowed.contains(old), !allowed.contains(new) else { continue }
            let type: ByteString = "m.room.join_rules"
            var rules = try content(type, "")
            let condition: JSONValue = ["room_id": .string(new.raw), "type": "m.room_membership"]
            rules["allow"] = .array((rules["allow"]?.elements ?? []) + [condition])
            links.append(SpaceLink(room: id, type: type, stateKey: "", content: rules))
        }
        return links
    }
}
