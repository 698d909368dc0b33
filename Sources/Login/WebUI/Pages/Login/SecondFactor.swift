import Accounts
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Queries

/// Second-factor verification. Each code works once, because the account's partition commits its
/// use before the login proceeds.
extension AccountCall {
    func verifySecondFactor(
        _ login: inout PageLogin,
        _ account: AccountView,
        _ factors: Factors,
        by fields: OAuthFields
    ) async throws {
        guard var authenticatedUser = login.user else { return }
        try await useSecondFactor(in: fields, of: account, factors, during: login)
        authenticatedUser.hasSecondFactor = true
        try await authenticate(&login, as: authenticatedUser)
    }

    /// Records the use of the submitted factor. Throws if it is wrong or a limit on guesses applies.
    func useSecondFactor(
        in fields: OAuthFields,
        of account: AccountView,
        _ factors: Factors,
        during login: PageLogin
    ) async throws {
        guard let authenticatedUser = login.user else { throw PageError.stale }
        // Passkeys and recovery codes cannot be guessed, so they have a separate limit. The owner
        // can then log in while an attacker exhausts the limit for six-digit codes.
        let isUnguessable = fields["passkey"] != nil || fields["recovery"] != nil
        let attempt = Gateway.Cost(
            .failedLogin,
            guessPrincipal(of: "recovery of \(account.userID)")
        )
        let guess = try isUnguessable ? [attempt] : codeGuess(at: account)
        try gateway.take(guess)
        guard let use = try factor(presentedIn: fields, of: account, factors, during: login) else {
            throw MatrixError.forbidden("The code is incorrect or has already been used")
        }
        try await change(authenticatedUser, [use])
        gateway.refund(guess)
    }

    func secondFactorPage(
        on form: LoginForm,
        _ account: AccountView,
        _ factors: Factors,
        problem: MatrixError?
    ) -> HTTPResponse {
        form.secondFactor(
            factors,
            acceptsAuthenticator: acceptsAuthenticator(of: account, factors),
            isAuthenticatorExposed: LoginRules(gateway).isAuthenticatorExposed(factors),
            passkey: passkeyForm(of: factors, for: form.login),
            problem: problem
        )
    }

    /// Returns the change that records the use of the submitted factor, or nil if the factor is
    /// wrong.
    private func factor(
        presentedIn fields: OAuthFields,
        of account: AccountView,
        _ factors: Factors,
        during login: PageLogin
    ) throws(MatrixError) -> FactorChange? {
        if let assertion = fields["passkey"] {
            return try passkeyUse(assertion, of: factors, during: login)
        }
        if let recovery = fields["recovery"] {
            let mac = accounts.oauth.generatedSecrets.mac(recovery)
            return factors.recoveryCodes.contains(mac) ? .useRecoveryCode(mac) : nil
        }
        guard acceptsAuthenticator(of: account, factors) else { return nil }
        return factors.authenticator.flatMap { authenticator in
            TOTP.step(
                of: fields["code"] ?? "",
                TOTP.parse(stored: authenticator.secret).secret,
                now: time
            ).map { .useAuthenticator(step: $0) }
        }
    }

    /// Returns whether the user may log in with an authenticator app.
    ///
    /// An exposed app works only from a network from which the user has logged in before, and never
    /// for an administrative role. Refusing it everywhere would lock out all users who have lost
    /// their recovery codes.
    func acceptsAuthenticator(of account: AccountView, _ factors: Factors) -> Bool {
        guard LoginRules(gateway).isAuthenticatorExposed(factors) else {
            return factors.authenticator != nil
        }
        return account.networks.contains(network) && !gateway.role(of: account.userID).isPrivileged
    }

    /// Sets up a second factor for a user who requires one and has none, and then continues the
    /// login.
    func setUpAuthenticator(
        of account: AccountView,
        by fields: OAuthFields,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        var login = login
        if fields["passkey"] != nil { return try await setUpPasskey(by: fields, during: login) }
        guard let authenticatedUser = login.user, fields["code"] != nil else {
            return try await nextPage(of: login)
        }
        let guess = try codeGuess(at: account)
        try gateway.take(guess)
        let codes = try await setUpAuthenticator(login.newSecret, fields, of: authenticatedUser)
        gateway.refund(guess)
        try await authenticate(&login, as: authenticatedUser.afterFactorChange)
        login.newSecret = []
        return form(of: login).recoveryCodesPage(codes)
    }

    /// Adds an authenticator app after verifying its first code, and returns new recovery codes.
    func setUpAuthenticator(
        _ secret: [UInt8],
        _ fields: OAuthFields,
        of authenticatedUser: AuthenticatedUser
    ) async throws(MatrixError) -> [String] {
        guard secret.count == TOTP.secretCount,
            let step = TOTP.step(of: fields["code"] ?? "", secret, now: time)
        else { throw MatrixError.forbidden("The code is incorrect") }
        let codes = freshRecoveryCodes()
        let generation = gateway.node.keyGenerations().last?.number ?? 0
        let stored = TOTP.stored(secret, keyGeneration: generation)
        try await addSecondFactor(
            [
                .setAuthenticator(.init(secret: stored, lastStep: step)),
                .setRecoveryCodes(codes.map(accounts.oauth.generatedSecrets.mac)),
            ],
            of: authenticatedUser,
            by: fields
        )
        return codes
    }

    func freshRecoveryCodes() -> [String] {
        (0..<GeneratedSecrets.recoveryCodes).map { _ in
            GeneratedSecrets.recoveryCode(gateway.node.random(10))
        }
    }
}

extension LoginForm {
    func secondFactor(
        _ factors: Factors,
        acceptsAuthenticator: Bool,
        isAuthenticatorExposed: Bool,
        passkey: PasskeyForm?,
        problem: MatrixError?
    ) -> HTTPResponse {
        let wrong = errorMarkup(problem)
        let code: HTML =
            !acceptsAuthenticator
            ? ""
            : """
            <form method="post" action="\(secondFactorTarget)">
            <label for="code">\(language.t("6-digit code from your authenticator app"))</label>
            <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required autofocus\
            \(wrong.field)>
            \(stateField)
            <button name="answer" value="code">\(language.t("Verify"))</button>
            </form>
            """
        return page(
            language.t("Two-factor authentication"),
            status: problem?.status ?? 200,
            script: passkey.map { _ in PasskeyForm.script },
            """
            <h1>\(language.t("Two-factor authentication"))</h1>
            \(wrong.note)
            \(isAuthenticatorExposed ? "<p class=\"note\">\(language.t("The setup key of your authenticator app may have been stolen from this server. After you sign in, replace the app and change your password in My account."))</p>" as HTML : "")
            \(passkeyPart(passkey, of: factors))
            \(code)
            <details>
            <summary>\(language.t("Use a recovery code"))</summary>
            <form method="post" action="\(secondFactorTarget)">
            <label for="recovery">\(language.t("Recovery code"))</label>
            <input id="recovery" name="recovery" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            \(stateField)
            <button name="answer" value="recovery">\(language.t("Verify"))</button>
            </form>
            <p class="small">\(language.t("If you have also lost your recovery codes, ask your administrator to recover your account."))</p>
            </details>
            <form method="post" action="\(secondFactorTarget)">
            \(stateField)
            <button name="answer" value="refuse" class="quiet">\(language.t("Cancel"))</button>
            </form>
            """
        )
    }

    func setUp(
        of account: AccountView,
        passkey: PasskeyForm?,
        problem: MatrixError?
    ) -> HTTPResponse {
        let wrong = errorMarkup(problem)
        return page(
            language.t("Set up authenticator app"),
            status: problem?.status ?? 200,
            script: passkey.map { _ in PasskeyForm.script },
            """
            <h1>\(language.t("Set up authenticator app"))</h1>
            <p>\(language.t("Your account requires two-factor authentication. Set it up now to continue."))</p>
            \(AuthenticatorQRCode(login.newSecret, server, account.userID, in: language).html)
            <form method="post" action="login">
            \(wrong.note)
            <label for="code">\(language.t("6-digit code from the app"))</label>
            <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required\(wrong.field)\
            \(problem == nil ? "" : " autofocus")>
            \(account.signOutChoice(in: language))
            \(stateField)
            <button name="answer" value="code">\(language.t("Verify"))</button>
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(language.t("Cancel"))</button>
            </form>
            \(newPasskeyPart(passkey, of: account))
            """
        )
    }

    /// Returns the page that shows new recovery codes once.
    func recoveryCodesPage(_ codes: [String]) -> HTTPResponse {
        page(
            language.t("Save your recovery codes"),
            status: 200,
            """
            \(RecoveryCodeList(codes, in: language).html)
            <form method="post" action="login">
            \(stateField)
            <button name="answer" value="written">\(language.t("I have saved my codes"))</button>
            </form>
            """
        )
    }
}
