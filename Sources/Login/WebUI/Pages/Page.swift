package import Accounts
import Credentials
import Encryption
package import GatewayCore
package import HTTPService
import Homeserver
package import Localization
import MatrixModel
import Primitives

/// An HTML page with a strict Content Security Policy. It loads no external resources and works
/// without JavaScript.
package struct Page: Sendable {
    /// The arrangement of a page's body.
    package enum Layout: Sendable {
        /// The content is one card below the organisation's logo and name.
        case form
        /// The content is the whole body. The style sheet follows the shared base style sheet.
        case custom(StyleSheet)
    }

    private let title: String
    private let status: Int
    private let language: PageLanguage
    private let branding: Branding?
    private let layout: Layout
    private let formActionSource: String
    private let script: String?
    private let allowsFetch: Bool
    private let content: HTML

    /// Creates a page.
    ///
    /// - Parameters:
    ///   - formActionSource: An additional `form-action` source of the Content Security Policy.
    ///   - script: The page's inline script. The policy allows only this script, by its hash.
    ///   - allowsFetch: Whether the script may send requests to this server.
    package init(
        title: String,
        status: Int = 200,
        language: PageLanguage,
        branding: Branding? = Branding.current,
        layout: Layout = .form,
        formActionSource: String = "",
        script: String? = nil,
        allowsFetch: Bool = false,
        content: HTML
    ) {
        self.title = title
        self.status = status
        self.language = language
        self.branding = branding
        self.layout = layout
        self.formActionSource = formActionSource
        self.script = script
        self.allowsFetch = allowsFetch
        self.content = content
    }

    /// The headers that prevent caching and hide the referrer from other sites. Same-origin
    /// requests keep their origin, which `isFromOwnPage` needs to validate forms.
    package static let headers = [
        HTTPHeader("Cache-Control", "no-store"),
        HTTPHeader("Referrer-Policy", "same-origin"),
    ]

    /// The complete document with its security headers.
    package var response: HTTPResponse {
        let footer: HTML = branding?.footer(in: language) ?? ""
        let (style, body): (StyleSheet, HTML) =
            switch layout {
            case .form:
                (
                    .form,
                    "<header>\(branding?.html ?? "")</header><main>\n\(content)\n</main>\(footer)"
                )
            case .custom(let style): (style, content)
            }
        let icon: HTML? = branding.map { "<link rel=\"icon\" href=\"\($0.logoPath)\">" }
        let page: HTML = """
            <!doctype html>
            <html lang="\(language.rawValue)">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <title>\(title)</title>
            \(icon ?? "")\(StyleSheet.base.element)\(style.element)
            </head>
            <body>\(body)\(script.map { HTML(stringLiteral: "<script>\($0)</script>") } ?? "")</body>
            </html>

            """
        let scripts = script.map { "; script-src '\(Self.hash(of: $0))'" } ?? ""
        let policy =
            "default-src 'none'; style-src '\(StyleSheet.base.hash)' '\(style.hash)'\(scripts); "
            + "img-src 'self'; \(allowsFetch ? "connect-src 'self'; " : "")"
            + "form-action 'self' \(formActionSource); base-uri 'none'; frame-ancestors 'none'"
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
    package static func redirect(to address: String, status: Int = 303) -> HTTPResponse {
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
        let language = login.pageLanguage
        var response = Page(
            title: language.t("Returning to your app"),
            language: language,
            content: """
                <h1>\(language.t("Returning to your app"))</h1>
                <a class="button" href="\(address)">\(language.t("Continue"))</a>
                """
        ).response
        response.headers.append(HTTPHeader("Refresh", "0;url=" + address))
        return response
    }

    static func hash(of text: String) -> String {
        "sha256-" + Base64.encode(Cipher.sha256(Array(text.utf8))) + "="
    }
}

extension PageLanguage {
    /// Returns the error box of a form. An error that has no translation shows its own message.
    func alert(for problem: MatrixError) -> HTML {
        "<p id=\"problem\" role=\"alert\">\(translation(of: problem) ?? problem.message)</p>"
    }

    /// Returns the text for an error that means the same on every form, or nil for other errors.
    func translation(of problem: MatrixError) -> String? {
        switch problem {
        case .passwordTooLong: t("This password is too long. Use a shorter one.")
        case .tooManyPasskeys:
            t("You can have at most \(Factors.passkeysMax) passkeys. Remove one first.")
        case .tooManyAppPasswords:
            t("You can have at most \(Factors.appPasswordsMax) app passwords. Revoke one first.")
        case .tooManyLinkedAccounts:
            t("You can link at most \(Factors.identitiesMax) accounts. Unlink one first.")
        case _ where problem.status == 429:
            t("Too many attempts. Try again in \(problem.retryAfterSeconds ?? 1) sec.")
        case _ where problem.status >= 500:
            t("The server is temporarily unavailable. Try again in a moment.")
        default:
            problem.code == .weakPassword
                ? t(
                    "This password is too short or too easy to guess. Choose a longer one, such as four unrelated words."
                ) : nil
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
        let text: HTML =
            switch self {
            case .stale:
                "<p>\(language.t("This page has expired or was opened in a different browser. Make sure that cookies are enabled, then return to your app and start again."))</p>"
            case .busy:
                "<p>\(language.t("The server is temporarily unavailable. Try again in a moment."))</p>"
            case .locked:
                "<p>\(language.t("This account is locked. Contact your administrator."))</p>"
            case .addressNotAllowed:
                "<p>\(language.t("Access is not allowed from this network. Connect to your organisation’s network or VPN, or contact your administrator."))</p>"
            case .noRole:
                "<p>\(language.t("This account has no administrative role, so it cannot use the console or the CLI. Ask a server owner to assign you a role."))</p>"
            case .linkExpired:
                "<p>\(language.t("This link has expired or has already been used. Request a new link."))</p>"
            case .pagesDisabled:
                """
                <p>\(language.t("The sign-in pages of this server are disabled. Sign in with your password in your app, or send these details to your administrator:"))</p>
                <p lang="en"><code>server.public_base_url is not set, or OAuth is turned off</code></p>
                """
            case .badRequest(let details):
                "<p>\(language.t("The app sent an invalid or unsupported request. Send these details to your administrator or the developer of the app:"))</p><p lang=\"en\"><code>\(details)</code></p>"
            }
        let account =
            (Branding.current?.homePath ?? "/") + "_matrix/client/unstable/warbler/account"
        let next: HTML =
            switch self {
            case .stale, .linkExpired:
                "<a class=\"button\" href=\"\(account)\">\(language.t("Sign in"))</a>"
            case .noRole: "<a class=\"button\" href=\"\(account)\">\(language.t("My account"))</a>"
            case .busy, .locked, .addressNotAllowed, .pagesDisabled, .badRequest: ""
            }
        return Page(
            title: language.t("Unable to continue"),
            status: status,
            language: language,
            content: "<h1>\(language.t("Unable to continue"))</h1>\(text)\(next)"
        ).response
    }
}

extension EndpointWork where Services == AccountService {
    /// Creates the handler of a web page that exists only if the login pages are enabled.
    package static func page(
        _ handler: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .anyPage { call in
            guard call.settings.oauth != nil else {
                return PageError.pagesDisabled.response(status: 404, in: PageLanguage(call))
            }
            var response = try await handler(call)
            response.account = try? await call.sessionUser()?.userID.raw
            return response
        }
    }

    /// Creates the handler of a web page, which shows errors as HTML pages.
    package static func anyPage(
        _ handler: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .raw { call, accounts in
            try await Branding.$current.withValue(call.policies.branding) {
                let language = PageLanguage(call)
                do {
                    return try await handler(AccountCall(call, accounts))
                } catch let refusal as OAuthError {
                    return PageError.badRequest(refusal.message).response(status: 400, in: language)
                } catch let problem as PageError {
                    return problem.response(status: 400, in: language)
                }
            }
        } refuse: { call, error in
            let problem = error == .addressNotAllowed ? PageError.addressNotAllowed : .busy
            return Branding.$current.withValue(call.policies.branding) {
                error == .locked
                    ? PageError.locked.response(status: 400, in: PageLanguage(call))
                    : problem.response(status: error.status, in: PageLanguage(call))
            }
            .withRetryAfter(from: error)
        }
    }
}
