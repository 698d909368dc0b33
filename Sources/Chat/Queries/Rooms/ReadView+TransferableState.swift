import Homeserver
package import MatrixModel
package import MatrixRules
package import Primitives
import Projections
import Sync

/// The state that a room upgrade copies to the replacement room.
package struct TransferableState: Sendable {
    /// One state event to copy.
    package struct State: Sendable {
        package let type: ByteString
        package let stateKey: ByteString
        /// A JSON object.
        package let content: [UInt8]
    }

    /// The content of the create event.
    package fileprivate(set) var creation: JSONValue = [:]
    package fileprivate(set) var states: [State] = []
    /// The banned users, sorted by ID.
    package fileprivate(set) var bans: [(user: UserID, reason: String?)] = []
    package fileprivate(set) var power: RoomPower?
    package fileprivate(set) var lastEventID: EventID?
    package fileprivate(set) var aliases: [RoomAlias] = []

    /// Returns the content of the state event of this type with an empty state key.
    package func state(_ type: ByteString) -> JSONValue? {
        states.first { $0.type == type && $0.stateKey.isEmpty }
            .flatMap { try? JSONValue(parsing: $0.content) }
    }
}

extension ReadView {
    /// Returns the transferable state of a room that the requester has joined.
    ///
    /// - Parameter types: The state event types to include.
    package func transferableState(
        of roomID: RoomID,
        types: Set<ByteString>,
        by requester: Requester
    ) throws(MatrixError) -> TransferableState {
        try mappingErrors {
            let access = try access(roomID, requester)
            guard access.isJoined else { throw MatrixError.forbidden("You are not in this room") }
            var transferableState = TransferableState()
            try access.rows.currentState(.allButMembers) { scanned in
                guard let type = scanned.header?.typeText else { return true }
                guard types.contains(type) || type == "m.room.create" else { return true }
                let event = try scanned.render()
                if type == "m.room.create" {
                    transferableState.creation = try JSONValue(parsing: Array(event.content))
                } else {
                    transferableState.states.append(
                        TransferableState.State(
                            type: type,
                            stateKey: event.stateKey ?? "",
                            content: Array(event.content)
                        )
                    )
                }
                return true
            }
            var banned: [ByteString] = []
            try access.rows.reader.states(of: access.rows.room, type: "m.room.member") { placed in
                if let user = placed.event.stateKey,
                    Membership(ofContent: placed.event.clear[...]) == .ban
                {
                    banned.append(user)
                }
                return true
            }
            for user in banned {
                let event = try access.rows.state("m.room.member", user, until: access.stateEnd)
                let content = event.flatMap { try? JSONValue(parsing: Array($0.content)) }
                transferableState.bans.append(
                    (UserID(trusted: user.raw), content?["reason"]?.string)
                )
            }
            transferableState.power = try room(roomID)?.power()
            transferableState.lastEventID =
                try access.rows.reader.head(access.rows.room)?.lastEventID
            transferableState.aliases = try aliases(of: roomID).sorted()
            return transferableState
        }
    }
}
