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
