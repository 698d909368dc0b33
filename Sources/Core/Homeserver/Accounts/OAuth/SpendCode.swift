import MatrixModel
package import Primitives

extension SpendCode {
    /// The maximum number of unexpired names that this command and `SpendOnce` store for one user.
    package static let perUserMax = 100

    package var scopes: [ByteString] { device.scopes }

    package var account: ByteString? { ByteString(device.userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = context.now
        let spent = try decider.rows.spentCodes(of: device.userID).unexpired(at: now)
        guard code.expiresAt > now, !spent.contains(code.name),
            try decider.passwordVersion(of: device.userID) == passwordVersion
        else {
            return .rejected(
                .forbidden(
                    "The authorization code has expired or has already been used. Log in again."
                )
            )
        }
        guard spent.count < Self.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        let decision = try device.decide(in: &decider, context)
        guard case .append(let added, let result) = decision else { return decision }
        let all = CodesSpent(userID: device.userID, codes: spent + [code])
        return .append([.codesSpent(all)] + added, result)
    }
}
