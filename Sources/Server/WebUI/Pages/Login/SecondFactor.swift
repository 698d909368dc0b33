import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Reading

/// What is asked beside the password. A code works once: the account's partition records it before anybody gets in.
extension AccountCall {
    func proveMore(
        _ login: inout PageLogin,
        _ account: AccountView,
        _ factors: Factors,
        by fields: OAuthFields
    ) async throws {
        guard let person = login.person else { return }
        // Nobody guesses these. They are the owner's way in while a thief uses up the guesses at six digits.
        let isLong = fields["passkey"] != nil || fields["recovery"] != nil
        let attempt = Gateway.Cost(.failedLogin, guesser(of: "recovery of \(account.userID)"))
        let guess = try isLong ? [attempt] : codeGuess(at: account)
        try gateway.take(guess)
        guard let use = try factor(shownIn: fields, of: factors, during: login) else {
            throw MatrixError.forbidden("The code is incorrect or has already been used")
        }
        try await change(person, [use])
        gateway.giveBack(guess)
        login.person?.hasSecondFactor = true
    }

    /// Nil for a wrong one.
    private func factor(
        shownIn fields: OAuthFields,
        of factors: Factors,
        during login: PageLogin
    ) throws(MatrixError) -> FactorChange? {
        if let answer = fields["passkey"] {
            return try passkeyUse(answer, of: factors, during: login)
        }
        if let recovery = fields["recovery"] {
            let mac = accounts.oauth.written.mac(recovery)
            return factors.recoveryCodes.contains(mac) ? .useRecoveryCode(mac) : nil
        }
        return factors.authenticator.flatMap { authenticator in
            AuthenticatorCode.step(
                of: fields["code"] ?? "",
                authenticator.secret,
                now: time
            ).map { .useAuthenticator(step: $0) }
        }
    }

    /// For who must have a second factor and has none: they go on with it once it is there.
    func setUpAuthenticator(
        of account: AccountView,
        by fields: OAuthFields,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        var login = login
        if fields["passkey"] != nil { return try await setUpPasskey(by: fields, during: login) }
        guard let person = login.person, let code = fields["code"] else {
            return try await nextPage(of: login)
        }
        let guess = try codeGuess(at: account)
        try gateway.take(guess)
        let codes = try await setUpAuthenticator(login.newSecret, code, of: person)
        gateway.giveBack(guess)
        login.person?.hasSecondFactor = true
        login.newSecret = []
        return form(of: login).written(codes)
    }

    /// Adds an app that has shown a right code, and returns what opens the account without it.
    func setUpAuthenticator(
        _ secret: [UInt8],
        _ code: String,
        of person: ProvenPerson
    ) async throws(MatrixError) -> [String] {
        guard secret.count == AuthenticatorCode.secretCount,
            let step = AuthenticatorCode.step(of: code, secret, now: time)
        else { throw MatrixError.forbidden("The code is incorrect") }
        let codes = freshRecoveryCodes()
        try await change(
            person,
            [
                .setAuthenticator(.init(secret: secret, lastStep: step)),
                .setRecoveryCodes(codes.map(accounts.oauth.written.mac)),
            ]
        )
        return codes
    }

    func freshRecoveryCodes() -> [String] {
        (0..<WrittenSecrets.recoveryCodes).map { _ in
            WrittenSecrets.recoveryCode(gateway.node.random(10))
        }
    }
}

extension LoginForm {
    func secondFactor(
        _ factors: Factors,
        passkey: PasskeyForm?,
        problem: MatrixError?
    ) -> HTTPResponse {
        let (words, wrong) = (FactorWords.of(language), wrong(problem))
        let code: HTML =
            factors.authenticator == nil
            ? ""
            : """
            <form method="post" action="login">
            <label for="code">\(words.code)</label>
            <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required autofocus\
            \(wrong.field)>
            \(carried)
            <button name="answer" value="code">\(words.verify)</button>
            </form>
            """
        return page(
            words.secondFactor,
            status: problem?.status ?? 200,
            script: passkey.map { _ in PasskeyForm.script },
            """
            <h1>\(words.secondFactor)</h1>
            \(wrong.note)
            \(passkeyPart(passkey, of: factors))
            \(code)
            <details>
            <summary>\(words.lost)</summary>
            <form method="post" action="login">
            <label for="recovery">\(words.recoveryCode)</label>
            <input id="recovery" name="recovery" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            \(carried)
            <button name="answer" value="recovery">\(words.verify)</button>
            </form>
            <p class="small">\(words.lostAll)</p>
            </details>
            <form method="post" action="login">
            \(carried)
            <button name="answer" value="refuse" class="quiet">\(self.words.cancel)</button>
            </form>
            """
        )
    }

    func setUp(of userID: UserID, passkey: PasskeyForm?, problem: MatrixError?) -> HTTPResponse {
        let (words, wrong) = (FactorWords.of(language), wrong(problem))
        return page(
            words.setUp,
            status: problem?.status ?? 200,
            script: passkey.map { _ in PasskeyForm.script },
            """
            <h1>\(words.setUp)</h1>
            <p>\(words.required)</p>
            \(AuthenticatorPicture(login.newSecret, server, userID, words).html)
            <form method="post" action="login">
            \(wrong.note)
            <label for="code">\(words.firstCode)</label>
            <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required\(wrong.field)\
            \(problem == nil ? "" : " autofocus")>
            \(carried)
            <button name="answer" value="code">\(words.verify)</button>
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(self.words.cancel)</button>
            </form>
            \(newPasskeyPart(passkey))
            """
        )
    }

    /// Recovery codes are shown once.
    func written(_ codes: [String]) -> HTTPResponse {
        let words = FactorWords.of(language)
        return page(
            words.recoveryCodes,
            status: 200,
            """
            \(RecoveryCodeList(codes, words).html)
            <form method="post" action="login">
            \(carried)
            <button name="answer" value="written">\(words.haveWritten)</button>
            </form>
            """
        )
    }
}
