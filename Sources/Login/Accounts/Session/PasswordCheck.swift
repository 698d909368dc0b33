import AuditLog
import Configuration
import Credentials
package import GatewayCore
import HTTPService
package import Homeserver
package import MatrixModel
package import Primitives
package import Queries
import Synchronization
import UnicodeText

extension MatrixError {
    package static let passwordTooLong = invalidParam(
        "The password must not be longer than \(GatewaySettings.passwordBytesMax) bytes"
    )
}

/// Validates new passwords, verifies local passwords and limits the rate of guesses.
extension GatewaySettings {
    package func checkPasswordSize(_ password: String) throws(MatrixError) {
        guard password.utf8.count <= Self.passwordBytesMax else { throw .passwordTooLong }
    }

    /// Validates the password of a new account or a password change.
    package func checkNewPassword(_ password: String) throws(MatrixError) {
        try checkPasswordSize(password)
        // Normalisation can expand one character to eighteen.
        let typedCount = password.count
        let password = Normalization.nfkc(password)
        guard min(typedCount, password.count) >= passwords.charactersMin else {
            throw MatrixError(
                .weakPassword,
                "The password must be at least \(passwords.charactersMin) characters long"
            )
        }
        guard !CommonPasswords.contains(password) else {
            throw MatrixError(
                .weakPassword,
                "This password is one of the 10,000 most common passwords. Choose a stronger password, "
                    + "such as four unrelated words."
            )
        }
    }
}

extension AccountCall {
    /// Returns the account `name` if `password` is its local password.
    ///
    /// - Parameter suffices: Returns false if a correct password must be rejected as if it were
    ///   wrong.
    package func ownAccount(
        named name: String,
        password: String,
        where suffices: (AccountView) throws -> Bool
    ) async throws -> AccountView {
        try settings.checkPasswordSize(password)
        guard let user = localUser(name) else {
            // Hash the password anyway, so that the response takes as long as for a wrong password.
            _ = try await accounts.passwords.check(password, against: nil, from: site)
            throw MatrixError.wrongPassword
        }
        // The limit is per account and network, so an attacker cannot lock the user out.
        try gateway.limit(.loginPerAccount, guessPrincipal(of: ByteString(user)))
        return try await checkPassword(password, of: user, where: suffices)
    }

    /// Returns the account if `password` is its local password. The check takes the same time for
    /// every user, so it does not reveal which accounts exist.
    @discardableResult
    func checkPassword(
        _ password: String,
        of user: UserID,
        where suffices: (AccountView) throws -> Bool = { _ in true }
    ) async throws -> AccountView {
        let account = try await gateway.account(loggingInAs: user)
        // The guess is counted before hashing, so concurrent guesses cannot exceed the limit. It is
        // refunded if the password is correct.
        let guess = try guess(at: ByteString(user), account)
        try gateway.take(guess)
        // An invalid hash would fail immediately. Pass nil instead, so that an account without a
        // local password takes as long as one that does not exist.
        let stored = try account.flatMap {
            try LoginRules(gateway).hasLocalPassword($0) ? $0.passwordHash() : nil
        }
        let result = try await accounts.passwords.check(password, against: stored, from: site)
        // No password matches a deactivated account, because deactivation removed its credentials.
        guard let account, case .correct(let isStale) = result, try suffices(account) else {
            if let cost = try? gateway.reading.importState()?.bcryptCost, cost > 0 {
                try await accounts.passwords.padFailure(against: stored, to: cost, from: site)
            }
            throw MatrixError.wrongPassword
        }
        gateway.refund(guess)
        // If rehashing fails, the next login tries again.
        if isStale { try? await rehash(of: password, account) }
        return account
    }

    /// Hashes a password again with the current parameters.
    private func rehash(of password: String, _ account: AccountView) async throws {
        // A new hash would hide the exposure.
        guard try !LoginRules(gateway).isPasswordExposed(of: account) else { return }
        let change = ChangePassword(
            userID: account.userID,
            passwordHash: try await accounts.passwords.hash(password, from: site),
            isRehash: true
        )
        try await perform(.changePassword(change), confirmedBy: account)
    }

    /// Returns the rate limit principal for guesses at an account from the request's network.
    package func guessPrincipal(of user: ByteString) -> ByteString {
        "\(user) \(request.remoteAddress.household)\(gateway.originSuffix(of: request))"
    }

    /// The key by which the password hasher queues this request fairly against others.
    package var site: String { request.remoteAddress.site.description }

    /// The identifier of the request's network, as account rows store it.
    package var network: UInt64 {
        accounts.networks.name(of: request.remoteAddress.household.description)
    }

    /// Returns the rate limit costs of one password guess.
    ///
    /// Guesses are limited per network, so that an attacker cannot lock out other networks. All
    /// networks that are unknown to the account also share a limit, so that an attacker gains
    /// nothing by using many addresses.
    package func guess(at user: ByteString, _ account: AccountView?) throws -> [Gateway.Cost] {
        let own = Gateway.Cost(.failedLogin, guessPrincipal(of: user))
        if let account, try isKnownNetwork(account) { return [own] }
        func shared(by principal: ByteString) -> [Gateway.Cost] {
            [.init(.unknownNetworkLogin, principal), .init(.unknownNetworkLoginsPerDay, principal)]
        }
        switch recognition {
        case .secondFactor(let owner) where owner == account?.userID: return [own]
        // A cookie can be stolen, so known browsers have a limit too.
        case .knownBrowser(let owner) where owner == account?.userID:
            return [own] + shared(by: "browsers of \(user)")
        default: return [own] + shared(by: user) + gateway.throttleCosts(ofGuess: request)
        }
    }

    /// Returns the rate limit costs of one guess at a second factor.
    ///
    /// A caller who gets this far knows the password and may be on the user's own network, so known
    /// networks have a daily limit too. They share that limit, because anyone with a logged-in
    /// device can make any network a known one.
    package func codeGuess(at account: AccountView) throws -> [Gateway.Cost] {
        let name: ByteString = "second factor of \(account.userID)"
        let costs = try guess(at: name, account)
        let isCounted = costs.contains { $0.kind == .unknownNetworkLoginsPerDay }
        return costs
            + (isCounted
                ? [] : [Gateway.Cost(.unknownNetworkLoginsPerDay, ByteString("\(name) at home"))])
    }

    /// Returns whether the account is or was logged in from the request's network.
    private func isKnownNetwork(_ account: AccountView) throws -> Bool {
        if authenticated?.session.userID == account.userID { return true }
        if account.networks.contains(network) { return true }
        let here = request.remoteAddress.household
        return try account.deviceIDs().contains { device in
            gateway.lastSeen[account.userID, device].flatMap { IPAddress($0.address) }?.household
                == here
        }
    }
}

/// Evidence that exempts a password login from the limit that anonymous clients can exhaust.
package enum Recognition: Sendable {
    /// The user has logged in with this browser before.
    case knownBrowser(of: UserID)
    /// The request contains a valid authenticator code or recovery code.
    case secondFactor(of: UserID)
}

/// The user whose LDAP password the current task checks. An LDAP server accepts many spellings of a
/// name, and the failures for all of them must count against one account.
final class GuessTarget: Sendable {
    static let current = TaskLocal<GuessTarget?>(wrappedValue: nil)
    let user = Mutex<UserID?>(nil)
    /// Whether a rate limit prevented the check. The client sees a wrong password instead.
    let wasLimited = Atomic(false)
}

extension AccountCall {
    /// Runs `proof` and counts a failed login for the audit log if it is rejected.
    ///
    /// - Parameter name: The user name as it was typed. It is omitted from the audit log if no such
    ///   account exists, because it may be a password.
    /// - Parameter failure: The outcome that is reported if the credentials are wrong.
    package func countingFailure<Value>(
        of name: String,
        as failure: LoginAttempt.Outcome = .wrongPassword,
        _ proof: () async throws -> Value
    ) async throws -> Value {
        let target = GuessTarget()
        do {
            return try await GuessTarget.current.withValue(target) { try await proof() }
        } catch let refusal as MatrixError where [401, 403, 429].contains(refusal.status) {
            let named = [target.user.withLock { $0 }, localUser(name)].compactMap { $0 }
            let user = named.first { (try? gateway.reading.keyID(of: $0)) != nil }
            if refusal == .locked {
                countDeniedLogin(of: user, reason: "account locked")
            } else {
                gateway.count(AuditEvent("login", .failed), of: user, from: request.remoteAddress)
                let outcome: LoginAttempt.Outcome =
                    refusal.status == 429 || target.wasLimited.load(ordering: .relaxed)
                    ? .rateLimited : refusal == .addressNotAllowed ? .denied : failure
                reportLogin(outcome, of: user, claiming: user ?? named.first)
            }
            throw refusal
        } catch let refusal as LDAPLoginError where refusal.reason != .unavailable {
            countDeniedLogin(of: nil, at: "ldap", because: refusal.reason)
            throw refusal
        }
    }

    /// Passes a completed or failed login to the observers of `Gateway.onLogin`.
    ///
    /// - Parameter claimedUser: The user that the client named, if it differs from `user`.
    package func reportLogin(
        _ outcome: LoginAttempt.Outcome,
        of user: UserID?,
        claiming claimedUser: UserID? = nil
    ) {
        gateway.reportLogin(
            LoginAttempt(
                outcome,
                user: user,
                claimedUser: claimedUser ?? user,
                address: request.remoteAddress,
                route: request.template
            )
        )
    }

    /// Counts a login that was denied for a reason other than wrong credentials.
    ///
    /// - Parameter reason: A fixed text that contains no client input.
    package func countDeniedLogin(of user: UserID?, reason: String) {
        gateway.countDenial("login", reason: reason, of: user, from: request.remoteAddress)
        reportLogin(.denied, of: user)
    }

    /// Counts a login through an identity provider that the provider or this server denied.
    package func countDeniedLogin(
        of user: UserID?,
        at provider: String,
        because problem: ProviderProblem
    ) {
        let details = [AuditDetail("provider", provider), AuditDetail("reason", problem.rawValue)]
        let event = AuditEvent("login", .refused, details: details)
        gateway.count(event, of: user, from: request.remoteAddress)
        reportLogin(.denied, of: user)
    }
}

extension Command.Action {
    /// Returns the command for a password change that the account's own user makes.
    ///
    /// - Parameter revoking: False if the user opted out of logging out other devices.
    /// - Parameter device: The calling device, which stays logged in.
    package static func passwordChange(
        of user: UserID,
        to hash: String,
        revoking: Bool,
        keeping device: DeviceID? = nil
    ) -> Self {
        revoking
            ? .revokeCredentials(
                RevokeCredentials(userID: user, passwordHash: hash, retainedDevice: device)
            )
            : .changePassword(ChangePassword(userID: user, passwordHash: hash))
    }
}
