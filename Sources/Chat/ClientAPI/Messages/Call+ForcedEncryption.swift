import GatewayCore
import MatrixModel
import MatrixRules
import Primitives
import Queries

extension Call {
    /// Throws if `server.encrypt_new_rooms` forbids an `m.room.encryption` event in a room.
    func checkEnablingEncryption(_ content: JSONView, in roomID: RoomID) async throws {
        try policies.newRoomEncryption.checkAlgorithm(in: content)
        guard policies.newRoomEncryption == .never,
            try await latest(roomID).room(roomID)?.isEncrypted() != true
        else { return }
        throw MatrixError.forbidden(
            "This server does not allow end-to-end encryption in further rooms (server.encrypt_new_rooms)."
        )
    }

    /// Throws if new join rules would turn a public room into the unencrypted private room that
    /// `server.encrypt_new_rooms` forbids.
    ///
    /// Encryption cannot be disabled, so the result also holds for an event that is sent later. The
    /// check ignores the caller's membership, which can change until then.
    func checkEncryption(under rules: JoinRules, in roomID: RoomID) async throws {
        guard policies.newRoomEncryption.includes(.privateChat), rules.rule != .public,
            let room = try await gateway.reading.latest([roomID]).room(roomID),
            try !room.isEncrypted(), try room.power()?.create.roomType != "m.space",
            // The replacement in a room upgrade receives its join rules last.
            try room.joinRules().rule == .public || room.stateEventID("m.room.join_rules") == nil
        else { return }
        throw MatrixError.forbidden(
            "This server requires end-to-end encryption in rooms that are not public (server.encrypt_new_rooms). Enable encryption in the room, and then change who can join."
        )
    }

    /// Throws if `server.encrypt_new_rooms` forbids an unencrypted event of this type in a room.
    func checkEncryption(of type: ByteString, in roomID: RoomID) async throws {
        guard policies.newRoomEncryption.mayForbid(type),
            let room = try await latest(roomID).room(roomID),
            try room.membership(of: user) == .join
        else { return }
        if try room.isEncrypted() {
            throw MatrixError.forbidden(
                "This server accepts only encrypted messages in an encrypted room (server.encrypt_new_rooms). Use a client with end-to-end encryption."
            )
        }
        // A space is exempt from encryption, so it must not serve as an unencrypted chat room.
        if policies.newRoomEncryption.includes(.privateChat),
            try room.power()?.create.roomType == "m.space",
            try policies.newRoomEncryption == .all || room.joinRules().rule != .public
        {
            throw MatrixError.forbidden(
                "This server accepts no unencrypted messages in a space (server.encrypt_new_rooms). Send the message to a room."
            )
        }
    }
}
