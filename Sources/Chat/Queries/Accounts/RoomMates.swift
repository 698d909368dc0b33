import Homeserver
package import MatrixModel
import MatrixRules
import Projections

/// A lookup of the users who share a joined room with one user.
///
/// The users of one request are usually the members of one room. Once that room is known, each of
/// them costs one read instead of a scan of their rooms.
package struct RoomMates {
    private let view: ReadView
    private let rooms: Set<RoomID>
    /// The rooms that all recently tested users share.
    private var common: Set<RoomID> = []

    package init(of user: UserID, in view: ReadView) throws {
        self.view = view
        rooms = Set(try view.rooms(of: user))
    }

    package mutating func contains(_ other: UserID) throws -> Bool {
        if let room = common.min(),
            try view.home(of: other).membership(other, room)?.membership == Membership.join.name
        {
            return true
        }
        let shared = rooms.intersection(try view.rooms(of: other))
        guard !shared.isEmpty else { return false }
        common = common.isDisjoint(with: shared) ? shared : common.intersection(shared)
        return true
    }
}
