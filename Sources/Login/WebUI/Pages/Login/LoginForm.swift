import Credentials
import GatewayCore
import HTTPService
import Homeserver
import IdentityProviders
import Localization
import MatrixModel

/// The renderer of the pages of a login. Each page carries the whole login state in an encrypted
/// hidden field.
struct LoginForm: Sendable {
    let login: PageLogin
    let sealed: String
    let server: String
    let canRegister: Bool
    var providers: [OpenIDProvider] = []
    /// The page that receives the forms of the second-factor step.
    var secondFactorTarget = "login"

    var language: PageLanguage { login.pageLanguage }

    /// Returns the page that asks for a user name and password.
    ///
    /// - Parameter problem: The error in the previous submission, if any.
    /// - Parameter notice: Explains why the user sees this page instead of the requested one.
    func password(name: String, problem: MatrixError?, notice: HTML? = nil) -> HTTPResponse {
        let errorMarkup = errorMarkup(problem)
        // If the user name is filled in, focus the password field.
        let (first, second): (HTML, HTML) =
            name.isEmpty ? (" autofocus", "") : ("", " autofocus")
        let register: HTML =
            canRegister && login.allowsRegistration
            ? """
            <button name="answer" value="register" class="quiet" formnovalidate>\(language.t("Create account"))</button>
            """ : ""
        return page(
            language.t("Sign in"),
            status: problem?.status ?? (notice == nil ? 200 : 400),
            """
            <h1>\(language.t("Sign in to \(server)"))</h1>
            \(notice ?? reason)
            \(providerLinks)
            <form method="post" action="login">
            \(errorMarkup.note)
            <label for="user">\(language.t("Username or email address"))</label>
            <input id="user" name="user" value="\(name)" autocomplete="username" autocapitalize="none" \
            spellcheck="false" required\(first)\(errorMarkup.field)>
            <label for="password">\(language.t("Password"))</label>
            <input id="password" name="password" type="password" autocomplete="current-password" \
            required\(second)\(errorMarkup.field)>
            \(recognitionField(after: problem))
            \(stateField)
            <button name="answer" value="login">\(language.t("Sign in"))</button>
            \(register)
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(language.t("Cancel"))</button>
            </form>
            <p><a href="reset">\(language.t("Forgot password?"))</a></p>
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
                "<p><strong>\(language.description(ofRequest: confirmation.action))</strong></p><p>\(language.t("An app that is signed in to your account needs your confirmation. Continue only if you just started this action yourself."))</p>"
            }
        return page(
            language.t("Allow access to your account?"),
            status: 200,
            """
            <h1>\(isConfirmation ? language.t("Confirm this action") : language.t("Allow access to your account?"))</h1>
            <p>\(language.t("Signed in as \(userID?.raw ?? "")"))</p>
            \(details)
            <form method="post" action="login">
            \(stateField)
            <button name="answer" value="allow">\(isConfirmation ? language.t("Confirm") : language.t("Allow"))</button>
            <button name="answer" value="refuse" class="quiet">\(isConfirmation ? language.t("Cancel") : language.t("Deny"))</button>
            \(isConfirmation ? "" : another)
            </form>
            """
        )
    }

    private var another: HTML {
        """
        <button name="answer" value="another" class="quiet">\(language.t("Use another account"))</button>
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
        case .account(.newSecondFactor):
            "<p>\(language.t("Sign in to replace your lost second factor. Your devices stay signed in."))</p>"
        case .account: ""
        case .console: "<p>\(language.t("Sign in to open the admin console."))</p>"
        case .cliLogin:
            "<p>\(language.t("The Warbler command-line tool (CLI) is requesting permission to administer this server as you."))</p>"
        case .confirmation:
            "<p>\(language.t("An app that is signed in to your account needs your confirmation. Continue only if you just started this action yourself."))</p>"
        }
    }

    func accessRequest(of name: String) -> String {
        name.isEmpty
            ? language.t("An unnamed app is requesting access to your account.")
            : language.t("An app named “\(name)” is requesting access to your account.")
    }

    private func accessRequest(of name: String, at redirect: RedirectAddress) -> HTML {
        """
        <p>\(accessRequest(of: name))</p>
        \(recipient(redirect))
        <p>\(language.t("The app will be able to read your messages and send messages as you until you sign it out."))</p>
        <p class="small">\(language.t("App names are not verified. Allow access only if you just started this sign-in yourself and you recognise the website or app in the box above."))</p>
        """
    }

    /// Describes the redirect target, which is the only detail that a client cannot forge.
    func recipient(_ redirect: RedirectAddress) -> HTML {
        let target =
            switch redirect.target {
            // Show the full URL, because some sites redirect to whatever the URL specifies.
            case .site: language.t("The website \(redirect.text)")
            case .loopback: language.t("A program on this device")
            case .app(let name): language.t("The app “\(name)” on this device")
            }
        return
            "<p class=\"note\">\(language.t("Access will be granted to:"))<br><strong>\(target)</strong></p>"
    }

    /// The page that follows a confirmation. A client learns the result when it repeats its
    /// request. The script notifies clients that opened this page and are waiting for it.
    var confirmed: HTTPResponse {
        Page(
            title: language.t("Action confirmed"),
            language: language,
            script:
                "if(window.onAuthDone)window.onAuthDone();else if(window.opener)window.opener.postMessage('authDone','*')",
            content:
                "<h1>\(language.t("Action confirmed"))</h1><p>\(language.t("You can close this page and return to your app."))</p>"
        ).response
    }

    var refused: HTTPResponse {
        Page(
            title: language.t("Request cancelled"),
            language: language,
            content:
                "<h1>\(language.t("Request cancelled"))</h1><p>\(language.t("You can close this page and return to your app."))</p>"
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
        if let text = language.translation(of: problem) { return text }
        return switch problem.code {
        case .userInUse: language.t("This username is already taken. Choose a different one.")
        case .invalidUsername:
            language.t(
                "A username can contain only the letters a to z, digits and these characters: . _ - / = +"
            )
        case .unauthorized:
            language.t(
                "The registration token is not valid. Check it, or contact your administrator."
            )
        case .invalidParam where login.user != nil: problem.message
        default:
            login.user == nil
                ? language.t("Incorrect username or password.")
                : language.t(
                    "The code is incorrect or has already been used. Try again with a new code."
                )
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

extension PageLogin {
    /// The language of the login, or English if this node has no catalogue for that language.
    var pageLanguage: PageLanguage { PageLanguage(rawValue: language) ?? .english }
}

extension PageLanguage {
    /// Returns a description of the action that a client requests, given the method and path of its
    /// request.
    func description(ofRequest request: String) -> String {
        let path = request.drop { $0 != " " }
        return if path.hasSuffix("/account/password") {
            t("Change your password")
        } else if path.hasSuffix("/account/deactivate") {
            t("Permanently deactivate your account")
        } else if path.contains("/devices/") || path.hasSuffix("/delete_devices") {
            t("Sign out devices")
        } else if path.hasSuffix("/device_signing/upload") {
            t("Reset encryption")
        } else if path.hasSuffix("/login/get_token") {
            t("Sign in on another device")
        } else {
            t("Change your account settings")
        }
    }
}
