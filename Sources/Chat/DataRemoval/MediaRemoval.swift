package import Commands
package import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import Queries

/// The treatment of files that a legal hold preserves when their removal is requested.
package enum HeldFilePolicy: Sendable {
    /// The removal fails.
    case refuse
    /// The held files are quarantined, and are removed after the hold is lifted.
    case removeLater
    /// The held files are skipped.
    case keep
}

/// The files of an erased room that were not deleted.
package struct RemainingFiles: Sendable {
    /// The files that are used elsewhere.
    package var kept: Set<MediaID> = []
    /// The files that a legal hold preserves, or that an encrypted message may use.
    package var quarantined: Set<MediaID> = []

    package init() {}
}

/// A service that removes uploaded files, either for one user or after erasure or expiry.
package struct MediaRemoval: Sendable {
    private let commands: CommandClient
    private let references = HeldReferences()

    package init(_ commands: CommandClient) {
        self.commands = commands
    }

    /// Removes the files of a user that match `shouldRemove`, and returns how many were removed.
    @discardableResult
    package func removeMedia(
        of user: UserID,
        ifHeld policy: HeldFilePolicy = .keep,
        where shouldRemove: @Sendable (MediaListItem) -> Bool = { _ in true }
    ) async throws -> Int {
        var (last, count) = ("", 0)
        while true {
            let files = try await commands.reading.latest([user])
                .media(of: user, after: last, limit: RemoveMedia.countMax)
            guard let end = files.last else { return count }
            last = end.id.text
            let ids = files.filter(shouldRemove).map(\.id.text)
            guard !ids.isEmpty else { continue }
            count += try await removeFiles(ids, of: user, ifHeld: policy)
        }
    }

    /// Removes up to `RemoveMedia.countMax` files of a user, and returns how many were removed.
    package func removeFiles(
        _ ids: [String],
        of user: UserID,
        ifHeld policy: HeldFilePolicy
    ) async throws -> Int {
        let partition = commands.node.partition(of: user)
        var count = 0
        try await LegalHolds(commands).checkingHolds(toDeleteIn: partition) { holds, index in
            let held = try holds.rooms(preserving: ids, of: user, cache: references)
            if policy == .refuse, !held.isEmpty {
                throw MatrixError.forbidden(
                    """
                    Cannot delete files of \(user) that a legal hold preserves. Block them with \
                    `warbler media quarantine`, or lift the hold first.
                    """
                )
            }
            if policy == .removeLater, !held.isEmpty {
                let command = DeferMediaPurge(userID: user, mediaIDs: held.keys.sorted().map(\.raw))
                _ = try await commands.perform(.deferMediaPurge(command), in: partition)
            }
            let free = ids.filter { held[ByteString($0)] == nil }
            guard !free.isEmpty else { return }
            // A new hold cannot fence a region that was cut off during the search for references.
            if !commands.node.map.isShared(partition),
                try await !Set(commands.reading.legalHolds().holds.map(\.name))
                    .isSubset(of: holds.holds.map(\.name))
            {
                throw MatrixError.changedMeanwhile
            }
            let command = RemoveMedia(userID: user, mediaIDs: free, checkedAt: index)
            _ = try await commands.perform(.removeMedia(command), in: partition)
            count = free.count
        }
        return count
    }

    /// Removes the files of a room that is being erased, unless they are used elsewhere or a legal
    /// hold preserves them. Files that an encrypted message may use are only quarantined.
    ///
    /// - Parameter files: The media IDs by uploader.
    package func removeUnsharedMedia(
        _ files: [UserID: Set<ByteString>],
        of roomID: RoomID
    ) async throws -> RemainingFiles {
        let unused = try await commands.reading.media(files, unusedOutside: roomID)
        var remaining = RemainingFiles()
        for (user, ids) in files {
            let unshared = ids.intersection(unused.ids)
            if unused.isCertain, !unshared.isEmpty {
                try await removeMedia(of: user, ifHeld: .removeLater) {
                    unshared.contains(ByteString($0.id.text))
                }
            }
            for file in try await commands.reading.latest([user]).media(of: user, limit: .max) {
                if unshared.contains(ByteString(file.id.text)) {
                    remaining.quarantined.insert(file.id)
                    guard !file.row.isQuarantined else { continue }
                    let command = QuarantineMedia(mediaID: file.id.text, isQuarantined: true)
                    _ = try await commands.perform(
                        .quarantineMedia(command),
                        in: commands.node.partition(of: user)
                    )
                } else if ids.contains(ByteString(file.id.text)) {
                    remaining.kept.insert(file.id)
                }
            }
        }
        return remaining
    }

    /// Returns the media IDs of room avatars, which are exempt from the retention limit.
    package func roomAvatars() async throws -> Set<ByteString> {
        try await commands.reading.latestOfAll().roomAvatars()
    }

    /// Removes the files of erased users, the files whose removal a legal hold had deferred, and
    /// the files that are older than the retention limit.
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
        for user in try commands.reading.usersWithMedia(in: partition) {
            guard let account = try await commands.account(user) else { continue }
            let deferred = try commands.reading.deferredPurges(of: user)
            if !deferred.isEmpty {
                try await removeMedia(of: user) { deferred.contains(ByteString($0.id.text)) }
            }
            if commands.reading.isErased(account) {
                try await removeMedia(of: user)
            } else if let cutoff {
                let view = try await commands.reading.latest([user])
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
