import GatewayCore
import HTTPService
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Queries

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
    /// Creates a room.
    ///
    /// - Parameter last: Events to append after the requested ones.
    func makeRoom(
        _ request: NewRoomRequest,
        last: [EventIntent] = []
    ) async throws -> CommandResult {
        try countRoom(inviting: request.invitees.count)
        let creator = try await ownAccount().member()
        var invitees: [Member] = []
        for user in request.invitees { invitees.append(try await account(user).member()) }
        let events = try RoomDraft(request, creator: creator, invitees: invitees).events() + last
        // Up to room version 11, the server chooses the room ID. From version 12 it is the hash of
        // the create event, and the partition's leader finds an ID that maps to its partition.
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
            // Release the alias after a definite failure. If the outcome is unknown, the
            // reservation is left to expire.
            if let alias = request.alias, error.status < 500 {
                _ = try? await perform(
                    .removeAlias(RemoveAlias(alias: alias)),
                    in: partition(of: alias)
                )
            }
            // A forbidden error here means that the requested events are inconsistent, not that the
            // user lacks permission.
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
    /// Charges a new room and its invitations to the user's daily limits.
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
