import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Providers

/// The renderer of the pages of a login. Each page carries the whole login state in an encrypted
/// hidden field.
struct LoginForm: Sendable {
    let login: PageLogin
    let sealed: String
    let server: String
    let canRegister: Bool
    var providers: [OpenIDProvider] = []

    var language: PageLanguage { PageLanguage(rawValue: login.language) ?? .english }
    var strings: LoginStrings { .of(language) }

    /// Returns the page that asks for a user name and password.
    ///
    /// - Parameter problem: The error in the previous submission, if any.
    func password(name: String, problem: MatrixError?) -> HTTPResponse {
        let errorMarkup = errorMarkup(problem)
        // If the user name is filled in, focus the password field.
        let (first, second): (HTML, HTML) =
            name.isEmpty ? (" autofocus", "") : ("", " autofocus")
        let register: HTML =
            canRegister && login.allowsRegistration
            ? """
            <button name="answer" value="register" class="quiet" formnovalidate>\(strings.noAccount)</button>
            """ : ""
        return page(
            strings.login,
            status: problem?.status ?? 200,
            """
            <h1>\(strings.loginTo.filled(with: server))</h1>
            \(reason)
            \(providerLinks)
            <form method="post" action="login">
            \(errorMarkup.note)
            <label for="user">\(strings.userName)</label>
            <input id="user" name="user" value="\(name)" autocomplete="username" autocapitalize="none" \
            spellcheck="false" required\(first)\(errorMarkup.field)>
            <label for="password">\(strings.password)</label>
            <input id="password" name="password" type="password" autocomplete="current-password" \
            required\(second)\(errorMarkup.field)>
            \(recognitionField(after: problem))
            \(stateField)
            <button name="answer" value="login">\(strings.login)</button>
            \(register)
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(strings.cancel)</button>
            </form>
            <footer><p class="small">\(strings.forgotPassword)</p></footer>
            """
        )
    }

    func consentPage(to userID: UserID?) -> HTTPResponse {
        let details: HTML =
            switch login.purpose {
            case .client(let name, let request): accessRequest(of: name, at: request.redirect)
            case .legacyClient(let address): accessRequest(of: "", at: address)
            case .account, .cliLogin, .console: ""
            case .confirmation(let confirmation):
                "<p><strong>\(strings.action(confirmation.action))</strong></p><p>\(strings.onlyIfYou)</p>"
            }
        return page(
            strings.consentTitle,
            status: 200,
            """
            <h1>\(isConfirmation ? strings.confirmQuestion : strings.consentTitle)</h1>
            <p>\(strings.signedInAs.filled(with: userID?.raw ?? ""))</p>
            \(details)
            <form method="post" action="login">
            \(stateField)
            <button name="answer" value="allow">\(isConfirmation ? strings.confirm : strings.allow)</button>
            <button name="answer" value="refuse" class="quiet">\(isConfirmation ? strings.cancel : strings.refuse)</button>
            \(isConfirmation ? "" : another)
            </form>
            """
        )
    }

    private var another: HTML {
        """
        <button name="answer" value="another" class="quiet">\(strings.another)</button>
        """
    }

    private var isConfirmation: Bool {
        if case .confirmation = login.purpose { true } else { false }
    }

    /// A short description of the purpose of the login. The consent page gives the details.
    var reason: HTML {
        switch login.purpose {
        case .client(let name, _): "<p>\(accessRequest(of: name))</p>"
        case .legacyClient: "<p>\(accessRequest(of: ""))</p>"
        case .account: ""
        case .console: "<p>\(ConsoleLoginStrings.of(language).reason)</p>"
        case .cliLogin: "<p>\(CLILoginStrings.of(language).reason)</p>"
        case .confirmation: "<p>\(strings.onlyIfYou)</p>"
        }
    }

    func accessRequest(of name: String) -> String {
        name.isEmpty
            ? strings.unnamedAppRequestsAccess : strings.appRequestsAccess.filled(with: name)
    }

    private func accessRequest(of name: String, at redirect: RedirectAddress) -> HTML {
        """
        <p>\(accessRequest(of: name))</p>
        \(recipient(redirect))
        <p>\(strings.permissions)</p>
        <p class="small">\(strings.warning)</p>
        """
    }

    /// Describes the redirect target, which is the only detail that a client cannot forge.
    func recipient(_ redirect: RedirectAddress) -> HTML {
        let target =
            switch redirect.target {
            // Show the full URL, because some sites redirect to whatever the URL specifies.
            case .site: strings.website.filled(with: redirect.text)
            case .loopback: strings.program
            case .app(let name): strings.app.filled(with: name)
            }
        return "<p class=\"note\">\(strings.accessGoesTo)<br><strong>\(target)</strong></p>"
    }

    /// The page that follows a confirmation. A client learns the result when it repeats its
    /// request. The script notifies clients that opened this page and are waiting for it.
    var confirmed: HTTPResponse {
        Page(
            title: strings.confirmed,
            language: language,
            script:
                "if(window.onAuthDone)window.onAuthDone();else if(window.opener)window.opener.postMessage('authDone','*')",
            content: "<h1>\(strings.confirmed)</h1><p>\(strings.goBack)</p>"
        ).response
    }

    var refused: HTTPResponse {
        Page(
            title: strings.cancelled,
            language: language,
            content: "<h1>\(strings.cancelled)</h1><p>\(strings.goBack)</p>"
        ).response
    }

    // MARK: Parts

    /// Returns an error message and the ARIA attributes that associate a field with it.
    func errorMarkup(_ problem: MatrixError?) -> (note: HTML, field: HTML) {
        guard let problem else { return ("", "") }
        return (
            "<p id=\"problem\" role=\"alert\">\(text(of: problem))</p>",
            " aria-invalid=\"true\" aria-describedby=\"problem\""
        )
    }

    private func text(of problem: MatrixError) -> String {
        if let text = strings.translation(of: problem) { return text }
        return switch problem.code {
        case .userInUse: strings.nameTaken
        case .invalidUsername: strings.nameInvalid
        case .unauthorized: strings.wrongToken
        case .invalidParam where login.user != nil: problem.message
        default: login.user == nil ? strings.wrongPassword : strings.wrongCode
        }
    }

    var stateField: HTML { "<input type=\"hidden\" name=\"login\" value=\"\(sealed)\">" }

    func page(
        _ title: String,
        status: Int,
        script: String? = nil,
        _ content: HTML
    ) -> HTTPResponse {
        // The only other destination that a form may lead to is the client's redirect target.
        let source =
            switch login.purpose {
            case .client(_, let request): request.redirect.formActionSource
            case .legacyClient(let address): address.formActionSource
            case .account, .confirmation, .cliLogin, .console: ""
            }
        return Page(
            title: title,
            status: status,
            language: language,
            formActionSource: source,
            script: script,
            content: content
        ).response
    }
}

extension PageLogin {
    /// Whether a user without an account may register during this login.
    var allowsRegistration: Bool {
        switch purpose {
        case .client, .legacyClient: true
        case .account, .confirmation, .cliLogin, .console: false
        }
    }
}
