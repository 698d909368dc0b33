import Accounts
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// Lets a user log in from a new network while an attacker exhausts the account's limit on guesses.
///
/// - SeeAlso: OWASP, "Slow Down Online Guessing Attacks with Device Cookies".
extension AccountCall {
    /// Returns the cookie that marks this browser as known to an account. It is not a credential.
    func knownBrowserCookie(of user: UserID) -> HTTPHeader {
        let header = setCookie("known", knownBrowserMAC(of: user))
        return HTTPHeader(header.name, header.value + "; Max-Age=\(365 * 86_400)")
    }

    private func knownBrowserMAC(of user: UserID) -> String {
        String(NetworkHasher(key: gateway.node.tokenKey).name(of: "browser of \(user)"))
    }

    /// Returns this call with the evidence that the password form and the cookies contain.
    func recognizingUser(in fields: OAuthFields) async throws -> AccountCall {
        guard let user = localUser(fields["user"] ?? "") else { return self }
        var call = self
        if let code = fields["proof"], !code.isEmpty, try await acceptsCode(code, of: user) {
            call.recognition = .secondFactor(of: user)
        } else if Cipher.constantTimeEquals(
            Array((cookie("known") ?? "").utf8),
            Array(knownBrowserMAC(of: user).utf8)
        ) {
            call.recognition = .knownBrowser(of: user)
        }
        return call
    }

    private func acceptsCode(_ code: String, of user: UserID) async throws -> Bool {
        try gateway.limit(.failedLogin, guessPrincipal(of: "recognition of \(user)"))
        guard let account = try await gateway.account(loggingInAs: user), !account.isDeactivated
        else {
            return false
        }
        let factors = try account.factors()
        if factors.recoveryCodes.contains(accounts.oauth.generatedSecrets.mac(code)) { return true }
        guard !LoginRules(gateway).isAuthenticatorExposed(factors),
            let authenticator = factors.authenticator,
            let step = TOTP.step(
                of: code,
                TOTP.parse(stored: authenticator.secret).secret,
                now: time
            ),
            step > authenticator.lastStep
        else { return false }
        // Guesses here are limited only per network. The code is therefore used up, so that a lucky
        // guess cannot also serve as the second factor.
        let use = ChangeFactors(of: user, [.useAuthenticator(step: step)])
        try await perform(.changeFactors(use), confirmedBy: account)
        return true
    }
}

extension LoginForm {
    /// Returns the optional field for a second factor if a rate limit has refused the password.
    func recognitionField(after problem: MatrixError?) -> HTML {
        guard problem?.status == 429 else { return "" }
        return """
            <label for="proof">\(language.t("Authenticator code or recovery code (optional)"))</label>
            <input id="proof" name="proof" autocomplete="one-time-code" autocapitalize="none" \
            spellcheck="false" aria-describedby="why-proof">
            <p class="small" id="why-proof">\(language.t("If you use two-factor authentication, a code lets you sign in while someone else is guessing your password. On the next page, enter the next authenticator code or the same recovery code."))</p>
            """
    }
}
