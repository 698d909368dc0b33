import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries
import RoomEvents

/// `POST /_matrix/client/v3/join/{roomIdOrAlias}`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3joinroomidoralias>
extension Endpoint {
    static let joinByAlias = Endpoint(
        .post,
        "/join/{roomIdOrAlias}",
        by: .userOrService,
        counts: .request,
        rate: .join
    ) { call in
        let reason = try call.optionalBody().text("reason")
        let roomID = try await call.with(.confirmedIfReachable).resolve(call.path("roomIdOrAlias"))
        return try await call.join(roomID, reason)
    }
}

/// `POST /_matrix/client/v3/rooms/{roomId}/join`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidjoin>
extension Endpoint {
    static let join = Endpoint(
        .post,
        "/rooms/{roomId}/join",
        by: .userOrService,
        counts: .request,
        rate: .join
    ) { call in
        let reason = try call.optionalBody().text("reason")
        return try await call.join(try call.roomID(), reason)
    }
}

extension Call {
    /// Returns a room and the caller's profile for a member event.
    ///
    /// In a multi-region cluster, both can come from the local replica. The room's leader applies
    /// the authorisation rules again, and the account's leader undoes a deactivated user's join.
    func roomAndOwnMember(_ roomID: RoomID) async throws -> (room: RoomView, member: Member) {
        try await locally { call in
            let view = try await call.latest(roomID, call.user)
            return (try view.existingRoom(roomID), try view.ownAccount(call.user).member())
        }
    }

    fileprivate func join(_ roomID: RoomID, _ reason: String?) async throws -> Reply {
        let (room, member) = try await roomAndOwnMember(roomID)
        try await inheritPersonalSettings(in: room, roomID)
        let content = MemberContents(.join, of: member, reason: reason)
        var join = MembershipChange(roomID: roomID, target: user, content: content)
        let allowedRooms = try room.roomsThatAdmit(user)
        var rejection: MatrixError?
        if allowedRooms.isEmpty {
            do throws(MatrixError) {
                return try await change(join).roomReply
            } catch {
                // The room may have become restricted since the local replica's state.
                guard error.code == .forbidden else { throw error }
                rejection = error
            }
        }
        let permit = try await permitToJoin(roomID, expecting: allowedRooms)
        if let rejection, permit == nil { throw rejection }
        (join.content.authoriser, join.condition) = (permit?.authoriser, permit?.condition)
        return try await change(join).roomReply
    }

    /// For a restricted room, returns a member who may authorise the join, if the caller is in one
    /// of the allowed rooms. The command carries this user, and the room's leader checks the
    /// remaining rules. If the caller is in the allowed rooms only through groups, the condition
    /// lets those groups manage the new membership too.
    ///
    /// The leader cannot check the allowed rooms, so these reads are always linearizable.
    ///
    /// - Parameter expected: The allowed rooms, if they are known from an earlier read. They then
    ///   share the read barrier of the room.
    func permitToJoin(
        _ roomID: RoomID,
        expecting expected: [RoomID] = []
    ) async throws -> (authoriser: UserID, condition: AdmitMember.Condition?)? {
        var view = try await gateway.reading.latest([roomID] + expected)
        let room = try view.existingRoom(roomID)
        let allowedRooms = try room.roomsThatAdmit(user)
        guard !allowedRooms.isEmpty else { return nil }
        if allowedRooms != expected { view = try await gateway.reading.latest(allowedRooms) }
        let sources = try allowedRooms.compactMap { try view.room($0) }
            .filter { try $0.membership(of: user) == .join }
            .map { try $0.linkedRoom(admitting: user) }
        guard !sources.isEmpty, let power = try room.power() else { return nil }
        let condition = sources.contains(nil) ? nil : sources[0].map(AdmitMember.Condition.groupOf)
        let candidates =
            [power.create.sender] + power.create.additionalCreators
            + (power.levels?.users.keys.sorted() ?? [])
        for candidate in candidates
        where power.permitsAuthorisingJoins(candidate)
            && candidate.serverName == settings.serverName
        {
            if try room.membership(of: candidate) == .join { return (candidate, condition) }
        }
        // If the default power level is sufficient, any member qualifies.
        let any = try room.firstJoined { user in
            user.serverName == settings.serverName && power.permitsAuthorisingJoins(user)
        }
        if let any { return (any, condition) }
        throw MatrixError(
            .unableToGrantJoin,
            "Cannot join the room because no member on this server has permission to invite users"
        )
    }
}

extension RoomView {
    /// Returns up to 100 rooms whose members may join this restricted room. The list is empty if
    /// the room is not restricted, or if the user's membership already decides about a join.
    fileprivate func roomsThatAdmit(_ user: UserID) throws -> [RoomID] {
        let rules = try joinRules()
        guard rules.rule?.isRestricted == true else { return [] }
        switch try membership(of: user) {
        case .join, .invite, .ban: return []
        case .leave, .knock: return Array(rules.allowedRooms.prefix(100))
        }
    }
}
