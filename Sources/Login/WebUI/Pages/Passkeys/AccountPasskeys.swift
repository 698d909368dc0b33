import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// The management of passkeys in My account.
extension AccountCall {
    /// Returns the page that adds a passkey. It is a separate page because its WebAuthn challenge
    /// expires after a few minutes.
    func newPasskeyPage(
        _ owner: AccountOwner,
        _ language: PageLanguage,
        problem: MatrixError? = nil
    ) -> HTTPResponse {
        let form = newPasskeyForm(besides: owner.factors, for: accountLogin(of: owner, language))
        let fields: HTML = """
            \(PasskeyForm.nameField(in: language))
            \(owner.account.signOutChoice(in: language))
            <input type="hidden" name="do" value="\(AccountChange.addPasskey.rawValue)">
            """
        let note = problem.map(language.alert) ?? ""
        return Page(
            title: language.t("Add a passkey or security key"),
            status: problem?.status ?? 200,
            language: language,
            script: form.map { _ in PasskeyForm.script },
            content: """
                <h1>\(language.t("Add a passkey or security key"))</h1>
                \(note)
                <p>\(form == nil ? language.t("Passkeys are not available on this server. They require an HTTPS address with a domain name.") : language.t("Your browser will ask you to use your fingerprint, face, screen lock, phone or security key. A passkey works only on this website, so it protects you from phishing."))</p>
                \(form?.html(language.t("Add a passkey or security key"), to: "account", fields) ?? "")
                <p><a href="account">\(language.t("Cancel"))</a></p>
                """
        ).response
    }

    /// Adds a passkey. Returns a page with an error or with new recovery codes, or nil if there is
    /// nothing more to show.
    func addPasskey(
        _ fields: OAuthFields,
        _ owner: AccountOwner,
        _ language: PageLanguage
    ) async throws -> HTTPResponse? {
        let login = accountLogin(of: owner, language)
        let codes: [String]
        do throws(MatrixError) {
            codes = try await addPasskey(fields, besides: owner.factors, during: login)
        } catch {
            guard error.status < 500 else { throw error }
            return newPasskeyPage(owner, language, problem: error)
        }
        guard !codes.isEmpty else { return nil }
        let authenticatedUser = owner.authenticatedUser.afterFactorChange
        var page = AccountPages.codes(codes, language)
        page.headers.append(try await sessionCookie(authenticatedUser, in: login.browser))
        return page
    }

    /// Removes a passkey. Recovery codes only back up the other factors, so they are removed with
    /// the last one.
    func removePasskey(_ fields: OAuthFields, _ owner: AccountOwner) async throws {
        // WebAuthn limits a credential ID to 1,023 bytes.
        guard let id = Base64.decode(fields["passkey"] ?? "", urlSafe: true),
            (1...1_023).contains(id.count)
        else { throw PageError.stale }
        var rest = owner.factors
        rest.passkeys.removeAll { $0.id == id }
        let codes: [FactorChange] = rest.requiresSecondFactor ? [] : [.setRecoveryCodes([])]
        try await change(owner.authenticatedUser, [.removePasskey(id)] + codes)
    }

    private func accountLogin(of owner: AccountOwner, _ language: PageLanguage) -> PageLogin {
        var login = PageLogin(
            in: BrowserSession.digest(browser.secret ?? ""),
            language: language.rawValue,
            for: .account(.everything)
        )
        login.user = owner.authenticatedUser
        return login
    }
}

extension AccountPages {
    /// The list of the user's passkeys and the button that adds one.
    var passkeys: HTML {
        let rows = owner.factors.passkeys.map { passkey in
            let id = Base64.encode(passkey.id, urlSafe: true)
            return """
                <li><div><strong>\(passkey.name)</strong><br>
                <span class="small">\(language.formatted(passkey.createdAt))</span></div>
                \(form(
                    .removePasskey,
                    language.t("Remove"),
                    isQuiet: true,
                    "<input type=\"hidden\" name=\"passkey\" value=\"\(id)\">"
                ))</li>
                """ as HTML
        }
        let list: HTML = rows.isEmpty ? "" : "<ul>\(HTML(joining: rows))</ul>"
        return """
            <h3>\(language.t("Passkeys and security keys"))</h3>
            \(list)
            \(hasPasskeys ? form(.beginPasskey, language.t("Add a passkey or security key"), isQuiet: true) : "<p class=\"small\">\(language.t("Passkeys are not available on this server. They require an HTTPS address with a domain name."))</p>")
            """
    }
}
