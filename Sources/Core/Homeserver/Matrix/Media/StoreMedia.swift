package import MatrixModel
package import Primitives

extension StoreMedia {
    package var scopes: [ByteString] { [AwaitMedia.scope(of: userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let now = context.now
            let row = try decider.rows.media(mediaID)
            if let refusal = Self.refusal(of: userID, row, isAwaited: isAwaited, at: now) {
                return .rejected(refusal)
            }
            let used = try decider.rows.mediaUsage(of: userID)
            let limit = decider.limits.mediaBytes
            guard size <= limit, used.bytes <= limit - size,
                used.files < Self.filesMax(within: limit)
            else {
                return .rejected(.noMediaSpace)
            }
            let fact = MediaStored(
                userID: userID,
                mediaID: mediaID,
                storedAt: now,
                blob: blob,
                size: size,
                sealed: decider.encrypt(details.withVersion(), .media(userID, mediaID), key)
            )
            return .append([.mediaStored(fact)], .done)
        }
    }

    /// Returns the maximum number of files for a quota of `bytes`. Even an empty file uses a block
    /// and an inode on every node and in every backup.
    private static func filesMax(within bytes: UInt64) -> UInt64 { max(100, bytes / (64 << 10)) }

    /// Returns the error that prevents a user from uploading under an ID, or nil if the upload is
    /// allowed. This is also checked before the upload.
    package static func refusal(
        of userID: UserID,
        _ row: MediaRow?,
        isAwaited: Bool,
        at now: WallTime
    ) -> MatrixError? {
        guard let row else { return isAwaited ? .noMedia : nil }
        guard isAwaited, row.userID == userID else {
            return .forbidden("This media ID was created by another user")
        }
        switch row.content {
        case .awaited(let until): return now < until ? nil : .noMedia
        case .stored:
            return MatrixError(
                .cannotOverwriteMedia,
                "Content has already been uploaded for this media ID"
            )
        }
    }
}

extension MatrixError {
    package static let noMedia = MatrixError.notFound("Media not found")
    package static let noMediaSpace = MatrixError.limitReached(
        "You have reached your media storage quota on this server"
    )
}
