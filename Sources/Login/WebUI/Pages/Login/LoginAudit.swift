import Accounts
import AuditLog
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives

/// Records web logins in the audit log.
extension AccountCall {
    /// Records that a user presented a correct first factor. If no successful login follows, the
    /// user abandoned the login or lacked the second factor, which suggests a stolen password.
    ///
    /// - Parameter provider: The OIDC provider that authenticated the user, if any.
    func recordFirstFactor(of user: UserID, at provider: String? = nil) async throws(MatrixError) {
        let details =
            [AuditDetail("method", "web")] + (provider.map { [AuditDetail("provider", $0)] } ?? [])
        let address = request.remoteAddress.description
        try await gateway.record(
            AuditEvent("login", .begun, address: address, subject: user, details: details),
            ofLoginBy: user
        )
    }

    /// Writes a web login to the audit log, unless the browser already had this session.
    func recordLogin(of authenticatedUser: AuthenticatedUser) async throws {
        let known = try await sessionUser()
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
            ),
            ofLoginBy: authenticatedUser.userID
        )
        reportLogin(.succeeded, of: authenticatedUser.userID)
    }
}
