import MatrixModel
package import Primitives

extension SpendOnce {
    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let spent = try decider.rows.spentCodes(of: userID).unexpired(at: context.now)
        guard name.expiresAt > context.now, !spent.contains(name.name),
            try decider.rows.account(userID)?.isDeactivated == false
        else {
            return .rejected(.forbidden("This credential has expired or has already been used"))
        }
        guard spent.count < SpendCode.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        return .append([.codesSpent(CodesSpent(userID: userID, codes: spent + [name]))], .done)
    }
}
