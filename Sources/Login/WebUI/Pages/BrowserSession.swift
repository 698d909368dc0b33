package import Accounts
import AuditLog
import Commands
import Credentials
import Encryption
import GatewayCore
package import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The state that the web pages keep in a browser's cookies: a secret that binds forms to this
/// browser, and the logged-in user.
struct BrowserSession: Sendable {
    static let secretCount = 32
    /// The maximum lifetime of a login, in milliseconds. A login also ends when the browser closes
    /// or the user logs out.
    static let loginLifetime: UInt64 = 12 * 3_600 * 1_000
    /// The time after a login, in milliseconds, during which sensitive actions are allowed.
    static let freshness: UInt64 = 15 * 60 * 1_000

    /// The number of spent names above which ended sessions are no longer listed individually. The
    /// rest of the list is reserved for logins.
    static let endedSessionsMax = SpendCode.perUserMax / 2

    /// The browser's secret, or nil on its first visit.
    let secret: String?
    /// The user that the cookie names. Anyone who has the server keys can forge this claim, so use
    /// `AccountCall.sessionUser` for every decision.
    fileprivate let claimedUser: AuthenticatedUser?

    /// Returns the hash of a browser's secret.
    static func digest(_ secret: String) -> Digest { Digest(of: Array(secret.utf8)) }
}

extension AuthenticatedUser {
    /// The name under which the end of this browser session is recorded. All cookies and forms that
    /// derive from one authentication share the name.
    var sessionName: ExpiringName {
        ExpiringName(
            Array("session \(authenticatedAt.milliseconds)".utf8),
            until: authenticatedAt.adding(milliseconds: BrowserSession.loginLifetime)
        )
    }

    /// Returns the hash that binds this authentication to a browser's secret.
    func credentialHash(_ kind: CredentialKind, in browser: Digest) -> CredentialHash {
        CredentialHash(kind, of: userID, encoded(in: browser))
    }

    /// The authentication with which the user continues after adding or removing a second factor.
    ///
    /// The version is not read from the account, because an administrator may have revoked the
    /// user's sessions in the meantime.
    var afterFactorChange: AuthenticatedUser {
        AuthenticatedUser(
            userID: userID,
            passwordVersion: passwordVersion + 1,
            authenticatedAt: authenticatedAt,
            hasSecondFactor: true
        )
    }
}

extension AccountCall {
    /// Returns the user for whom this server issued the browser's session cookie. The session may
    /// have ended since.
    func sessionUser() async throws -> AuthenticatedUser? {
        let browser = browser
        guard let secret = browser.secret, let user = browser.claimedUser else { return nil }
        let hash = user.credentialHash(.browserSession, in: BrowserSession.digest(secret))
        return try await IssuedCredentials(gateway.commands).hasIssued(hash) ? user : nil
    }

    /// Returns the cookies for a finished login.
    ///
    /// A new authentication ends the browser's previous session and replaces its secret, which an
    /// attacker may have planted (session fixation).
    func beginSession(of user: AuthenticatedUser, in digest: Digest) async throws -> [HTTPHeader] {
        if let previous = try await sessionUser() {
            guard previous.userID != user.userID || previous.sessionName != user.sessionName else {
                return try await [sessionCookie(user, in: digest)]
            }
            if try await canListEndedSession(of: previous.userID) {
                _ = try await spend(previous.sessionName, confirmedBy: previous)
            }
        }
        let secret = newSecret()
        return try await [
            sessionCookie(user, in: BrowserSession.digest(secret)), setCookie("login", secret),
        ]
    }

    /// Ends a browser session on all nodes, so that a copy of its cookies is useless. If too many
    /// sessions have ended recently, ends all of the user's browser sessions instead.
    func endSession(of user: AuthenticatedUser) async throws {
        let event = AuditEvent(
            "logout",
            actor: user.userID,
            address: request.remoteAddress.description,
            details: [AuditDetail("method", "web")]
        )
        let action: Command.Action =
            try await canListEndedSession(of: user.userID)
            ? .spendOnce(SpendOnce(user.sessionName, of: user.userID))
            : .endBrowserSessions(EndBrowserSessions(of: user.userID))
        // The user's write quota is not charged, because it must not prevent a logout.
        _ = try await AuditScope.recording(event) {
            try await perform(action, in: partition(of: user.userID))
        }
    }

    private func canListEndedSession(of userID: UserID) async throws -> Bool {
        let spent = try await gateway.account(userID)?.spentNames() ?? []
        return spent.unexpired(at: time).count < BrowserSession.endedSessionsMax
    }

    private func newSecret() -> String {
        Base64.encode(gateway.node.random(BrowserSession.secretCount), urlSafe: true)
    }

    /// Returns the full name of a cookie. Browsers accept a `__Host-` cookie only from the exact
    /// host and only over TLS.
    private func cookieName(_ name: String) -> String {
        (settings.oauth?.isSecure == true ? "__Host-warbler-" : "warbler-") + name
    }

    /// Returns the value of one of this server's cookies.
    package func cookie(_ name: String) -> String? {
        let start = cookieName(name) + "="
        return request.headerValues("cookie").flatMap { $0.split(separator: ";") }
            .map { $0.drop { $0 == " " } }.first { $0.hasPrefix(start) }
            .map { String($0.dropFirst(start.count)) }
    }

    /// Returns a `Set-Cookie` header. With `SameSite=Lax`, browsers send the cookie for a link from
    /// another site but not for a form from another site.
    package func setCookie(_ name: String, _ value: String, isExpired: Bool = false) -> HTTPHeader {
        let security = settings.oauth?.isSecure == true ? "; Secure" : ""
        let end = isExpired ? "; Max-Age=0" : ""
        return HTTPHeader(
            "Set-Cookie",
            "\(cookieName(name))=\(value); Path=/; HttpOnly; SameSite=Lax\(security)\(end)"
        )
    }

    var browser: BrowserSession {
        let secret = cookie("login").flatMap {
            Base64.decode($0, urlSafe: true)?.count == BrowserSession.secretCount ? $0 : nil
        }
        guard let secret, let sealed = cookie("person") else {
            return BrowserSession(secret: secret, claimedUser: nil)
        }
        let authenticatedUser = AuthenticatedUser.open(
            sealed,
            in: BrowserSession.digest(secret),
            by: accounts.oauth.browserSessions,
            now: time
        )
        return BrowserSession(secret: secret, claimedUser: authenticatedUser)
    }

    /// Returns the hash of the browser's secret, which is generated if necessary, and the header
    /// that sets its cookie.
    func browserSecret() -> (digest: Digest, header: HTTPHeader) {
        let secret = browser.secret ?? newSecret()
        return (BrowserSession.digest(secret), setCookie("login", secret))
    }

    /// Returns the cookie that keeps a user logged in to the web pages.
    func sessionCookie(
        _ authenticatedUser: AuthenticatedUser,
        in browser: Digest
    ) async throws -> HTTPHeader {
        // The lifetime starts at authentication, so reissuing the cookie does not extend it.
        let start = min(authenticatedUser.authenticatedAt, time)
        let end = start.adding(milliseconds: BrowserSession.loginLifetime)
        let hash = authenticatedUser.credentialHash(.browserSession, in: browser)
        try await IssuedCredentials(gateway.commands).recordIssue(of: hash, until: end)
        let sealed = authenticatedUser.sealed(
            in: browser,
            until: end,
            by: accounts.oauth.browserSessions,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        return setCookie("person", sealed)
    }

    /// Returns the headers that delete both cookies, which invalidates all pages that are open in
    /// this browser.
    func clearSessionCookies() -> [HTTPHeader] {
        ["person", "login"].map { setCookie($0, "", isExpired: true) }
    }

    /// Whether the `Origin` header is absent or names this server. Cookies alone do not distinguish
    /// other ports of the same host.
    var isFromOwnPage: Bool {
        guard let origin = request.header("origin") else { return true }
        guard let host = NetworkURL(origin)?.authority else { return false }
        return origin == settings.oauth?.origin || host == request.header("host")
    }
}
