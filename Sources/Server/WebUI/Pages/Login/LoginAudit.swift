import Accounts
import AuditLog
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// Records web logins in the audit log.
extension AccountCall {
    /// Writes a web login to the audit log, unless the browser already had this session.
    func recordLogin(of authenticatedUser: AuthenticatedUser) async throws(MatrixError) {
        let known = browser.authenticatedUser
        guard
            known?.userID != authenticatedUser.userID
                || known?.authenticatedAt != authenticatedUser.authenticatedAt
        else { return }
        // The last form can be resubmitted for hours without authentication, so its audit entries
        // are rate limited.
        try gateway.limit(
            .loginPerAccount,
            guessPrincipal(of: "pages of \(authenticatedUser.userID)")
        )
        let details = [
            AuditDetail("method", "web"),
            AuditDetail("mfa", String(authenticatedUser.hasSecondFactor)),
        ]
        let address = request.remoteAddress.description
        try await gateway.record(
            AuditEvent(
                "login",
                actor: ByteString(authenticatedUser.userID),
                address: address,
                details: details
            )
        )
    }
}
