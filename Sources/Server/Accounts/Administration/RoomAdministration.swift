package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Reading

/// What the operator does to rooms.
package struct RoomAdministration: Sendable {
    private let gateway: Gateway

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Destroys the key of a room: what was said there is gone for everybody, with the files that its people uploaded for it.
    package func shred(_ roomID: RoomID) async throws {
        let view = try await gateway.reading.latest([roomID])
        guard let room = try view.room(roomID) else {
            throw MatrixError.notFound("Room \(roomID) does not exist.")
        }
        // Later nobody could read what they are.
        for (sender, files) in try view.mediaNamed(in: roomID) {
            // A sender names others' files, too: those stay.
            try await gateway.removeMedia(of: sender) { files.contains(ByteString($0.id.text)) }
        }
        _ = try await gateway.perform(.destroyKeys(DestroyKeys([room.keyID])), in: .keys)
    }
}
