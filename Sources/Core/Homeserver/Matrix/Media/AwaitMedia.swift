package import MatrixModel
package import Primitives

/// A command that reserves a media ID for a later upload.
package struct AwaitMedia: UserCommand {
    /// The maximum number of pending uploads for one user.
    package static let perUserMax = 100

    package var userID: UserID
    package var mediaID: String
    package var until: WallTime
    package init(userID: UserID, mediaID: String, until: WallTime) {
        self.userID = userID
        self.mediaID = mediaID
        self.until = until
    }

    package static var kind: UInt8 { 110 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(mediaID)
        writer.varint(until)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaID = try reader.string()
        until = try reader.wallTime()
    }

    static func scope(of user: UserID) -> ByteString { "\(user)\u{0}media" }
    package var scopes: [ByteString] { [Self.scope(of: userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, _ in
            let awaited = try decider.rows.mediaUsage(of: userID).awaited
            let now = context.now
            let expired = awaited.filter { $0.until <= now }
            guard awaited.count - expired.count < Self.perUserMax else {
                let first = awaited.filter { $0.until > now }.map(\.until).min() ?? now
                return .rejected(
                    .limitExceeded(
                        retryAfterMilliseconds: Int64(clamping: first.milliseconds(since: now))
                    )
                )
            }
            let fact = MediaAwaited(
                userID: userID,
                mediaID: mediaID,
                createdAt: now,
                until: until,
                expired: expired.map(\.mediaID)
            )
            return .append([.mediaAwaited(fact)], .done)
        }
    }
}
