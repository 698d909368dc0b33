package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Queries

/// Administrative operations on rooms.
package struct RoomAdministration: Sendable {
    private let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Erases a room for all users by destroying its room key, and removes the files that its
    /// members uploaded for it.
    package func shred(_ roomID: RoomID) async throws {
        let view = try await gateway.reading.latest([roomID])
        guard let room = try view.room(roomID) else {
            throw MatrixError.notFound("Room \(roomID) does not exist.")
        }
        // The files must be removed first, because the events that refer to them are unreadable
        // once the key is destroyed.
        for (sender, files) in try view.mediaReferenced(in: roomID) {
            // A sender can also refer to other users' files, which are kept.
            try await gateway.removeMedia(of: sender) { files.contains(ByteString($0.id.text)) }
        }
        _ = try await gateway.perform(.destroyKeys(DestroyKeys([room.keyID])), in: .keys)
    }
}
