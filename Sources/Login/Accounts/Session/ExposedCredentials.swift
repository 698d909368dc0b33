import Credentials
import GatewayCore
package import Homeserver
import MatrixModel
package import Queries

/// Finds the credentials that were stored on a node before its keys were marked as compromised.
extension LoginRules {
    /// Returns whether a thief may have the secret of the authenticator app.
    package func isAuthenticatorExposed(_ factors: Factors) -> Bool {
        guard let stored = factors.authenticator?.secret else { return false }
        return TOTP.parse(stored: stored).keyGeneration < rotatingKey.oldest.generation
    }

    /// Returns whether a thief may have the hash of the account's local password.
    func isPasswordExposed(of account: AccountView) throws -> Bool {
        guard try hasLocalPassword(account), let hash = try account.passwordHash() else {
            return false
        }
        return PasswordHasher.keyGeneration(of: hash) < rotatingKey.oldest.generation
    }

    /// Returns whether a thief who guesses the password offline has all factors of the account.
    package func isExposed(_ account: AccountView) throws -> Bool {
        guard !account.isDeactivated, try isPasswordExposed(of: account) else { return false }
        let factors = try account.factors()
        return !factors.requiresSecondFactor || isAuthenticatorExposed(factors)
    }
}

extension AccountCall {
    /// Hashes the new password of an account. Throws if it equals the exposed one.
    package func hash(newPassword password: String, of account: AccountView) async throws -> String
    {
        if try LoginRules(gateway).isPasswordExposed(of: account) {
            let stored = try account.passwordHash()
            let result = try await accounts.passwords.check(password, against: stored, from: site)
            guard result == .incorrect else {
                throw MatrixError(
                    .weakPassword,
                    "This password may have been stolen from the server. Choose another password."
                )
            }
        }
        return try await accounts.passwords.hash(password, from: site)
    }
}
