import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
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
            problem: login.passkeyStrings.useFailed,
            strings: login.passkeyStrings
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
            problem: login.passkeyStrings.addFailed,
            strings: login.passkeyStrings
        )
    }

    /// Verifies a WebAuthn assertion and returns the change that records its use. The account's
    /// partition rejects a replayed assertion.
    func passkeyUse(
        _ assertion: String,
        of factors: Factors,
        during login: PageLogin
    ) throws(MatrixError) -> FactorChange {
        let wrong = MatrixError.wrongPasskey(login.passkeyStrings.useFailed)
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
            throw .invalidParam(login.passkeyStrings.nameMissing)
        }
        let wrong = MatrixError.wrongPasskey(login.passkeyStrings.addFailed)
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
        let strings = login.passkeyStrings
        return form?.html(strings.use, to: "login", stateField) ?? "<p>\(strings.unavailable)</p>"
    }

    /// Returns the part of the setup page that offers a passkey instead of an authenticator app.
    func newPasskeyPart(_ form: PasskeyForm?, of account: AccountView) -> HTML {
        guard let form else { return "" }
        let strings = login.passkeyStrings
        return """
            <details>
            <summary>\(strings.orPasskey)</summary>
            <p>\(strings.instructions)</p>
            \(form.html(strings.add, to: "login", "\(PasskeyForm.nameField(strings))\(account.signOutChoice(in: language))\(stateField)"))
            </details>
            """
    }
}

extension MatrixError {
    /// Returns the same error for every invalid WebAuthn response. Browsers send valid responses,
    /// and other callers need no details.
    fileprivate static func wrongPasskey(_ strings: String) -> MatrixError {
        MatrixError(.invalidParam, strings, status: 403)
    }
}

extension PageLogin {
    fileprivate var passkeyStrings: PasskeyStrings {
        .of(PageLanguage(rawValue: language) ?? .english)
    }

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
