import GatewayCore
import MatrixModel
import MatrixRules
import Primitives
import Queries

extension Call {
    /// Throws if `server.encrypt_new_rooms` forbids an unencrypted event of this type in a room.
    func checkEncryption(of type: ByteString, in roomID: RoomID) async throws {
        guard settings.newRoomEncryption.mayForbid(type),
            let room = try await latest(roomID).room(roomID),
            try room.membership(of: user) == .join
        else { return }
        if try room.isEncrypted() {
            throw MatrixError.forbidden(
                "This server accepts only encrypted messages in an encrypted room (server.encrypt_new_rooms). Use a client with end-to-end encryption."
            )
        }
        // A space is exempt from encryption, so it must not serve as an unencrypted chat room.
        if settings.newRoomEncryption == .all, try room.power()?.create.roomType == "m.space" {
            throw MatrixError.forbidden(
                "This server accepts no unencrypted messages in a space (server.encrypt_new_rooms). Send the message to a room."
            )
        }
    }
}
