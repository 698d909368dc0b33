import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// Passkeys in My account.
extension AccountCall {
    /// What adds one. The question in it holds for a few minutes only, so it has a page of its own.
    func newPasskeyPage(
        _ owner: AccountOwner,
        _ language: PageLanguage,
        problem: MatrixError? = nil
    ) -> HTTPResponse {
        let words = PasskeyWords.of(language)
        let form = newPasskeyForm(besides: owner.factors, for: accountLogin(of: owner, language))
        let fields: HTML = """
            \(PasskeyForm.nameField(words))
            <input type="hidden" name="do" value="\(AccountChange.addPasskey.rawValue)">
            """
        let note = problem.map(LoginWords.of(language).alert) ?? ""
        return Page(
            title: words.add,
            status: problem?.status ?? 200,
            language: language,
            script: form.map { _ in PasskeyForm.script },
            content: """
                <h1>\(words.add)</h1>
                \(note)
                <p>\(form == nil ? words.notHere : words.whatHappens)</p>
                \(form?.html(words.add, to: "account", fields) ?? "")
                <p><a href="account">\(LoginWords.of(language).cancel)</a></p>
                """
        ).response
    }

    /// - Returns: nil where there is nothing to tell but that it is done.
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
        var person = owner.person
        person.hasSecondFactor = true
        var page = AccountPages.codes(codes, language)
        page.headers.append(remember(person, in: login.browser))
        return page
    }

    /// Recovery codes are there for who has lost the rest: they go with the last of it.
    func removePasskey(_ fields: OAuthFields, _ owner: AccountOwner) async throws {
        // WebAuthn limits a credential ID to 1,023 bytes.
        guard let id = Base64.decode(fields["passkey"] ?? "", urlSafe: true),
            (1...1_023).contains(id.count)
        else { throw PageProblem.stale }
        var rest = owner.factors
        rest.passkeys.removeAll { $0.id == id }
        let codes: [FactorChange] = rest.areAsked ? [] : [.setRecoveryCodes([])]
        try await change(owner.person, [.removePasskey(id)] + codes)
    }

    private func accountLogin(of owner: AccountOwner, _ language: PageLanguage) -> PageLogin {
        var login = PageLogin(
            in: BrowserSession.digest(browser.secret ?? ""),
            language: language.rawValue,
            for: .account(.everything)
        )
        login.person = owner.person
        return login
    }
}

extension AccountPages {
    /// Those there are, and the way to another one.
    var passkeys: HTML {
        let words = PasskeyWords.of(language)
        let rows = owner.factors.passkeys.map { passkey in
            let id = Base64.encode(passkey.id, urlSafe: true)
            return """
                <li><div><strong>\(passkey.name)</strong><br>
                <span class="small">\(Self.moment(passkey.createdAt))</span></div>
                \(form(
                    .removePasskey,
                    AccountWords.of(language).remove,
                    isQuiet: true,
                    "<input type=\"hidden\" name=\"passkey\" value=\"\(id)\">"
                ))</li>
                """ as HTML
        }
        let list: HTML =
            rows.isEmpty ? "" : "<p>\(words.passkeys)</p><ul>\(HTML(joining: rows))</ul>"
        return """
            \(list)
            \(hasPasskeys ? form(.beginPasskey, words.add, isQuiet: true) : "<p class=\"small\">\(words.notHere)</p>")
            """
    }
}
