import Homeserver
package import MatrixModel
package import MatrixRules
package import Primitives
import Projections

/// A view of the room state that endpoints need for their own checks and for the evidence that they
/// attach to commands. It reads only the unencrypted parts of the state.
package struct RoomView: Sendable {
    let roomID: RoomID
    let rows: StateReader
    let room: RoomRow
    let view: ReadView

    fileprivate init?(_ roomID: RoomID, _ view: ReadView) throws {
        rows = view.home(of: roomID)
        guard let room = try rows.room(roomID) else { return nil }
        self.roomID = roomID
        self.room = room
        self.view = view
    }

    init(_ known: RoomRows, _ view: ReadView) {
        (roomID, rows, room, self.view) = (known.roomID, known.reader, known.room, view)
    }

    /// The ID of the room's content key.
    package var keyID: UInt64 { room.keyID }

    package var version: RoomVersion? { RoomVersion(rawValue: room.version) }

    package func membership(of user: UserID) throws(MatrixError) -> Membership {
        Membership(of: try content("m.room.member", ByteString(user)))
    }

    /// Returns the first joined member, in user ID order, that satisfies `permits`.
    package func firstJoined(
        where permits: (UserID) -> Bool
    ) throws(MatrixError) -> UserID? {
        try view.mappingErrors {
            var found: UserID?
            try rows.states(of: room, type: "m.room.member") { placed in
                guard let user = placed.event.stateKey.flatMap({ UserID($0.raw) }), permits(user),
                    Membership(ofContent: placed.event.clear[...]) == .join
                else { return true }
                found = user
                return false
            }
            return found
        }
    }

    /// Returns the users who are joined, are invited or have knocked.
    package func currentMembers() throws(MatrixError) -> [UserID] {
        try view.mappingErrors {
            var found: [UserID] = []
            try rows.states(of: room, type: "m.room.member") { placed in
                let membership = Membership(ofContent: placed.event.clear[...])
                if membership != .leave, membership != .ban, let key = placed.event.stateKey {
                    found.append(UserID(trusted: key.raw))
                }
                return true
            }
            return found
        }
    }

    /// Returns the sender of an event, or nil if the room has no such event.
    package func sender(of eventID: EventID) throws(MatrixError) -> UserID? {
        try view.mappingErrors { try rows.event(eventID, in: room)?.event.sender }
    }

    package func joinRules() throws(MatrixError) -> JoinRules {
        JoinRules(try content("m.room.join_rules"))
    }

    package func power() throws(MatrixError) -> RoomPower? {
        let create = try view.mappingErrors { try rows.state("m.room.create", in: room)?.event }
        guard let create else { return nil }
        return RoomPower(
            create: try? JSONDocument(parsing: create.clear).root,
            by: create.sender,
            levels: try content("m.room.power_levels")
        )
    }

    /// Returns the ID of a current state event, or nil if that state was never set.
    package func stateEventID(
        _ type: ByteString,
        _ stateKey: ByteString = ""
    ) throws(MatrixError) -> EventID? {
        try view.mappingErrors { try rows.state(type, stateKey, in: room)?.event.eventID }
    }

    /// Returns whether the room uses end-to-end encryption.
    package func isEncrypted() throws(MatrixError) -> Bool {
        try stateEventID("m.room.encryption") != nil
    }

    /// Returns the room that the create event names as this room's predecessor.
    package func predecessor() throws(MatrixError) -> RoomID? {
        try content("m.room.create")?["predecessor"]?["room_id"]?.string.flatMap { RoomID($0) }
    }

    /// Returns the room that the tombstone names as this room's replacement.
    package func replacement() throws(MatrixError) -> RoomID? {
        try content("m.room.tombstone")?["replacement_room"]?.string.flatMap { RoomID($0) }
    }

    /// Returns whether the room is listed in the public directory.
    package func isPublished() throws(MatrixError) -> Bool {
        try view.mappingErrors { try rows.head(room)?.isPublic ?? false }
    }

    func content(
        _ type: ByteString,
        _ key: ByteString = ""
    ) throws(MatrixError) -> JSONView? {
        try view.mappingErrors {
            guard let event = try rows.state(type, key, in: room)?.event else { return nil }
            return try JSONDocument(parsing: event.clear).root
        }
    }
}

extension ReadView {
    /// Returns a room, or nil if it does not exist.
    package func room(_ roomID: RoomID) throws(MatrixError) -> RoomView? {
        try mappingErrors { try RoomView(roomID, self) }
    }
}
