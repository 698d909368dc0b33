package import MatrixModel
package import Queries

/// Lookups that throw the client's error if the object does not exist. An endpoint uses them to
/// read several objects from one view, which needs at most one read barrier.
extension ReadView {
    /// Returns the caller's own account, or throws a 401 error if it was deactivated.
    package func ownAccount(_ user: UserID) throws -> AccountView {
        guard let account = try account(user), !account.isDeactivated else {
            throw MatrixError.unknownToken()
        }
        return account
    }

    /// Returns an active local account, other than the server notices user. Throws a 404 error if
    /// there is none.
    package func activeAccount(_ user: UserID) throws -> AccountView {
        guard let account = try account(user), !account.isDeactivated,
            !account.isServerNoticesUser
        else {
            throw MatrixError.notFound("User not found on this server")
        }
        return account
    }

    /// Returns a room, or throws a 404 error if it does not exist.
    package func existingRoom(_ roomID: RoomID) throws -> RoomView {
        guard let room = try room(roomID) else { throw MatrixError.notFound("Room not found") }
        return room
    }
}
