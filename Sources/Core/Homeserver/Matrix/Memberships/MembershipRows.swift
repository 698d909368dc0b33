package import MatrixModel
import Primitives
package import Projections

extension MembershipRow {
    /// Returns the scope for commands that read a user's set of rooms.
    static func scope(of userID: UserID) -> ByteString { "rooms of \(userID)" }
}

extension StateKeys {
    package func membership(_ user: UserID, _ room: RoomID) -> RowKey<MembershipRow> {
        RowKey(key(.membership).text(user).last(room))
    }
    package func memberships(_ user: UserID) -> RowPrefix<MembershipRow> {
        RowPrefix(key(.membership).text(user))
    }
}

extension StateReader {
    package func membership(_ user: UserID, _ roomID: RoomID) throws -> MembershipRow? {
        try self[keys.membership(user, roomID)]
    }

    /// Returns the user's memberships, sorted by room ID.
    package func memberships(_ user: UserID) throws -> [(roomID: RoomID, row: MembershipRow)] {
        try named(keys.memberships(user), as: RoomID.self).map { ($0.name, $0.row) }
    }
}
