package import Accounts
import Credentials
import Encryption
package import GatewayCore
package import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// The login page of the admin console.
extension Endpoint {
    static let consoleLoginPage = Endpoint(
        .get,
        "/warbler/console",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .admin,
        counts: .request,
        work: .page { call in
            // Require a new login, because an attacker who finds a browser that is logged in to My
            // account has neither the password nor the second factor.
            try await call.beginLogin(
                for: .console,
                in: PageLanguage(call, requested: call.cookie("language")),
                forcingLogin: true
            )
        }
    )
}

/// The session of the admin console: a browser session and one more cookie, which proves that the
/// login met the rules for administrators and binds it to the user's role at that time.
extension AccountCall {
    /// The address of the console without scheme and host. A reverse proxy may serve all pages
    /// below a path.
    package var consolePath: String { basePath + "/console" }

    private var basePath: String {
        NetworkURL(base: settings.publicBaseURL)?.basePath ?? ""
    }

    /// Starts a console session and returns its cookie. The session is stored with the user's
    /// remote CLI logins, so that locking the account ends it permanently.
    func beginConsoleSession(of user: AuthenticatedUser) async throws -> HTTPHeader {
        let holder = try await RoleDirectory(gateway).holder(user.userID)
        let end = min(user.authenticatedAt, time).adding(milliseconds: DeviceGrant.loginLifetime)
        // Each authentication can start only one session.
        let open = OpenCLILogin(
            "console \(user.authenticatedAt.milliseconds)",
            DeviceCodeApproval(
                userID: user.userID,
                passwordVersion: user.passwordVersion,
                expiresAt: time.adding(milliseconds: BrowserSession.freshness)
            ),
            login: ExpiringName(Self.loginName(of: user), until: end)
        )
        _ = try await gateway.perform(.openCLILogin(open), in: partition(of: user.userID))
        let sealed = user.sealed(
            in: binding(of: holder),
            until: end,
            by: accounts.oauth.browserSessions,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        let hash = CredentialHash(.consoleSession, of: user.userID, sealed.utf8)
        try await IssuedCredentials(gateway.commands).recordIssue(of: hash, until: end)
        return setCookie("console", sealed)
    }

    private static func loginName(of user: AuthenticatedUser) -> [UInt8] {
        Cipher.sha256(Array("console session \(user.authenticatedAt.milliseconds)".utf8))
    }

    /// Returns a digest that changes with every change of the user's role. It also changes with a
    /// restore or a recovery from quorum loss, which can lose the end of a session.
    private func binding(of holder: RoleHolder) -> Digest {
        let timeline = gateway.reading.settings.timelineNumber
        return Digest(of: Array("console \(holder.row.roleGeneration) \(timeline)".utf8))
    }

    /// Returns the user of the console session, or nil if there is no session or it has ended. The
    /// lookup is never cached and reflects earlier changes on all nodes.
    /// The credential is a `RoleHolder`.
    package func consoleUser() async throws -> CredentialHolder? {
        guard let user = try await sessionUser(), let sealed = cookie("console") else {
            return nil
        }
        guard let account = try await gateway.account(user.userID),
            account.passwordVersion == user.passwordVersion,
            try account.cliLogins().contains(Self.loginName(of: user)),
            try !account.spentNames().contains(user.sessionName.name)
        else { return nil }
        let holder = try await RoleDirectory(gateway).holder(user.userID)
        let login = AuthenticatedUser.open(
            sealed,
            in: binding(of: holder),
            by: accounts.oauth.browserSessions,
            now: time
        )
        guard login?.userID == user.userID, login?.authenticatedAt == user.authenticatedAt,
            holder.role.isPrivileged, holder.restriction == nil,
            try await IssuedCredentials(gateway.commands).hasIssued(
                CredentialHash(.consoleSession, of: user.userID, sealed.utf8)
            )
        else { return nil }
        return user.holder(of: holder, named: "console", role: holder.role, at: .admin)
    }

    /// The value that the console's forms carry. Other sites cannot read it or derive it.
    package var consoleFormToken: String {
        let digest = Cipher.sha256(Array("console form \(browser.secret ?? "")".utf8))
        return Base64.encode(digest, urlSafe: true)
    }

    /// Returns whether a form with this token came from a console page in this browser.
    package func isConsoleForm(token: String) -> Bool {
        isFromOwnPage && browser.secret != nil && Call.isEqual(token, consoleFormToken)
    }

    /// Returns the redirect to the console's login page.
    package var consoleLoginRedirect: HTTPResponse {
        Page.redirect(to: basePath + "/_matrix/client/unstable/warbler/console")
    }

    /// The address of My account without scheme and host.
    package var accountPath: String { basePath + "/account" }

    /// Ends the browser session on all nodes, and returns the redirect to the login page.
    package func signOutOfConsole() async throws -> HTTPResponse {
        if let user = try await sessionUser() { try await endSession(of: user) }
        var response = consoleLoginRedirect
        response.headers += clearSessionCookies() + [setCookie("console", "", isExpired: true)]
        return response
    }
}
