import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel

/// Passkeys as the second step of a login.
extension AccountCall {
    /// Nil where browsers have none of this server.
    var passkeySite: PasskeySite? { settings.publicBaseURL.flatMap { PasskeySite(base: $0) } }

    /// What asks for one of an account's passkeys; nil where it has none.
    func passkeyForm(of factors: Factors, for login: PageLogin) -> PasskeyForm? {
        guard let holder = login.passkeyHolder, let site = passkeySite, !factors.passkeys.isEmpty
        else { return nil }
        return PasskeyForm(
            wish: accounts.oauth.passkeys.wishToProve(
                for: holder,
                at: site,
                by: factors.passkeys.map(\.known),
                now: time,
                nonce: gateway.node.random(Cipher.nonceCount)
            ),
            problem: login.passkeyWords.useFailed,
            words: login.passkeyWords
        )
    }

    /// What adds one.
    func newPasskeyForm(besides factors: Factors, for login: PageLogin) -> PasskeyForm? {
        guard let holder = login.passkeyHolder, let site = passkeySite else { return nil }
        return PasskeyForm(
            wish: accounts.oauth.passkeys.wishToAdd(
                for: holder,
                at: site,
                besides: factors.passkeys.map(\.known),
                now: time,
                nonce: gateway.node.random(Cipher.nonceCount)
            ),
            problem: login.passkeyWords.addFailed,
            words: login.passkeyWords
        )
    }

    /// The use of the passkey that has answered. The account refuses an answer that was given before.
    func passkeyUse(
        _ answer: String,
        of factors: Factors,
        during login: PageLogin
    ) throws(MatrixError) -> FactorChange {
        let wrong = MatrixError.wrongPasskey(login.passkeyWords.useFailed)
        guard let holder = login.passkeyHolder, let site = passkeySite else { throw wrong }
        do throws(PasskeyRefusal) {
            let proof = try accounts.oauth.passkeys.proved(
                answer,
                by: holder,
                at: site,
                known: factors.passkeys.map(\.known),
                now: time
            )
            return .usePasskey(
                proof.id,
                signCount: proof.signCount,
                question: ExpiringName(proof.question, until: proof.questionEndsAt)
            )
        } catch { throw wrong }
    }

    /// For who must have a second factor and has none.
    func setUpPasskey(
        by fields: OAuthFields,
        during login: PageLogin
    ) async throws(MatrixError) -> HTTPResponse {
        var login = login
        let codes = try await addPasskey(fields, besides: Factors(), during: login)
        login.person?.hasSecondFactor = true
        login.newSecret = []
        return form(of: login).written(codes)
    }

    /// Adds the passkey that was made, under the name it was given. Who has no second factor yet gets recovery codes
    /// with it, which are returned.
    func addPasskey(
        _ fields: OAuthFields,
        besides factors: Factors,
        during login: PageLogin
    ) async throws(MatrixError) -> [String] {
        let name = (fields["name"] ?? "").filter { !$0.isNewline }
        guard !name.isEmpty, name.utf8.count <= Factors.nameBytesMax else {
            throw .invalidParam(login.passkeyWords.nameMissing)
        }
        let wrong = MatrixError.wrongPasskey(login.passkeyWords.addFailed)
        guard let person = login.person, let holder = login.passkeyHolder, let site = passkeySite
        else { throw wrong }
        let now = time
        let made: Passkeys.Known
        do throws(PasskeyRefusal) {
            made = try accounts.oauth.passkeys.added(
                fields["passkey"] ?? "",
                by: holder,
                at: site,
                now: now
            )
        } catch { throw wrong }
        guard !factors.passkeys.contains(where: { $0.id == made.id }) else { throw wrong }
        let passkey = Factors.Passkey(
            id: made.id,
            publicKey: made.publicKey,
            signCount: made.signCount,
            name: name,
            createdAt: now
        )
        guard !factors.areAsked else {
            try await change(person, [.addPasskey(passkey)])
            return []
        }
        let codes = freshRecoveryCodes()
        let macs = codes.map(accounts.oauth.written.mac)
        try await change(person, [.addPasskey(passkey), .setRecoveryCodes(macs)])
        return codes
    }
}

extension LoginForm {
    /// The way in for who has a passkey.
    func passkeyPart(_ form: PasskeyForm?, of factors: Factors) -> HTML {
        guard !factors.passkeys.isEmpty else { return "" }
        let words = login.passkeyWords
        return form?.html(words.use, to: "login", carried) ?? "<p>\(words.notHere)</p>"
    }

    /// Instead of an app, for who has to have something.
    func newPasskeyPart(_ form: PasskeyForm?) -> HTML {
        guard let form else { return "" }
        let words = login.passkeyWords
        return """
            <details>
            <summary>\(words.orPasskey)</summary>
            <p>\(words.whatHappens)</p>
            \(form.html(words.add, to: "login", "\(PasskeyForm.nameField(words))\(carried)"))
            </details>
            """
    }
}

extension MatrixError {
    /// Whatever is wrong with an answer: browsers give right ones, and others need not know.
    fileprivate static func wrongPasskey(_ words: String) -> MatrixError {
        MatrixError(.invalidParam, words, status: 403)
    }
}

extension PageLogin {
    fileprivate var passkeyWords: PasskeyWords {
        .of(PageLanguage(rawValue: language) ?? .english)
    }

    /// Who answers questions during this login.
    fileprivate var passkeyHolder: PasskeyHolder? {
        person.map { PasskeyHolder($0.userID, generation: $0.passwordVersion, in: browser) }
    }
}

extension Factors.Passkey {
    fileprivate var known: Passkeys.Known {
        Passkeys.Known(id: id, publicKey: publicKey, signCount: signCount)
    }
}
