import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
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
        let strings = CLILoginStrings.of(language)
        let note: HTML = wasWrong ? "<p id=\"problem\" role=\"alert\">\(strings.wrongCode)</p>" : ""
        let field: HTML = wasWrong ? " aria-invalid=\"true\" aria-describedby=\"problem\"" : ""
        return Page(
            title: strings.title,
            status: wasWrong ? 400 : 200,
            language: language,
            content: """
                <h1>\(strings.title)</h1>
                <form action="device">
                \(note)
                <label for="code">\(strings.code)</label>
                <input id="code" name="user_code" autocomplete="off" autocapitalize="characters" spellcheck="false" \
                required autofocus\(field)>
                <button>\(FactorStrings.of(language).continueButton)</button>
                </form>
                """
        ).response
    }
}

extension AccountCall {
    func cliConsentPage(_ code: String, on form: LoginForm) -> HTTPResponse {
        let (strings, user) = (CLILoginStrings.of(form.language), form.login.user?.userID)
        let role = user.map { gateway.role(of: $0) } ?? .user
        let isSameNetwork = accounts.deviceGrant.wasRequested(
            code,
            from: request.remoteAddress.household.description
        )
        let warning: HTML =
            isSameNetwork ? "" : "<p id=\"problem\" role=\"alert\">\(strings.differentNetwork)</p>"
        return form.page(
            strings.consentTitle,
            status: 200,
            """
            <h1>\(strings.consentTitle)</h1>
            <p>\(form.strings.signedInAs.filled(with: user?.raw ?? ""))</p>
            <p>\(strings.permissions.filled(with: role.name))</p>
            <p class="note">\(strings.onlyIfYours)<br><code>\(Base32.grouped(code, by: "-"))</code></p>
            \(warning)
            <form method="post" action="login">
            \(form.stateField)
            <button name="answer" value="allow">\(strings.allow)</button>
            <button name="answer" value="refuse" class="quiet">\(form.strings.cancel)</button>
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
        let strings = CLILoginStrings.of(form.language)
        let confirmationCode = Base32.grouped(
            try await issueConfirmationCode(to: code, for: approval),
            by: "-"
        )
        return form.page(
            strings.enterConfirmationCode,
            status: 200,
            """
            <h1>\(strings.enterConfirmationCode)</h1>
            <p class="note"><strong><code>\(confirmationCode)</code></strong></p>
            <p>\(strings.doNotShare)</p>
            """
        )
    }
}
