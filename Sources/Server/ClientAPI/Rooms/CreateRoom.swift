import GatewayCore
import HTTPService
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Reading

/// `POST /_matrix/client/v3/createRoom`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3createroom>
extension Endpoint {
    static let createRoom = Endpoint(.post, "/createRoom", rate: .createRoom) { call in
        var request = try NewRoomRequest(
            try call.optionalBody(),
            defaultVersion: call.settings.defaultRoomVersion,
            server: call.settings.serverName,
            limits: call.settings.limits
        )
        request.encrypt(by: call.settings.newRoomEncryption)
        return try await call.makeRoom(request).roomReply
    }
}

extension Call {
    /// - Parameter last: what is recorded after all that was asked for.
    func makeRoom(
        _ request: NewRoomRequest,
        last: [EventIntent] = []
    ) async throws -> CommandAnswer {
        try countRoom(inviting: request.invitees.count)
        let creator = try await ownAccount().member()
        var invitees: [Member] = []
        for user in request.invitees { invitees.append(try await account(user).member()) }
        let events = try RoomDraft(request, creator: creator, invitees: invitees).events() + last
        // Up to version 11 the ID is ours to choose; from 12 on it comes from the create event,
        // and the leader of a partition finds one that belongs there.
        let minted =
            request.version.roomIDIsCreateHash
            ? nil : mintRoomID(gateway.node.random(15), settings.serverName)
        let home =
            minted.map { partition(of: $0) }
            ?? gateway.node.map.all.randomElement() ?? .control
        if let alias = request.alias {
            try await perform(
                .reserveAlias(
                    ReserveAlias(
                        alias: alias,
                        roomID: minted ?? RoomID(trusted: "!\(gateway.node.mintCommandID())"),
                        creator: user,
                        confirm: false
                    )
                ),
                in: partition(of: alias)
            )
        }
        do throws(MatrixError) {
            return try await perform(
                .createRoom(
                    CreateRoom(
                        creator: creator,
                        version: request.version,
                        roomID: minted,
                        events: events,
                        isPublic: request.isPublished,
                        alias: request.alias,
                        isDirect: request.isDirect
                    )
                ),
                in: home
            )
        } catch {
            // Refused for good, there is no room to hold the alias for. What is not known to have
            // failed keeps it until the reservation runs out.
            if let alias = request.alias, error.status < 500 {
                _ = try? await perform(
                    .removeAlias(RemoveAlias(alias: alias)),
                    in: partition(of: alias)
                )
            }
            // The events do not fit together: the request is at fault, not who makes it.
            throw error.code == .forbidden
                ? MatrixError(.invalidRoomState, error.message) : error
        }
    }

    private func mintRoomID(_ random: [UInt8], _ server: String) -> RoomID {
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)
        let local = random.map { letters[Int($0) % letters.count] }
        return RoomID(trusted: "!\(String(decoding: local, as: UTF8.self)):\(server)")
    }
}

extension Call {
    /// Counts a room, and who is invited to it, against what one user may do in a day.
    fileprivate func countRoom(inviting count: Int) throws(MatrixError) {
        try countInvitations(count)
        let now = MonotonicTime.now
        guard gateway.limiter.take(.roomsPerDay, user, now: now) == nil else {
            throw .dailyLimit("rooms created")
        }
    }

    func countInvitations(_ count: Int) throws(MatrixError) {
        guard count > 0 else { return }
        let now = MonotonicTime.now
        let cost = Double(count)
        guard gateway.limiter.take(.invitesPerDay, user, cost: cost, now: now) == nil else {
            throw .dailyLimit("invitations sent")
        }
    }
}

extension MatrixError {
    fileprivate static func dailyLimit(_ what: String) -> MatrixError {
        .limitReached("You have reached the daily limit on \(what). Try again later.")
    }
}
