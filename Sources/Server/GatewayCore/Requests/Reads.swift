import HTTPService
import Identity
package import MatrixModel
package import Primitives
package import Queries

/// Linearizable reads for endpoints. Each read waits until this node has applied all previously
/// acknowledged writes.
extension Call {
    /// Returns an up-to-date view of the partitions that store these rooms, users and aliases.
    package func latest(_ ids: any ByteStringRepresentable...) async throws -> ReadView {
        try await gateway.reading.latest(ids.map { ByteString($0) })
    }

    /// The caller's identity in the form that queries take.
    package var requester: Requester { Requester(userID: user, deviceID: session.deviceID) }

    /// The caller's own account.
    package func ownAccount() async throws -> AccountView {
        guard let account = try await gateway.account(user), !account.isDeactivated else {
            throw MatrixError.unknownToken()
        }
        return account
    }

    /// Returns an active local account, other than the server notices user. Throws a 404 error if
    /// there is none.
    package func account(_ user: UserID) async throws -> AccountView {
        guard let account = try await gateway.account(user), !account.isDeactivated,
            !account.isServerNoticesUser
        else {
            throw MatrixError.notFound("User not found on this server")
        }
        return account
    }

    /// Returns a room, or throws a 404 error if it does not exist.
    package func room(_ roomID: RoomID) async throws -> RoomView {
        guard let room = try await latest(roomID).room(roomID) else {
            throw MatrixError.notFound("Room not found")
        }
        return room
    }

    /// Resolves a room alias or parses a room ID.
    package func resolve(_ text: String) async throws -> RoomID {
        if text.hasPrefix("#") {
            guard let alias = RoomAlias(text) else {
                throw MatrixError.invalidParam("Invalid room alias")
            }
            guard let roomID = try await latest(alias).alias(alias)?.roomID else {
                throw MatrixError.notFound("Room alias not found")
            }
            return roomID
        }
        guard let roomID = RoomID(text) else {
            throw MatrixError.invalidParam("Invalid room ID or room alias")
        }
        return roomID
    }
}

extension Gateway {
    /// Returns the current state of an account, or nil if it does not exist.
    package func account(_ user: UserID) async throws -> AccountView? {
        try await reading.latest([user]).account(user)
    }
}
