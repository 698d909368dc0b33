package import MatrixModel
package import Primitives

extension CreateBridgedAccount {
    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.createAccount(userID, context) { _, _ in
            [.accountLocked(AccountLocked(userID: userID, locks: .bridged))]
        }
    }
}

extension AdoptLostAccount {
    private var reactivation: ReactivateAccount { ReactivateAccount(userID: userID) }

    package var scopes: [ByteString] { reactivation.scopes }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let moved = decider.redirect(userID) { return moved }
        guard let account = try decider.rows.account(userID), account.replacesLostAccount else {
            return .rejected(MatrixError(.userInUse, "User ID already taken"))
        }
        let decision = try reactivation.decide(in: &decider, context)
        guard case .append(let facts, let result) = decision else { return decision }
        let lock = AccountLocked(userID: userID, locks: account.restrictions.union(.bridged))
        return .append(facts + [.accountLocked(lock)], result)
    }
}

extension AddAppServiceDevice {
    package var userID: UserID { device.userID }

    package var scopes: [ByteString] { device.scopes }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try device.decide(in: &decider, context, refusing: .integration)
    }
}
