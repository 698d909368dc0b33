import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// `POST /_matrix/client/v3/join/{roomIdOrAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3joinroomidoralias>
extension Endpoint {
    static let joinByAlias = Endpoint(.post, "/join/{roomIdOrAlias}", rate: .join) { call in
        let reason = try call.optionalBody().text("reason")
        return try await call.join(try await call.resolve(call.path("roomIdOrAlias")), reason)
    }
}

/// `POST /_matrix/client/v3/rooms/{roomId}/join`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidjoin>
extension Endpoint {
    static let join = Endpoint(.post, "/rooms/{roomId}/join", rate: .join) { call in
        let reason = try call.optionalBody().text("reason")
        return try await call.join(try call.roomID(), reason)
    }
}

extension Call {
    fileprivate func join(_ roomID: RoomID, _ reason: String?) async throws -> Reply {
        let room = try await room(roomID)
        let member = try await ownAccount().member()
        var content = MemberContents(.join, of: member, reason: reason)
        content.authoriser = try await authoriser(of: room)
        return try await change(
            MembershipChange(roomID: roomID, target: user, content: content)
        ).roomReply
    }

    /// For a restricted room, returns a member who may authorise the join, if the caller is in one
    /// of the allowed rooms. The command carries this user, and the room's leader checks the
    /// remaining rules.
    func authoriser(of room: RoomView) async throws -> UserID? {
        let rules = try room.joinRules()
        guard rules.rule?.isRestricted == true else { return nil }
        switch try room.membership(of: user) {
        case .join, .invite, .ban: return nil
        case .leave, .knock: break
        }
        guard try await isInAny(of: rules.allowedRooms), let power = try room.power() else {
            return nil
        }
        let candidates =
            [power.create.sender] + power.create.additionalCreators
            + (power.levels?.users.keys.sorted() ?? [])
        for candidate in candidates
        where power.permitsAuthorisingJoins(candidate)
            && candidate.serverName == settings.serverName
        {
            if try room.membership(of: candidate) == .join { return candidate }
        }
        // If the default power level is sufficient, any member qualifies.
        let any = try room.firstJoined { user in
            user.serverName == settings.serverName && power.permitsAuthorisingJoins(user)
        }
        if let any { return any }
        throw MatrixError(
            .unableToGrantJoin,
            "Cannot join the room because no member on this server has permission to invite users"
        )
    }

    private func isInAny(of rooms: [RoomID]) async throws -> Bool {
        let known = rooms.prefix(100)
        let view = try await gateway.reading.latest(known)
        return try known.contains { try view.room($0)?.membership(of: user) == .join }
    }
}
