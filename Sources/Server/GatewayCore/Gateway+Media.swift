import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
package import Queries

/// Removes uploaded files, either for one user or after erasure or expiry.
extension Gateway {
    /// Removes the files of a user that match `shouldRemove`, and returns how many were removed.
    @discardableResult
    package func removeMedia(
        of user: UserID,
        where shouldRemove: @Sendable (MediaListItem) -> Bool = { _ in true }
    ) async throws -> Int {
        var (last, count) = ("", 0)
        while true {
            let files = try await reading.latest([user])
                .media(of: user, after: last, limit: RemoveMedia.countMax)
            guard let end = files.last else { return count }
            last = end.id.text
            let ids = files.filter(shouldRemove).map(\.id.text)
            guard !ids.isEmpty else { continue }
            _ = try await perform(
                .removeMedia(RemoveMedia(userID: user, mediaIDs: ids)),
                in: node.map.partition(of: user)
            )
            count += ids.count
        }
    }

    /// Returns the media IDs of room avatars, which are exempt from the retention limit.
    package func roomAvatars() async throws -> Set<ByteString> {
        try await reading.latestOfAll().roomAvatars()
    }

    /// Removes the files of erased users and the files that are older than the retention limit.
    ///
    /// - Parameter partition: A partition that this node leads.
    /// - Parameter cutoff: Files created before this time are removed. Nil if files are kept
    ///   indefinitely.
    /// - Parameter spared: The files to keep in addition to each user's own avatar.
    package func removeExpiredMedia(
        in partition: PartitionID,
        before cutoff: WallTime?,
        sparing spared: Set<ByteString>
    ) async throws {
        for user in try reading.usersWithMedia(in: partition) {
            guard let account = try await account(user) else { continue }
            if reading.isErased(account) {
                try await removeMedia(of: user)
            } else if let cutoff {
                let view = try await reading.latest([user])
                guard try view.hasMedia(of: user, before: cutoff) else { continue }
                let avatar = try view.avatarMediaIDs(of: user)
                try await removeMedia(of: user) { file in
                    let id = ByteString(file.id.text)
                    return file.row.createdAt < cutoff && !spared.contains(id)
                        && !avatar.contains(id)
                }
            }
        }
    }
}
