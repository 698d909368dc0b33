import GatewayCore
import MatrixModel
package import Primitives
package import Queries

/// Authenticates the retry of a registration whose response was lost.
extension AccountCall {
    /// Throws unless `command` created `account` and the caller knows the account's password.
    ///
    /// A retry logs the caller in, so the session ID or form alone must not be sufficient.
    package func checkRepeatedRegistration(
        _ command: CommandID,
        of account: AccountView,
        password: String?
    ) async throws {
        guard let password, try account.hasResult(to: command) else {
            throw MatrixError(.userInUse, "User ID already taken")
        }
        try settings.checkPasswordSize(password)
        try await countingFailure(of: account.userID.raw) {
            _ = try await checkPassword(password, of: account.userID)
        }
    }
}
