import Accounts
import Encryption
import GatewayCore
import HTTPService
import Identity
import MatrixModel
import Primitives

/// A page for people. It holds nothing from anywhere else, and works without a script.
struct Page: Sendable {
    let title: String
    var status = 200
    let language: PageLanguage
    /// Where its forms may lead beside this server, as a policy names it.
    var formsLeadTo = ""
    /// Ours, word for word: the policy lets no other run.
    var script: String?
    let content: HTML

    /// Nothing of a login is kept in between, and where it goes learns nothing of where it came from. Our own pages
    /// do: forms are known by it.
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
            "default-src 'none'; style-src '\(Self.styleHash)'\(scripts); form-action 'self' \(formsLeadTo); "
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
        // What was filled in stands beside what is secret.
        response.mayBePacked = false
        return response
    }

    /// Sends the browser on; a form that was posted is not posted again.
    static func redirect(to address: String) -> HTTPResponse {
        HTTPResponse(status: 303, headers: [HTTPHeader("Location", address)] + headers)
    }

    /// Sends the browser back to a client. To a website it goes by a page: browsers hold a form to its page's policy
    /// through all redirects that follow, and some sites send people on to another host.
    static func leave(
        to address: String,
        of client: RedirectAddress,
        after login: PageLogin
    ) -> HTTPResponse {
        guard case .site = client.target else { return redirect(to: address) }
        let language = PageLanguage(rawValue: login.language) ?? .english
        let words = LoginWords.of(language)
        var response = Page(
            title: words.wayBack,
            language: language,
            content: """
                <h1>\(words.wayBack)</h1>
                <a class="button" href="\(address)">\(FactorWords.of(language).goOn)</a>
                """
        ).response
        response.headers.append(HTTPHeader("Refresh", "0;url=" + address))
        return response
    }

    private static func hash(of text: String) -> String {
        "sha256-" + Base64.encode(Cipher.sha256(Array(text.utf8))) + "="
    }

    private static let styleHash = hash(of: style)

    /// Colours have names, and others where the browser is dark. Where a page is narrow, it has no edge.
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
        .note,#problem{margin:1rem 0;padding:.625rem .75rem;border:1px solid var(--line);\
        border-left-width:.375rem;border-radius:.375rem}\
        #problem{border-color:var(--bad)}\
        ul{margin:.5rem 0;padding:0;list-style:none}\
        li{display:flex;flex-wrap:wrap;gap:.25rem 1rem;align-items:center;justify-content:space-between;\
        padding:.625rem 0}\
        li+li{border-top:1px solid var(--rule)}\
        li button{width:auto;margin:0;padding:.3125rem .75rem}\
        form{margin:0}\
        footer{margin-top:2rem;border-top:1px solid var(--rule)}\
        summary{margin-top:1rem;cursor:pointer}\
        code{font-size:1.0625rem}\
        svg{display:block;width:15rem;max-width:100%;margin:1rem auto;border-radius:.375rem}
        """
}

extension LoginWords {
    /// Returns the error box of a form. An error that has no translation shows its own message.
    func alert(for problem: MatrixError) -> HTML {
        let text =
            switch problem.status {
            case 429: tooOften.filled(with: String(problem.retryAfterSeconds ?? 1))
            case 500...: busy
            default: problem.code == .weakPassword ? weakPassword : problem.message
            }
        return "<p id=\"problem\" role=\"alert\">\(text)</p>"
    }
}

extension HTTPResponse {
    /// Browsers and proxies are told as clients are.
    func saying(whenToRetry problem: MatrixError?) -> HTTPResponse {
        guard let wait = problem?.retryAfterSeconds else { return self }
        var response = self
        response.headers.append(HTTPHeader("Retry-After", String(wait)))
        return response
    }
}

/// What went wrong, where no form can be shown again.
enum PageProblem: Error, Sendable {
    /// The form is of another browser, or older than a login may take.
    case stale
    case busy
    case locked
    /// A list keeps them out.
    case notFromHere
    /// They would give commands, and may only chat.
    case noRole
    /// A link that is over, or was used.
    case linkIsOver
    /// What a client did wrong, in English.
    case badRequest(String)

    func response(status: Int, in language: PageLanguage) -> HTTPResponse {
        let words = LoginWords.of(language)
        let text: HTML =
            switch self {
            case .stale: "<p>\(words.stale)</p>"
            case .busy: "<p>\(words.busy)</p>"
            case .locked: "<p>\(words.locked)</p>"
            case .notFromHere: "<p>\(words.notFromHere)</p>"
            case .noRole: "<p>\(DeskWords.of(language).noRole)</p>"
            case .linkIsOver: "<p>\(words.linkIsOver)</p>"
            case .badRequest(let what):
                "<p>\(words.badRequest)</p><p lang=\"en\"><code>\(what)</code></p>"
            }
        return Page(
            title: words.doesNotWork,
            status: status,
            language: language,
            content: "<h1>\(words.doesNotWork)</h1>\(text)"
        ).response
    }
}

extension EndpointWork where Services == AccountService {
    /// An endpoint for people, who are told on a page what went wrong.
    static func page(
        _ answer: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .speak { call, accounts in
            let language = PageLanguage(call)
            guard call.settings.oauth != nil else {
                return PageProblem.badRequest(
                    "Sign-in pages are disabled: server.public_base_url is not set, or OAuth is turned off"
                )
                .response(status: 404, in: language)
            }
            do {
                return try await answer(AccountCall(call, accounts))
            } catch let refusal as OAuthRefusal {
                return PageProblem.badRequest(refusal.message).response(status: 400, in: language)
            } catch let problem as PageProblem {
                return problem.response(status: 400, in: language)
            }
        } refuse: { call, error in
            (error == .notFromHere ? PageProblem.notFromHere : .busy).response(
                status: error.status,
                in: PageLanguage(call)
            )
            .saying(whenToRetry: error)
        }
    }
}
