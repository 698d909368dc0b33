package import Primitives

extension CreateBotAccount {
    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.createAccount(userID, displayName: displayName, context) { _, _ in
            [.accountLocked(AccountLocked(userID: userID, locks: .integration))]
        }
    }
}
