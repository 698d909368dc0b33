import Accounts
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Queries

/// Passkeys as the second step of a login.
extension AccountCall {
    /// The WebAuthn relying party, or nil if browsers cannot use passkeys with this server.
    var relyingParty: RelyingParty? { settings.publicBaseURL.flatMap { RelyingParty(base: $0) } }

    /// Returns the form that requests one of the account's passkeys, or nil if none can be used.
    func passkeyForm(of factors: Factors, for login: PageLogin) -> PasskeyForm? {
        guard let holder = login.passkeyHolder, let party = relyingParty, !factors.passkeys.isEmpty
        else { return nil }
        return PasskeyForm(
            options: accounts.oauth.passkeys.requestOptions(
                for: holder,
                at: party,
                by: factors.passkeys.map(\.known),
                now: time,
                nonce: gateway.node.random(Cipher.nonceCount)
            ),
            problem: login.pageLanguage.t(
                "The passkey could not be verified. Try again, or use another method."
            ),
            language: login.pageLanguage
        )
    }

    /// Returns the form that registers a new passkey.
    func newPasskeyForm(besides factors: Factors, for login: PageLogin) -> PasskeyForm? {
        guard let holder = login.passkeyHolder, let party = relyingParty else { return nil }
        return PasskeyForm(
            options: accounts.oauth.passkeys.creationOptions(
                for: holder,
                at: party,
                excluding: factors.passkeys.map(\.known),
                now: time,
                nonce: gateway.node.random(Cipher.nonceCount)
            ),
            problem: login.pageLanguage.t(
                "The passkey could not be added. Check that you have not already added it, then try again."
            ),
            language: login.pageLanguage
        )
    }

    /// Verifies a WebAuthn assertion and returns the change that records its use. The account's
    /// partition rejects a replayed assertion.
    func passkeyUse(
        _ assertion: String,
        of factors: Factors,
        during login: PageLogin
    ) throws(MatrixError) -> FactorChange {
        let wrong = MatrixError.wrongPasskey(
            login.pageLanguage.t(
                "The passkey could not be verified. Try again, or use another method."
            )
        )
        guard let holder = login.passkeyHolder, let party = relyingParty else { throw wrong }
        do throws(PasskeyError) {
            let proof = try accounts.oauth.passkeys.verifyAssertion(
                assertion,
                by: holder,
                at: party,
                credentials: factors.passkeys.map(\.known),
                now: time
            )
            return .usePasskey(
                proof.id,
                signCount: proof.signCount,
                challenge: ExpiringName(proof.challenge, until: proof.challengeExpiresAt)
            )
        } catch { throw wrong }
    }

    /// Sets up a passkey for a user who requires a second factor and has none.
    func setUpPasskey(
        by fields: OAuthFields,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        var login = login
        let codes = try await addPasskey(fields, besides: Factors(), during: login)
        if let user = login.user { try await authenticate(&login, as: user.afterFactorChange) }
        login.newSecret = []
        return form(of: login).recoveryCodesPage(codes)
    }

    /// Adds a newly created passkey under the submitted name. If it is the user's first second
    /// factor, also generates and returns recovery codes.
    func addPasskey(
        _ fields: OAuthFields,
        besides factors: Factors,
        during login: PageLogin
    ) async throws(MatrixError) -> [String] {
        let name = (fields["name"] ?? "").filter { !$0.isNewline }
        guard !name.isEmpty, name.utf8.count <= Factors.nameBytesMax else {
            throw .invalidParam(
                login.pageLanguage.t("The name is empty or too long. Enter a short name.")
            )
        }
        let wrong = MatrixError.wrongPasskey(
            login.pageLanguage.t(
                "The passkey could not be added. Check that you have not already added it, then try again."
            )
        )
        guard let authenticatedUser = login.user, let holder = login.passkeyHolder,
            let party = relyingParty
        else { throw wrong }
        let now = time
        let credential: Passkeys.RegisteredPasskey
        do throws(PasskeyError) {
            credential = try accounts.oauth.passkeys.verifyRegistration(
                fields["passkey"] ?? "",
                by: holder,
                at: party,
                now: now
            )
        } catch { throw wrong }
        guard !factors.passkeys.contains(where: { $0.id == credential.id }) else { throw wrong }
        let passkey = Factors.Passkey(
            id: credential.id,
            publicKey: credential.publicKey,
            signCount: credential.signCount,
            name: name,
            createdAt: now
        )
        guard !factors.requiresSecondFactor else {
            try await change(authenticatedUser, [.addPasskey(passkey)])
            return []
        }
        let codes = freshRecoveryCodes()
        let macs = codes.map(accounts.oauth.generatedSecrets.mac)
        try await addSecondFactor(
            [.addPasskey(passkey), .setRecoveryCodes(macs)],
            of: authenticatedUser,
            by: fields
        )
        return codes
    }
}

extension LoginForm {
    /// Returns the part of the second-factor page for users who have a passkey.
    func passkeyPart(_ form: PasskeyForm?, of factors: Factors) -> HTML {
        guard !factors.passkeys.isEmpty else { return "" }
        return form?.html(
            language.t("Use a passkey or security key"),
            to: secondFactorTarget,
            stateField
        )
            ?? "<p>\(language.t("Passkeys are not available on this server. They require an HTTPS address with a domain name."))</p>"
    }

    /// Returns the part of the setup page that offers a passkey instead of an authenticator app.
    func newPasskeyPart(_ form: PasskeyForm?, of account: AccountView) -> HTML {
        guard let form else { return "" }
        return """
            <details>
            <summary>\(language.t("Use a passkey or security key instead"))</summary>
            <p>\(language.t("Your browser will ask you to use your fingerprint, face, screen lock, phone or security key. A passkey works only on this website, so it protects you from phishing."))</p>
            \(form.html(language.t("Add a passkey or security key"), to: "login", "\(PasskeyForm.nameField(in: language))\(account.signOutChoice(in: language))\(stateField)"))
            </details>
            """
    }
}

extension MatrixError {
    /// Returns the same error for every invalid WebAuthn response. Browsers send valid responses,
    /// and other callers need no details.
    fileprivate static func wrongPasskey(_ message: String) -> MatrixError {
        MatrixError(.invalidParam, message, status: 403)
    }
}

extension PageLogin {
    /// The user and browser to which the WebAuthn challenges of this login are bound.
    fileprivate var passkeyHolder: PasskeyHolder? {
        user.map { PasskeyHolder($0.userID, generation: $0.passwordVersion, in: browser) }
    }
}

extension Factors.Passkey {
    fileprivate var known: Passkeys.RegisteredPasskey {
        Passkeys.RegisteredPasskey(id: id, publicKey: publicKey, signCount: signCount)
    }
}
