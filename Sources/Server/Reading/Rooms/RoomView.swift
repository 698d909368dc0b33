import Homeserver
package import MatrixModel
package import MatrixRules
import Primitives
import Projections

/// What an endpoint needs to know of a room beside what it shows of it: for evidence that a command
/// carries, and for what no command decides. All of it stands in the parts of the state that no key
/// closes.
package struct RoomView: Sendable {
    private let rows: StateReader
    private let room: RoomRow
    private let view: ReadView

    fileprivate init?(_ roomID: RoomID, _ view: ReadView) throws {
        rows = view.home(of: roomID)
        guard let room = try rows.room(roomID) else { return nil }
        self.room = room
        self.view = view
    }

    /// Of the key that its content is sealed under.
    package var keyID: UInt64 { room.keyID }

    package var version: RoomVersion? { RoomVersion(rawValue: room.version) }

    package func membership(of user: UserID) throws(MatrixError) -> Membership {
        Membership(of: try content("m.room.member", ByteString(user)))
    }

    /// The first member who is in and whom `permits` takes, in the order of their IDs.
    package func firstJoined(
        where permits: (UserID) -> Bool
    ) throws(MatrixError) -> UserID? {
        try view.answering {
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

    package func joinRules() throws(MatrixError) -> JoinRules {
        JoinRules(try content("m.room.join_rules"))
    }

    package func power() throws(MatrixError) -> RoomPower? {
        let create = try view.answering { try rows.state("m.room.create", in: room)?.event }
        guard let create else { return nil }
        return RoomPower(
            create: try? JSONDocument(parsing: create.clear).root,
            by: create.sender.raw,
            levels: try content("m.room.power_levels")
        )
    }

    /// Whether the public directory lists it.
    package func isPublished() throws(MatrixError) -> Bool {
        try view.answering { try rows.head(room)?.isPublic ?? false }
    }

    private func content(
        _ type: ByteString,
        _ key: ByteString = ""
    ) throws(MatrixError) -> JSONView? {
        try view.answering {
            guard let event = try rows.state(type, key, in: room)?.event else { return nil }
            return try JSONDocument(parsing: event.clear).root
        }
    }
}

extension ReadView {
    /// Nil where there is no such room.
    package func room(_ roomID: RoomID) throws(MatrixError) -> RoomView? {
        try answering { try RoomView(roomID, self) }
    }
}
