import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// An HTML page with a strict Content Security Policy. It loads no external resources and works
/// without JavaScript.
struct Page: Sendable {
    let title: String
    var status = 200
    let language: PageLanguage
    /// The additional `form-action` source of the Content Security Policy.
    var formActionSource = ""
    /// The page's inline script. The policy allows only this script, by its hash.
    var script: String?
    let content: HTML

    /// The headers that prevent caching and hide the referrer from other sites. Same-origin
    /// requests keep their origin, which `isFromOwnPage` needs to validate forms.
    static let headers = [
        HTTPHeader("Cache-Control", "no-store"),
        HTTPHeader("Referrer-Policy", "same-origin"),
    ]

    var response: HTTPResponse {
        let page: HTML = """
            <!doctype html>
            <html lang="\(language.rawValue)">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <title>\(title)</title>
            <style>\(HTML(stringLiteral: Self.style))</style>
            </head>
            <body><main>
            \(content)
            </main>\(script.map { HTML(stringLiteral: "<script>\($0)</script>") } ?? "")</body>
            </html>

            """
        let scripts = script.map { "; script-src '\(Self.hash(of: $0))'" } ?? ""
        let policy =
            "default-src 'none'; style-src '\(Self.styleHash)'\(scripts); form-action 'self' \(formActionSource); "
            + "base-uri 'none'; frame-ancestors 'none'"
        var response = HTTPResponse(
            status: status,
            headers: Self.headers + [
                HTTPHeader("Content-Type", "text/html; charset=utf-8"),
                HTTPHeader("Content-Security-Policy", policy),
                HTTPHeader("X-Frame-Options", "DENY"),
                HTTPHeader("X-Content-Type-Options", "nosniff"),
            ],
            body: Array(page.text.utf8)
        )
        // The page contains both user input and secrets, so compression could leak the secrets.
        response.allowsCompression = false
        return response
    }

    /// Returns a redirect. With status 303, the browser does not resubmit a posted form.
    static func redirect(to address: String, status: Int = 303) -> HTTPResponse {
        HTTPResponse(status: status, headers: [HTTPHeader("Location", address)] + headers)
    }

    /// Sends the browser back to a client. A website is reached through an intermediate page,
    /// because browsers apply `form-action` to every redirect after a form submission and some
    /// sites redirect to another host.
    static func returnToClient(
        to address: String,
        of client: RedirectAddress,
        after login: PageLogin
    ) -> HTTPResponse {
        guard case .site = client.target else { return redirect(to: address) }
        let language = PageLanguage(rawValue: login.language) ?? .english
        let strings = LoginStrings.of(language)
        var response = Page(
            title: strings.returningToApp,
            language: language,
            content: """
                <h1>\(strings.returningToApp)</h1>
                <a class="button" href="\(address)">\(FactorStrings.of(language).continueButton)</a>
                """
        ).response
        response.headers.append(HTTPHeader("Refresh", "0;url=" + address))
        return response
    }

    private static func hash(of text: String) -> String {
        "sha256-" + Base64.encode(Cipher.sha256(Array(text.utf8))) + "="
    }

    private static let styleHash = hash(of: style)

    /// The style sheet. Its colours are variables with dark-mode values, and narrow screens omit
    /// the border.
    private static let style = """
        :root{color-scheme:light dark;font:1.0625rem/1.5 system-ui,sans-serif;--page:#f2f4f7;--card:#fff;\
        --ink:#1b1e23;--soft:#545b67;--line:#767d89;--rule:#d9dde4;--main:#0b5cad;--link:#0b5cad;\
        --bad:#b3261e;--ring:#b55d00}\
        @media(prefers-color-scheme:dark){:root{--page:#121418;--card:#1c1f25;--ink:#eceef2;--soft:#b4bac6;\
        --line:#8a919e;--rule:#3a404a;--main:#1c69b8;--link:#8fbcf2;--bad:#ff9a8f;--ring:#ffb24d}}\
        body{margin:0;padding:4vh 1rem;color:var(--ink);background:var(--page)}\
        main{box-sizing:border-box;max-width:29rem;margin:auto;padding:.5rem 1.75rem 1.75rem;\
        background:var(--card);border:1px solid var(--rule);border-radius:.75rem;overflow-wrap:anywhere}\
        @media(max-width:31rem){body{padding:0;background:var(--card)}main{padding:0 1.125rem 1.5rem;\
        border:0}}\
        h1{margin:1.25rem 0 .75rem;font-size:1.5rem;line-height:1.25}\
        h2{margin:2rem 0 .5rem;padding-top:1.25rem;border-top:1px solid var(--rule);font-size:1.1875rem;\
        line-height:1.3}\
        p{margin:.75rem 0}\
        a{color:var(--link)}\
        label{display:block;margin:1rem 0 .375rem}\
        input{box-sizing:border-box;width:100%;padding:.625rem .75rem;font:inherit;color:inherit;\
        background:var(--card);border:1px solid var(--line);border-radius:.375rem}\
        input[type=checkbox]{width:auto;margin:0 .375rem 0 0}\
        button,.button{display:block;box-sizing:border-box;width:100%;margin-top:1rem;padding:.6875rem;\
        font:inherit;font-weight:600;text-align:center;text-decoration:none;color:#fff;\
        background:var(--main);border:1px solid var(--main);border-radius:.375rem;cursor:pointer}\
        button.quiet{color:inherit;background:none;border-color:var(--line);font-weight:400}\
        button.grave{color:var(--bad);background:none;border-color:var(--bad)}\
        :focus-visible{outline:3px solid var(--ring);outline-offset:2px}\
        .small{color:var(--soft);font-size:.9375rem}\
        .note,[role=alert]{margin:1rem 0;padding:.625rem .75rem;border:1px solid var(--line);\
        border-left-width:.375rem;border-radius:.375rem}\
        [role=alert]{border-color:var(--bad)}\
        ul{margin:.5rem 0;padding:0;list-style:none}\
        li{display:flex;flex-wrap:wrap;gap:.25rem 1rem;align-items:center;justify-content:space-between;\
        padding:.625rem 0}\
        li+li{border-top:1px solid var(--rule)}\
        ol{margin:.5rem 0;padding-left:1.5rem}\
        ol>li{display:list-item;padding:.25rem 0;border:0}\
        .address{text-align:center;font-weight:600;user-select:all}\
        li button{width:auto;margin:0;padding:.3125rem .75rem}\
        form{margin:0}\
        footer{margin-top:2rem;border-top:1px solid var(--rule)}\
        summary{margin-top:1rem;cursor:pointer}\
        code{font-size:1.0625rem}\
        svg{display:block;width:15rem;max-width:100%;margin:1rem auto;border-radius:.375rem}
        """
}

extension LoginStrings {
    /// Returns the error box of a form. An error that has no translation shows its own message.
    func alert(for problem: MatrixError) -> HTML {
        "<p id=\"problem\" role=\"alert\">\(translation(of: problem) ?? problem.message)</p>"
    }

    /// Returns the text for an error that means the same on every form, or nil for other errors.
    func translation(of problem: MatrixError) -> String? {
        switch problem {
        case .passwordTooLong: passwordTooLong
        case .tooManyPasskeys: tooManyPasskeys.filled(with: String(Factors.passkeysMax))
        case .tooManyAppPasswords: tooManyAppPasswords.filled(with: String(Factors.appPasswordsMax))
        case .tooManyLinkedAccounts:
            tooManyLinkedAccounts.filled(with: String(Factors.identitiesMax))
        case _ where problem.status == 429:
            tooManyAttempts.filled(with: String(problem.retryAfterSeconds ?? 1))
        case _ where problem.status >= 500: busy
        default: problem.code == .weakPassword ? weakPassword : nil
        }
    }
}

extension HTTPResponse {
    /// Adds the `Retry-After` header that an API response would have for `problem`.
    func withRetryAfter(from problem: MatrixError?) -> HTTPResponse {
        guard let wait = problem?.retryAfterSeconds else { return self }
        var response = self
        response.headers.append(HTTPHeader("Retry-After", String(wait)))
        return response
    }
}

/// An error that is shown on its own page, because no form can be shown again.
enum PageError: Error, Sendable {
    /// The form belongs to another browser or has expired.
    case stale
    case busy
    case locked
    /// An IP rule blocks the request.
    case addressNotAllowed
    /// The user attempted a remote CLI login without an administrative role.
    case noRole
    /// The link has expired or has already been used.
    case linkExpired
    /// The server's configuration disables the login pages.
    case pagesDisabled
    /// The client sent an invalid request. The details are in English.
    case badRequest(String)

    func response(status: Int, in language: PageLanguage) -> HTTPResponse {
        let strings = LoginStrings.of(language)
        let text: HTML =
            switch self {
            case .stale: "<p>\(strings.stale)</p>"
            case .busy: "<p>\(strings.busy)</p>"
            case .locked: "<p>\(strings.locked)</p>"
            case .addressNotAllowed: "<p>\(strings.addressNotAllowed)</p>"
            case .noRole: "<p>\(CLILoginStrings.of(language).noRole)</p>"
            case .linkExpired: "<p>\(strings.linkExpired)</p>"
            case .pagesDisabled:
                """
                <p>\(strings.pagesDisabled)</p>
                <p lang="en"><code>server.public_base_url is not set, or OAuth is turned off</code></p>
                """
            case .badRequest(let details):
                "<p>\(strings.badRequest)</p><p lang=\"en\"><code>\(details)</code></p>"
            }
        return Page(
            title: strings.errorTitle,
            status: status,
            language: language,
            content: "<h1>\(strings.errorTitle)</h1>\(text)"
        ).response
    }
}

extension EndpointWork where Services == AccountService {
    /// Creates the handler of a web page that exists only if the login pages are enabled.
    static func page(
        _ handler: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .anyPage { call in
            guard call.settings.oauth != nil else {
                return PageError.pagesDisabled.response(status: 404, in: PageLanguage(call))
            }
            return try await handler(call)
        }
    }

    /// Creates the handler of a web page, which shows errors as HTML pages.
    static func anyPage(
        _ handler: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .raw { call, accounts in
            let language = PageLanguage(call)
            do {
                return try await handler(AccountCall(call, accounts))
            } catch let refusal as OAuthError {
                return PageError.badRequest(refusal.message).response(status: 400, in: language)
            } catch let problem as PageError {
                return problem.response(status: 400, in: language)
            }
        } refuse: { call, error in
            (error == .addressNotAllowed ? PageError.addressNotAllowed : .busy).response(
                status: error.status,
                in: PageLanguage(call)
            )
            .withRetryAfter(from: error)
        }
    }
}
