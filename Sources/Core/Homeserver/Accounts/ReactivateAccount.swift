import MatrixModel
package import Primitives
import Projections

extension ReactivateAccount {
    package var scopes: [ByteString] { [ByteString(userID), IssueOpenIDToken.scope] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let moved = decider.redirect(userID) { return moved }
        guard let account = try decider.rows.account(userID), account.isDeactivated else {
            return .rejected(.invalidParam("The account is not deactivated."))
        }
        switch decider.userKey(account.keyID) {
        case .absent: return .parked
        case .lost: return .rejected(.keyLost("this account"))
        case .destroyed:
            return .rejected(.forbidden("The account was erased and cannot be reactivated."))
        case .found(let key):
            // The deactivation deleted the count to which service tokens and links are bound. Each
            // revocation has also increased the password version, so this count is a new one.
            var factors = Factors()
            factors.revocationCount = account.passwordVersion + 1
            let profile = Profile(displayName: String(userID.localpart)).encoded
            let ciphertext = decider.encrypt(profile, .profile(userID), key)
            let email = try decider.rows[decider.rows.keys.email(userID)] ?? .unset
            // A restore replaces the deactivation with a lock, so these facts repeat its removals.
            let facts: [Fact] = [
                .accountReactivated(AccountReactivated(userID: userID)),
                try decider.setPassword("", of: userID, key),
                decider.store(factors, of: userID, key),
                .openIDTokensSet(OpenIDTokensSet(userID: userID, tokens: [])),
                .emailSet(EmailSet(userID: userID, row: email)),
                .profileSet(ProfileSet(userID: userID, ciphertext: ciphertext)),
                // In a restore, this fact ends the lock that replaces the deactivation.
                .accountLocked(AccountLocked(userID: userID, locks: account.restrictions)),
            ]
            return .append(facts, .done)
        }
    }
}

extension AccountReactivated {
    package var restoreRule: RestoreRule { .sessions(.undoReactivation(userID)) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        try rows.change(rows.keys.account(userID)) { $0.isDeactivated = false }
    }
}
