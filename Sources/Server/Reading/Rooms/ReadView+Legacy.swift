import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// What goes on in the room that takes another one's place.
package struct RoomLegacy: Sendable {
    package struct State: Sendable {
        package let type: ByteString
        package let stateKey: ByteString
        /// A JSON object.
        package let content: [UInt8]
    }

    /// Content of the create event.
    package fileprivate(set) var creation: JSONValue = [:]
    package fileprivate(set) var states: [State] = []
    /// In the order of their IDs.
    package fileprivate(set) var banned: [UserID] = []
    package fileprivate(set) var aliases: [RoomAlias] = []

    /// What the room says where the state key is empty.
    package func state(_ type: ByteString) -> JSONValue? {
        states.first { $0.type == type && $0.stateKey.isEmpty }
            .flatMap { try? JSONValue(parsing: $0.content) }
    }
}

extension ReadView {
    /// Of a room that the requester is in.
    /// - Parameter types: of the state that is wanted.
    package func legacy(
        of roomID: RoomID,
        types: Set<ByteString>,
        by requester: Requester
    ) throws(MatrixError) -> RoomLegacy {
        try answering {
            let access = try access(roomID, requester)
            guard access.isJoined else { throw MatrixError.forbidden("You are not in this room") }
            var legacy = RoomLegacy()
            try access.rows.currentState(.allButMembers) { passing in
                guard let type = passing.glance?.typeText else { return true }
                guard types.contains(type) || type == "m.room.create" else { return true }
                let event = try passing.render()
                if type == "m.room.create" {
                    legacy.creation = try JSONValue(parsing: Array(event.content))
                } else {
                    legacy.states.append(
                        RoomLegacy.State(
                            type: type,
                            stateKey: event.stateKey ?? "",
                            content: Array(event.content)
                        )
                    )
                }
                return true
            }
            try access.rows.reader.states(of: access.rows.room, type: "m.room.member") { placed in
                if let user = placed.event.stateKey,
                    Membership(ofContent: placed.event.clear[...]) == .ban
                {
                    legacy.banned.append(UserID(trusted: user.raw))
                }
                return true
            }
            legacy.aliases = try aliases(of: roomID).sorted()
            return legacy
        }
    }
}
