import Accounts
import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The steps of a login on the web pages, in order.
enum LoginStep: Sendable {
    /// The user enters a name and password.
    case credentials
    /// The user presents a second factor.
    case secondFactor(AccountView, Factors)
    /// The user must set up a second factor, because a required one is missing or was lost.
    case setUp(AccountView)
    /// The user confirms the purpose of the login.
    case consent
}

extension AccountCall {
    /// Returns the next step of a login. Earlier authentication is checked against the current
    /// account, so a password change invalidates it.
    func step(of login: inout PageLogin) async throws -> LoginStep {
        guard let credentials = login.user, isRecent(credentials, for: login.purpose),
            let account = try await gateway.account(credentials.userID), !account.isDeactivated,
            account.passwordVersion == credentials.passwordVersion,
            try !account.spentNames().contains(credentials.sessionName.name)
        else {
            login.user = nil
            return .credentials
        }
        let (role, isAdminLogin) = (gateway.role(of: account.userID), login.listener == .admin)
        try base.admit(role, of: account.userID, at: login.listener)
        guard account.locks.isEmpty, !account.isBridged else {
            countDeniedLogin(of: account.userID, reason: "account locked")
            throw PageError.locked
        }
        guard role.isPrivileged || !isAdminLogin else {
            countDeniedLogin(of: account.userID, reason: "no administrative role")
            throw PageError.noRole
        }
        guard !credentials.hasSecondFactor else { return .consent }
        if try await mayReplaceSecondFactor(of: account.userID, during: login) {
            return .setUp(account)
        }
        let factors = try account.factors()
        if factors.requiresSecondFactor { return .secondFactor(account, factors) }
        // The remote CLI and the console always require a second factor, regardless of the setting
        // for Matrix clients.
        return isAdminLogin || LoginRules(gateway).needsSecondFactor(account)
            ? .setUp(account) : .consent
    }

    /// Returns whether an authentication is recent enough for `purpose`. A confirmation also
    /// requires that the user is the one who made the request.
    private func isRecent(_ credentials: AuthenticatedUser, for purpose: PageLogin.Purpose) -> Bool
    {
        if purpose.isAdministrative { return isFresh(credentials) }
        // The age is checked here because forms carry the authentication too, not just the cookie,
        // and each form issues the next one.
        guard credentials.authenticatedAt.adding(milliseconds: BrowserSession.loginLifetime) > time
        else {
            return false
        }
        guard case .confirmation(let confirmation) = purpose else { return true }
        return credentials.userID == confirmation.userID && isFresh(credentials)
    }

    /// Returns whether a user authenticated recently enough to perform sensitive actions.
    func isFresh(_ credentials: AuthenticatedUser) -> Bool {
        credentials.authenticatedAt.adding(milliseconds: BrowserSession.freshness) > time
    }
}

extension PageLogin {
    var listener: Listener { purpose.isAdministrative ? .admin : .client }
}

extension PageLogin.Purpose {
    /// Whether the login lets the user run admin commands.
    fileprivate var isAdministrative: Bool {
        switch self {
        case .cliLogin, .console: true
        case .client, .legacyClient, .account, .confirmation: false
        }
    }
}
