import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Providers

/// The pages of a login. Each carries all of it along, sealed.
struct LoginForm: Sendable {
    let login: PageLogin
    let sealed: String
    let server: String
    let canRegister: Bool
    var providers: [OpenIDProvider] = []

    var language: PageLanguage { PageLanguage(rawValue: login.language) ?? .english }
    var words: LoginWords { .of(language) }

    /// - Parameter problem: with what was filled in before.
    func password(name: String, problem: MatrixError?) -> HTTPResponse {
        let wrong = wrong(problem)
        // Who has given a name is asked for the rest.
        let (first, second): (HTML, HTML) =
            name.isEmpty ? (" autofocus", "") : ("", " autofocus")
        let register: HTML =
            canRegister && login.registers
            ? """
            <button name="answer" value="register" class="quiet" formnovalidate>\(words.noAccount)</button>
            """ : ""
        return page(
            words.login,
            status: problem?.status ?? 200,
            """
            <h1>\(words.loginTo.filled(with: server))</h1>
            \(reason)
            \(providerLinks)
            <form method="post" action="login">
            \(wrong.note)
            <label for="user">\(words.userName)</label>
            <input id="user" name="user" value="\(name)" autocomplete="username" autocapitalize="none" \
            spellcheck="false" required\(first)\(wrong.field)>
            <label for="password">\(words.password)</label>
            <input id="password" name="password" type="password" autocomplete="current-password" \
            required\(second)\(wrong.field)>
            \(carried)
            <button name="answer" value="login">\(words.login)</button>
            \(register)
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(words.cancel)</button>
            </form>
            """
        )
    }

    func question(to userID: UserID?) -> HTTPResponse {
        let what: HTML =
            switch login.purpose {
            case .client(let name, let request): wish(of: name, at: request.redirect)
            case .olderClient(let address): wish(of: "", at: address)
            case .account, .desk: ""
            case .confirmation(let confirmation):
                "<p><strong>\(words.action(confirmation.action))</strong></p><p>\(words.onlyIfYou)</p>"
            }
        return page(
            words.question,
            status: 200,
            """
            <h1>\(isConfirmation ? words.confirmQuestion : words.question)</h1>
            <p>\(words.youAre.filled(with: userID?.raw ?? ""))</p>
            \(what)
            <form method="post" action="login">
            \(carried)
            <button name="answer" value="allow">\(isConfirmation ? words.confirm : words.allow)</button>
            <button name="answer" value="refuse" class="quiet">\(isConfirmation ? words.cancel : words.refuse)</button>
            \(isConfirmation ? "" : another)
            </form>
            """
        )
    }

    private var another: HTML {
        """
        <button name="answer" value="another" class="quiet">\(words.another)</button>
        """
    }

    private var isConfirmation: Bool {
        if case .confirmation = login.purpose { true } else { false }
    }

    /// What somebody logs in for. More is said when they are asked.
    var reason: HTML {
        switch login.purpose {
        case .client(let name, _): "<p>\(wish(of: name))</p>"
        case .olderClient: "<p>\(wish(of: ""))</p>"
        case .account: ""
        case .desk: "<p>\(DeskWords.of(language).reason)</p>"
        case .confirmation: "<p>\(words.onlyIfYou)</p>"
        }
    }

    private func wish(of name: String) -> String {
        name.isEmpty ? words.wishesNameless : words.wishes.filled(with: name)
    }

    /// Who wants in, and where the answer goes: the one thing that a client cannot make up.
    private func wish(of name: String, at redirect: RedirectAddress) -> HTML {
        let target =
            switch redirect.target {
            // All of it: some sites send people on to wherever their address says.
            case .site: words.website.filled(with: redirect.text)
            case .program: words.program
            case .app(let name): words.app.filled(with: name)
            }
        return """
            <p>\(wish(of: name))</p>
            <p class="note">\(words.accessGoesTo)<br><strong>\(target)</strong></p>
            <p>\(words.whatItMay)</p>
            <p class="small">\(words.warning)</p>
            """
    }

    /// A client hears of it when it asks again; some open this page themselves and wait for it.
    var confirmed: HTTPResponse {
        Page(
            title: words.confirmed,
            language: language,
            script:
                "if(window.onAuthDone)window.onAuthDone();else if(window.opener)window.opener.postMessage('authDone','*')",
            content: "<h1>\(words.confirmed)</h1><p>\(words.goBack)</p>"
        ).response
    }

    var refused: HTTPResponse {
        Page(
            title: words.nothingDone,
            language: language,
            content: "<h1>\(words.nothingDone)</h1><p>\(words.goBack)</p>"
        ).response
    }

    // MARK: Parts

    /// What was wrong, and what ties a field to it.
    func wrong(_ problem: MatrixError?) -> (note: HTML, field: HTML) {
        guard let problem else { return ("", "") }
        return (
            "<p id=\"problem\" role=\"alert\">\(text(of: problem))</p>",
            " aria-invalid=\"true\" aria-describedby=\"problem\""
        )
    }

    private func text(of problem: MatrixError) -> String {
        switch problem.status {
        case 429: words.tooOften.filled(with: String(problem.retryAfterSeconds ?? 1))
        case 500...: words.busy
        default:
            switch problem.code {
            case .userInUse: words.nameTaken
            case .invalidUsername: words.nameInvalid
            case .weakPassword: words.weakPassword
            case .unauthorized: words.wrongToken
            case .invalidParam where login.person != nil: problem.message
            default: login.person == nil ? words.wrongPassword : words.wrongCode
            }
        }
    }

    var carried: HTML { "<input type=\"hidden\" name=\"login\" value=\"\(sealed)\">" }

    func page(
        _ title: String,
        status: Int,
        script: String? = nil,
        _ content: HTML
    ) -> HTTPResponse {
        // A form may lead to the client in the end, and nowhere else.
        let source =
            switch login.purpose {
            case .client(_, let request): request.redirect.source
            case .olderClient(let address): address.source
            case .account, .confirmation, .desk: ""
            }
        return Page(
            title: title,
            status: status,
            language: language,
            formsLeadTo: source,
            script: script,
            content: content
        ).response
    }
}

extension PageLogin {
    /// Whether who has no account may make one on the way.
    var registers: Bool {
        switch purpose {
        case .client, .olderClient: true
        case .account, .confirmation, .desk: false
        }
    }
}
