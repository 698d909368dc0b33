import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Primitives
import Reading

/// `POST /_matrix/client/v3/rooms/{roomId}/upgrade`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3roomsroomidupgrade>
///
/// The new room stands complete before the old one points to it. Whoever asks again, because an answer was lost or
/// a node failed in between, gets the same room, and what had not moved yet does.
extension Endpoint {
    static let upgradeRoom = Endpoint(
        .post,
        "/rooms/{roomId}/upgrade",
        rate: .createRoom
    ) { call in
        let roomID = try call.roomID()
        let body = try call.body()
        guard let version = RoomVersion(rawValue: try body.needText("new_version")) else {
            throw MatrixError(
                .unsupportedRoomVersion,
                "This server does not support the requested room version"
            )
        }
        let creators = try NewRoomRequest.additionalCreators(in: body)
        let power = try await call.room(roomID).power()
        guard power?.permits(call.user, sending: Succession.tombstone.raw, isState: true) == true
        else { throw MatrixError.forbidden("You do not have permission to upgrade this room") }
        let legacy = try await call.latest(roomID)
            .legacy(of: roomID, types: Succession.types, by: call.requester)
        let heir: RoomID
        if let known = try await call.heir(of: roomID, legacy, version) {
            heir = known
        } else {
            let succession = Succession(of: roomID, legacy, to: version, by: call.user)
            heir = try await call.makeHeir(succession, creators)
            try await call.record(
                Succession.tombstone,
                JSONValue.object([
                    .init("body", "This room has been replaced"),
                    .init("replacement_room", .string(heir.raw)),
                ]).canonicalContent(),
                in: roomID
            )
        }
        try await call.hand(legacy, from: roomID, to: heir)
        return Reply { $0.member("replacement_room", heir) }
    }
}

extension Call {
    /// The room that the caller has put in this one's place before.
    fileprivate func heir(
        of roomID: RoomID,
        _ legacy: RoomLegacy,
        _ version: RoomVersion
    ) async throws -> RoomID? {
        guard let text = legacy.state(Succession.tombstone)?["replacement_room"]?.string,
            let heir = RoomID(text),
            let room = try await latest(heir).room(heir), room.version == version,
            try room.membership(of: user) == .join, try room.power()?.create.creator == user
        else { return nil }
        let creation = try await latest(heir).legacy(of: heir, types: [], by: requester).creation
        return creation["predecessor"]?["room_id"]?.string.flatMap { RoomID($0) } == roomID
            ? heir : nil
    }

    fileprivate func makeHeir(_ succession: Succession, _ creators: [UserID]) async throws -> RoomID
    {
        var request = try NewRoomRequest(
            .emptyObject,
            defaultVersion: succession.version,
            server: settings.serverName,
            limits: settings.limits
        )
        request.creationContent = succession.creation
        if succession.version.creatorsAreAboveLevels { request.additionalCreators = creators }
        let states = succession.states
        request.initialState = Array(states.prefix(Succession.statesAtOnce))
        request.powerLevels = succession.levels?.first.serialized()
        var last: [EventIntent] = []
        if let levels = succession.levels, levels.first != levels.lasting {
            last.append(
                EventIntent(
                    type: "m.room.power_levels",
                    stateKey: "",
                    content: try levels.lasting.canonicalContent()
                )
            )
        }
        guard case .room(let heir) = try await makeRoom(request, last: last) else {
            throw MatrixError.internalError
        }
        for state in states.dropFirst(Succession.statesAtOnce) {
            try await record(state.type, state.content, for: state.stateKey, in: heir)
        }
        for user in succession.banned {
            try await change(
                MembershipChange(roomID: heir, target: user, content: MemberContents(.ban))
            )
        }
        return heir
    }

    /// Moves what people find the room by, and asks them to go on in the new one. The old room may refuse parts of
    /// that to who may replace it: then they stay.
    fileprivate func hand(_ legacy: RoomLegacy, from old: RoomID, to new: RoomID) async throws {
        func attempt(_ part: () async throws -> Void) async throws {
            do { try await part() } catch let error as MatrixError where error.status < 500 {}
        }
        for alias in legacy.aliases {
            try await attempt {
                try await perform(
                    .moveAlias(MoveAlias(alias: alias, from: old, to: new)),
                    in: partition(of: alias)
                )
            }
        }
        let type: ByteString = "m.room.canonical_alias"
        if let names = legacy.state(type), names != [:] {
            try await attempt { try await record(type, try names.canonicalContent(), in: new) }
            try await attempt { try await record(type, Array("{}".utf8), in: old) }
        }
        if try await room(old).isPublished() {
            for (room, isPublic) in [(new, true), (old, false)] {
                try await attempt {
                    try await perform(
                        .publishRoom(PublishRoom(roomID: room, userID: user, isPublic: isPublic)),
                        in: partition(of: room)
                    )
                }
            }
        }
        guard let levels = Succession.muted(legacy.state("m.room.power_levels")) else { return }
        try await attempt {
            try await record("m.room.power_levels", try levels.canonicalContent(), in: old)
        }
    }
}
