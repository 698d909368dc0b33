import Accounts
import HTTPService
import Homeserver
import Identity
import Providers

extension LoginForm {
    /// A link for each provider. A form could not: the policy lets it lead nowhere else.
    var providerLinks: HTML {
        let words = ProviderWords.of(language)
        return HTML(
            joining: providers.map { provider in
                """
                <p><a class="button" href="provider/\(provider.id)?login=\(sealed)">\
                \(words.logIn.filled(with: provider.title))</a></p>
                """
            }
        )
    }

    /// Why nobody came back from there.
    func problem(_ problem: ProviderProblem, at provider: String) -> HTTPResponse {
        let words = ProviderWords.of(language)
        let text =
            switch problem {
            case .unavailable: words.unavailable
            case .refused: words.refused
            case .declined: words.declined
            case .taken: words.taken
            case .unknown: words.unknown
            case .linked: words.linked
            }
        let back: HTML =
            login.person == nil
            ? """
            <form method="post" action="login">
            \(carried)
            <button name="answer" value="another">\(words.otherWay)</button>
            <button name="answer" value="refuse" class="quiet">\(self.words.cancel)</button>
            </form>
            """ : "<p><a class=\"button\" href=\"account\">\(words.toAccount)</a></p>"
        return page(
            self.words.doesNotWork,
            status: problem == .unavailable ? 503 : 403,
            """
            <h1>\(self.words.doesNotWork)</h1>
            <p id="problem" role="alert">\(text.filled(with: provider))</p>
            \(back)
            """
        )
    }
}

/// The part of My account that links accounts elsewhere, and takes links away.
struct ForeignAccountSection: Sendable {
    let html: HTML

    /// - Parameter form: of a login of this account's owner.
    init(_ identities: [ForeignIdentity], _ form: LoginForm) {
        let words = ProviderWords.of(form.language)
        let linked = identities.map { identity in
            let title = form.providers.first { $0.id == identity.provider }?.title
            return """
                <li><form method="post" action="account">
                <input type="hidden" name="provider" value="\(identity.provider)">
                <input type="hidden" name="subject" value="\(identity.subject)">
                <input type="hidden" name="do" value="\(AccountChange.unlink.rawValue)">
                <button class="quiet">\(words.unlink.filled(with: title ?? identity.provider))</button>
                </form></li>
                """ as HTML
        }
        let others = form.providers.filter { provider in
            !identities.contains { $0.provider == provider.id }
        }.map { provider in
            """
            <li><a class="button" href="provider/\(provider.id)?link=yes&amp;login=\(form.sealed)">\
            \(words.link.filled(with: provider.title))</a></li>
            """ as HTML
        }
        let rows = linked + others
        html =
            rows.isEmpty
            ? ""
            : """
            <h2 id="linked-accounts">\(words.elsewhere)</h2>
            <p>\(words.why)</p>
            <ul>\(HTML(joining: rows))</ul>
            """
    }
}
