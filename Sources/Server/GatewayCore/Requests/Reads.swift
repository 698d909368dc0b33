import HTTPService
import Identity
package import MatrixModel
package import Primitives
package import Reading

/// Reads of an endpoint: each waits until this node knows what was answered before.
extension Call {
    /// The rows as of now or later, in the partitions of these rooms, users and aliases.
    package func latest(_ ids: any ByteStringRepresentable...) async throws -> ReadView {
        try await gateway.reading.latest(ids.map { ByteString($0) })
    }

    /// The caller as the reading side wants them named.
    package var requester: Requester { Requester(userID: user, deviceID: session.deviceID) }

    /// The caller's own account.
    package func ownAccount() async throws -> AccountView {
        guard let account = try await gateway.account(user), !account.isDeactivated else {
            throw MatrixError.unknownToken()
        }
        return account
    }

    /// A local account that takes part: 404 where there is none.
    package func account(_ user: UserID) async throws -> AccountView {
        guard let account = try await gateway.account(user), !account.isDeactivated,
            !account.isSpeaker
        else {
            throw MatrixError.notFound("User not found on this server")
        }
        return account
    }

    /// A room: 404 where there is none.
    package func room(_ roomID: RoomID) async throws -> RoomView {
        guard let room = try await latest(roomID).room(roomID) else {
            throw MatrixError.notFound("Room not found")
        }
        return room
    }

    /// The room an alias points to, or the room of this ID.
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
    /// Nil where there is no such account.
    package func account(_ user: UserID) async throws -> AccountView? {
        try await reading.latest([user]).account(user)
    }
}
