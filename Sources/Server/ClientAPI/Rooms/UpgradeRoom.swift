import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// `POST /_matrix/client/v3/rooms/{roomId}/upgrade`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3roomsroomidupgrade>
///
/// The new room is complete before the old room points to it. A retry after a lost response or a
/// node failure returns the same room and completes the transfer.
extension Endpoint {
    static let upgradeRoom = Endpoint(
        .post,
        "/rooms/{roomId}/upgrade",
        rate: .createRoom
    ) { call in
        let roomID = try call.roomID()
        let body = try call.body()
        guard let version = RoomVersion(rawValue: try body.requiredText("new_version")) else {
            throw MatrixError(
                .unsupportedRoomVersion,
                "This server does not support the requested room version"
            )
        }
        let creators = try NewRoomRequest.additionalCreators(in: body)
        let power = try await call.room(roomID).power()
        guard
            power?.permits(call.user, sending: RoomUpgradePlan.tombstone.raw, isState: true) == true
        else { throw MatrixError.forbidden("You do not have permission to upgrade this room") }
        let transferable = try await call.latest(roomID)
            .transferableState(of: roomID, types: RoomUpgradePlan.types, by: call.requester)
        let replacement: RoomID
        if let known = try await call.replacement(of: roomID, transferable, version) {
            replacement = known
        } else {
            let plan = RoomUpgradePlan(of: roomID, transferable, to: version, by: call.user)
            // The new room stays in the partition, and thus in the region, of the old room.
            let partition = call.partition(of: roomID)
            replacement = try await call.createReplacement(plan, creators, in: partition)
            try await call.sendStateEvent(
                RoomUpgradePlan.tombstone,
                JSONValue.object([
                    .init("body", "This room has been replaced"),
                    .init("replacement_room", .string(replacement.raw)),
                ]).canonicalContent(),
                in: roomID
            )
        }
        try await call.transfer(transferable, from: roomID, to: replacement)
        return Reply { $0.member("replacement_room", replacement) }
    }
}

extension Call {
    /// Returns the room with which the caller has already replaced this room, if any.
    fileprivate func replacement(
        of roomID: RoomID,
        _ transferable: TransferableState,
        _ version: RoomVersion
    ) async throws -> RoomID? {
        guard let text = transferable.state(RoomUpgradePlan.tombstone)?["replacement_room"]?.string,
            let replacement = RoomID(text),
            let room = try await latest(replacement).room(replacement), room.version == version,
            try room.membership(of: user) == .join, try room.power()?.create.creator == user
        else { return nil }
        let creation = try await latest(replacement).transferableState(
            of: replacement,
            types: [],
            by: requester
        ).creation
        return creation["predecessor"]?["room_id"]?.string.flatMap { RoomID($0) } == roomID
            ? replacement : nil
    }

    fileprivate func createReplacement(
        _ plan: RoomUpgradePlan,
        _ creators: [UserID],
        in partition: PartitionID
    ) async throws -> RoomID {
        var request = try NewRoomRequest(
            .emptyObject,
            defaultVersion: plan.version,
            server: settings.serverName,
            limits: settings.limits
        )
        request.creationContent = plan.creation
        if plan.version.creatorsAreAboveLevels { request.additionalCreators = creators }
        let states = plan.states
        request.initialState = Array(states.prefix(RoomUpgradePlan.initialStatesMax))
        request.powerLevels = plan.levels?.first.serialized()
        var last: [EventIntent] = []
        if let levels = plan.levels, levels.first != levels.lasting {
            last.append(
                EventIntent(
                    type: "m.room.power_levels",
                    stateKey: "",
                    content: try levels.lasting.canonicalContent()
                )
            )
        }
        let result = try await makeRoom(request, in: [partition], last: last)
        guard case .room(let replacement) = result else { throw MatrixError.internalError }
        for state in states.dropFirst(RoomUpgradePlan.initialStatesMax) {
            try await sendStateEvent(
                state.type,
                state.content,
                for: state.stateKey,
                in: replacement
            )
        }
        for user in plan.banned {
            try await change(
                MembershipChange(roomID: replacement, target: user, content: MemberContents(.ban))
            )
        }
        return replacement
    }

    /// Moves the aliases and the directory listing to the new room, and mutes the old room. Steps
    /// that the old room does not permit the caller are skipped.
    fileprivate func transfer(
        _ transferable: TransferableState,
        from old: RoomID,
        to new: RoomID
    ) async throws {
        func attempt(_ part: () async throws -> Void) async throws {
            do { try await part() } catch let error as MatrixError where error.status < 500 {}
        }
        for alias in transferable.aliases {
            try await attempt {
                try await perform(
                    .moveAlias(MoveAlias(alias: alias, from: old, to: new)),
                    in: partition(of: alias)
                )
            }
        }
        let type: ByteString = "m.room.canonical_alias"
        if let names = transferable.state(type), names != [:] {
            try await attempt {
                try await sendStateEvent(type, try names.canonicalContent(), in: new)
            }
            try await attempt { try await sendStateEvent(type, Array("{}".utf8), in: old) }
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
        guard let levels = RoomUpgradePlan.muted(transferable.state("m.room.power_levels")) else {
            return
        }
        try await attempt {
            try await sendStateEvent("m.room.power_levels", try levels.canonicalContent(), in: old)
        }
    }
}
