import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
package import Reading

extension Gateway {
    /// Removes files of a user, all or those that `isMeant` picks, and returns how many.
    @discardableResult
    package func removeMedia(
        of user: UserID,
        where isMeant: @Sendable (MediaLine) -> Bool = { _ in true }
    ) async throws -> Int {
        var (last, count) = ("", 0)
        while true {
            let lines = try await reading.latest([user])
                .media(of: user, after: last, limit: RemoveMedia.countMax)
            guard let end = lines.last else { return count }
            last = end.id.text
            let ids = lines.filter(isMeant).map(\.id.text)
            guard !ids.isEmpty else { continue }
            _ = try await perform(
                .removeMedia(RemoveMedia(userID: user, mediaIDs: ids)),
                in: node.map.partition(of: user)
            )
            count += ids.count
        }
    }

    /// Pictures of rooms: an age limit leaves them alone.
    package func picturesOfRooms() async throws -> Set<ByteString> {
        try await reading.latestOfAll().picturesOfRooms()
    }

    /// Removes what is over: files of who was erased, and those that are older than the server keeps any.
    ///
    /// - Parameters:
    ///   - partition: one that this node leads.
    ///   - moment: nil where files are kept for ever.
    ///   - spared: files that stay, beside the picture that their owner is known by.
    package func removeExpiredMedia(
        in partition: PartitionID,
        before moment: WallTime?,
        sparing spared: Set<ByteString>
    ) async throws {
        for user in try reading.usersWithMedia(in: partition) {
            guard let account = try await account(user) else { continue }
            if reading.isErased(account) {
                try await removeMedia(of: user)
            } else if let moment {
                let view = try await reading.latest([user])
                guard try view.hasMedia(of: user, before: moment) else { continue }
                let face = try view.picture(of: user)
                try await removeMedia(of: user) { file in
                    let id = ByteString(file.id.text)
                    return file.row.createdAt < moment && !spared.contains(id) && !face.contains(id)
                }
            }
        }
    }
}
