import MatrixModel
package import Primitives

extension AwaitMedia {
    /// The maximum number of pending uploads for one user.
    package static let perUserMax = 100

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
