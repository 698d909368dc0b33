import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// The browser pages of `warbler login`. The normal login page appears between the first page and
/// the last two.
extension Endpoint {
    static let cliLoginPage = Endpoint(
        .get,
        "/warbler/device",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .admin,
        counts: .request,
        work: .page { call in
            let language = PageLanguage(call)
            guard let typed = try OAuthFields(call.request.queryItems)["user_code"] else {
                return Page.askingForCode(in: language, wasWrong: false)
            }
            let code = DeviceGrant.normalized(typed)
            guard call.accounts.deviceGrant.isValid(code, now: call.time),
                try await call.gateway.reading.deviceCodeApproval(of: code) == nil
            else { return Page.askingForCode(in: language, wasWrong: true) }
            // Require a new login, because an attacker who finds a logged-in browser has neither
            // the password nor the second factor.
            return try await call.beginLogin(
                for: .cliLogin(code: code),
                in: language,
                forcingLogin: true
            )
        }
    )
}

extension Page {
    fileprivate static func askingForCode(in language: PageLanguage, wasWrong: Bool) -> HTTPResponse
    {
        let note: HTML =
            wasWrong
            ? "<p id=\"problem\" role=\"alert\">\(language.t("This code is incorrect, has expired or has already been used. Run “warbler login” to get a new code."))</p>"
            : ""
        let field: HTML = wasWrong ? " aria-invalid=\"true\" aria-describedby=\"problem\"" : ""
        return Page(
            title: language.t("Sign in to the Warbler CLI"),
            status: wasWrong ? 400 : 200,
            language: language,
            content: """
                <h1>\(language.t("Sign in to the Warbler CLI"))</h1>
                <form action="device">
                \(note)
                <label for="code">\(language.t("Code shown in your terminal"))</label>
                <input id="code" name="user_code" autocomplete="off" autocapitalize="characters" spellcheck="false" \
                required autofocus\(field)>
                <button>\(language.t("Continue"))</button>
                </form>
                """
        ).response
    }
}

extension AccountCall {
    func cliConsentPage(_ code: String, on form: LoginForm) -> HTTPResponse {
        let user = form.login.user?.userID
        let role = user.map { gateway.role(of: $0) } ?? .user
        let isSameNetwork = accounts.deviceGrant.wasRequested(
            code,
            from: request.remoteAddress.household.description
        )
        let warning: HTML =
            isSameNetwork
            ? ""
            : "<p id=\"problem\" role=\"alert\">\(form.language.t("This request came from a different network than this browser. If someone sent you this link or code, select “Cancel”."))</p>"
        return form.page(
            form.language.t("Authorise the Warbler CLI?"),
            status: 200,
            """
            <h1>\(form.language.t("Authorise the Warbler CLI?"))</h1>
            <p>\(form.language.t("Signed in as \(user?.raw ?? "")"))</p>
            <p>\(form.language.t("For 8 hours, the CLI will have all the permissions of your role (\(role.name)). It will not appear in your list of devices."))</p>
            <p class="note">\(form.language.t("Continue only if you just ran “warbler login” yourself and your terminal shows this code:"))<br><code>\(Base32.grouped(code, by: "-"))</code></p>
            \(warning)
            <form method="post" action="login">
            \(form.stateField)
            <button name="answer" value="allow">\(form.language.t("Authorise"))</button>
            <button name="answer" value="refuse" class="quiet">\(form.language.t("Cancel"))</button>
            </form>
            """
        )
    }

    /// Binds the user code to the user, and shows the confirmation code to enter in the terminal.
    func approve(
        _ code: String,
        by authenticatedUser: AuthenticatedUser,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        let form = form(of: login)
        let invalidCodePage = Page.askingForCode(in: form.language, wasWrong: true)
        guard accounts.deviceGrant.isValid(code, now: time) else { return invalidCodePage }
        let approval = DeviceCodeApproval(
            userID: authenticatedUser.userID,
            passwordVersion: authenticatedUser.passwordVersion,
            expiresAt: time.adding(milliseconds: DeviceGrant.codeLifetime)
        )
        do throws(MatrixError) {
            try await perform(.approveDeviceCode(ApproveDeviceCode(code, approval)), in: .control)
        } catch {
            guard error.code == .forbidden else { throw error }
            return invalidCodePage
        }
        let confirmationCode = Base32.grouped(
            try await issueConfirmationCode(to: code, for: approval),
            by: "-"
        )
        return form.page(
            form.language.t("Enter this confirmation code in your terminal"),
            status: 200,
            """
            <h1>\(form.language.t("Enter this confirmation code in your terminal"))</h1>
            <p class="note"><strong><code>\(confirmationCode)</code></strong></p>
            <p>\(form.language.t("Never share this code or enter it on a website. An attacker could use it to administer this server as you."))</p>
            """
        )
    }
}
