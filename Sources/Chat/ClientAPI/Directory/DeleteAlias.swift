import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries
import RoomEvents

/// `DELETE /_matrix/client/v3/directory/room/{roomAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#delete_matrixclientv3directoryroomroomalias>
extension Endpoint {
    static let deleteAlias = Endpoint(
        .delete,
        "/directory/room/{roomAlias}",
        by: .userOrService,
        counts: .request,
        rate: .message
    ) { call in
        let alias = try call.localAlias()
        try await call.checkMayManage(alias)
        guard let known = try await call.latest(alias).alias(alias) else {
            throw MatrixError.notFound("Room alias not found")
        }
        let isCreator = try await call.mayDeleteAsCreator(known.creator, in: known.roomID)
        let mayManage = try await call.mayManageAliases(of: known.roomID)
        if !isCreator, !mayManage, try await !call.owns(alias) {
            throw MatrixError.forbidden("You do not have permission to delete this room alias")
        }
        // Update the room first, so that a retry still finds the alias.
        if mayManage { try await call.withdraw(alias, from: known.roomID) }
        try await call.perform(
            .removeAlias(RemoveAlias(alias: alias)),
            in: call.partition(of: alias)
        )
        return .empty
    }
}

extension Call {
    /// Returns whether the caller created an alias and is still entitled to delete it.
    ///
    /// A former member could otherwise delete a room's alias and point it at another room. The
    /// creator can still release the alias of a room that has no members left.
    fileprivate func mayDeleteAsCreator(_ creator: UserID, in roomID: RoomID) async throws -> Bool {
        guard creator == user else { return false }
        guard let room = try await latest(roomID).room(roomID) else { return true }
        return try room.membership(of: user) == .join || room.firstJoined { _ in true } == nil
    }

    fileprivate func mayManageAliases(of roomID: RoomID) async throws -> Bool {
        guard let room = try await latest(roomID).room(roomID),
            try room.membership(of: user) == .join
        else { return false }
        return try room.power()?
            .permits(user, sending: "m.room.canonical_alias", isState: true) ?? false
    }

    /// Removes an alias that is being deleted from the room's `m.room.canonical_alias` event.
    fileprivate func withdraw(_ alias: RoomAlias, from roomID: RoomID) async throws {
        let type: ByteString = "m.room.canonical_alias"
        let state: [UInt8]
        do {
            state = try await latest(roomID).stateEvent(
                roomID: roomID,
                type: type,
                stateKey: "",
                format: nil,
                by: requester
            )
        } catch let error as MatrixError where error.code == .notFound {
            return
        }
        guard let content = try JSONValue(parsing: state).withoutCanonicalAlias(alias) else {
            return
        }
        do throws(MatrixError) {
            try await sendStateEvent(type, try content.canonicalContent(), in: roomID)
        } catch {
            // The alias is deleted even if the room rejects the event.
            guard error.status < 500 else { throw error }
        }
    }
}
