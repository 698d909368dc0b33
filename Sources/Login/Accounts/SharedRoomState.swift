import Blobs
import Commands
import Encryption
import GatewayCore
import Homeserver
import MatrixModel
import Media
import Primitives
import Projections
import Queries

/// A service that keeps the names, avatars and other settings of rooms when their sender is erased.
struct SharedRoomState: Sendable {
    private static let avatarBytesMax: UInt64 = 10 << 20
    /// The limit on the copies for one user, who must not be able to delay an erasure.
    private static let copiedBytesMax: UInt64 = 128 << 20

    let gateway: Gateway
    let media: MediaLibrary?

    /// Sends a user's shared room state again from the server's account.
    func preserve(sentBy user: UserID) async throws {
        let (ids, view) = try await gateway.reading.roomsEverEntered(by: user)
        var budget = Self.copiedBytesMax
        for roomID in ids {
            guard let room = try view.room(roomID) else { continue }
            for eventID in try room.sharedState(sentBy: user) {
                var change = AdministerRoom.Change.resend(eventID)
                if let id = try room.avatarFile(setBy: eventID),
                    let row = try await gateway.reading.mediaRow(id), row.userID == user,
                    let file = try gateway.reading.media(id, row)
                {
                    guard !file.isQuarantined, file.media.size <= min(budget, Self.avatarBytesMax)
                    else { continue }
                    budget -= file.media.size
                    guard let url = try await copy(file) else { continue }
                    change = .replaceAvatar(eventID, url: url)
                }
                do throws(MatrixError) {
                    try await gateway.commands.administer(roomID, change)
                } catch {
                    guard error.isLastingRefusal else { throw error }
                }
            }
        }
    }

    /// Stores a file again for the server's account, with a new key and without its name.
    ///
    /// - Returns: The URL of the copy, or nil if the file is lost or there is no space for it.
    private func copy(_ file: MediaView) async throws -> String? {
        guard let media else { return nil }
        let key = SecretKey(drawnBy: gateway.node.random)
        do {
            let owner = try await ServerNotices(gateway).noticesUser(named: "").userID
            let partition = gateway.node.partition(of: owner)
            let id = MediaID(in: partition, random: gateway.node.random(MediaID.randomCount))
            let reader = try await media.open(file.stored, with: file.key).complete()
            var writer = try media.begin(under: key)
            if reader.size > 0 { try writer.append(reader.read(0..<reader.size)) }
            let blob = try writer.finish()
            let holders = try await media.replicate(blob, for: partition)
            let command = StoreMedia(
                userID: owner,
                mediaID: id.text,
                isAwaited: false,
                blob: blob,
                size: file.media.size,
                details: MediaDetails(key: key.exposedBytes, type: file.type, name: "")
            )
            _ = try await gateway.perform(.storeMedia(command), in: partition)
            _ = try await gateway.reading.mediaRow(id, .linearizable)
            try await media.replicate(blob, for: partition, heldBy: holders)
            return "mxc://\(gateway.settings.serverName)/\(id.text)"
        } catch {
            if (error as? BlobError)?.cause == .unavailable {
                throw MatrixError.unavailable("The media store is unavailable. Try again later.")
            }
            if (error as? MatrixError)?.isLastingRefusal == false { throw error }
            return nil
        }
    }
}

extension MatrixError {
    /// Whether the request, a limit or a full disk caused the error, so that a retry would not help.
    var isLastingRefusal: Bool { status < 500 || self == .storageFull }
}
