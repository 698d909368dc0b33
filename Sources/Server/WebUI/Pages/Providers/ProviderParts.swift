import Accounts
import HTTPService
import Homeserver
import Identity
import Providers

/// The page elements for external identity providers: login links, error pages and account linking.
extension LoginForm {
    /// A login link for each provider. These cannot be forms, because the Content Security Policy
    /// restricts where forms may lead.
    var providerLinks: HTML {
        let strings = ProviderStrings.of(language)
        return HTML(
            joining: providers.map { provider in
                """
                <p><a class="button" href="provider/\(provider.id)?login=\(sealed)">\
                \(strings.logIn.filled(with: provider.title))</a></p>
                """
            }
        )
    }

    /// Returns the page that explains why a login through a provider failed.
    func problem(_ problem: ProviderProblem, at provider: String) -> HTTPResponse {
        let strings = ProviderStrings.of(language)
        let text =
            switch problem {
            case .unavailable: strings.unavailable
            case .refused: strings.refused
            case .declined: strings.declined
            case .taken: strings.taken
            case .unknown: strings.unknown
            case .linked: strings.linked
            case .tooManyLinks:
                self.strings.tooManyLinkedAccounts.filled(with: String(Factors.identitiesMax))
            }
        let back: HTML =
            login.user == nil
            ? """
            <form method="post" action="login">
            \(stateField)
            <button name="answer" value="another">\(strings.otherWay)</button>
            <button name="answer" value="refuse" class="quiet">\(self.strings.cancel)</button>
            </form>
            """ : "<p><a class=\"button\" href=\"account\">\(strings.toAccount)</a></p>"
        return page(
            self.strings.errorTitle,
            status: problem == .unavailable ? 503 : 403,
            """
            <h1>\(self.strings.errorTitle)</h1>
            <p id="problem" role="alert">\(text.filled(with: provider))</p>
            \(back)
            """
        )
    }
}

/// The section of My account that links and unlinks external identities.
struct ExternalAccountSection: Sendable {
    let html: HTML

    /// Renders the section.
    ///
    /// - Parameter form: The form of a login by the account's owner.
    /// - Parameter enforcesSSO: Whether a link disables the password and cannot be removed.
    init(_ identities: [ExternalIdentity], _ form: LoginForm, enforcesSSO: Bool) {
        let strings = ProviderStrings.of(form.language)
        let linked = identities.map { identity -> HTML in
            let title = form.providers.first { $0.id == identity.provider }?.title
            if enforcesSSO, let title { return "<li>\(strings.linkedTo.filled(with: title))</li>" }
            return """
                <li><form method="post" action="account">
                <input type="hidden" name="provider" value="\(identity.provider)">
                <input type="hidden" name="subject" value="\(identity.subject)">
                <input type="hidden" name="do" value="\(AccountChange.unlink.rawValue)">
                <button class="quiet">\(strings.unlink.filled(with: title ?? identity.provider))</button>
                </form></li>
                """ as HTML
        }
        let others = form.providers.filter { provider in
            !identities.contains { $0.provider == provider.id }
        }.map { provider in
            """
            <li><a class="button" href="provider/\(provider.id)?link=yes&amp;login=\(form.sealed)">\
            \(strings.link.filled(with: provider.title))</a></li>
            """ as HTML
        }
        let rows = linked + others
        html =
            rows.isEmpty
            ? ""
            : """
            <h2 id="linked-accounts">\(strings.linkedAccounts)</h2>
            <p>\(strings.why) \(enforcesSSO ? strings.replacesPassword : "")</p>
            <ul>\(HTML(joining: rows))</ul>
            """
    }
}
