import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives

/// Registration during the login to a client, if the server's configuration allows it.
extension Endpoint {
    static let registrationForm = Endpoint(
        .post,
        "/warbler/register",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        counts: .request,
        body: .filter,
        work: .page { call in
            let fields = try OAuthFields(call.request.formItems)
            var login = try await call.pendingLogin(fields["login"])
            guard fields["answer"] == "register" else {
                return try await call.nextPage(of: login)
            }
            try call.admit(.user)
            do {
                let user = try await call.register(by: fields, fields["login"] ?? "")
                try await call.authenticate(&login, as: user)
                return try await call.nextPage(of: login)
            } catch {
                let problem = call.gateway.matrixError(of: error, call.request.template)
                return call.registrationPage(login, fields["user"] ?? "", problem)
            }
        }
    )
}

extension AccountCall {
    func registrationPage(
        _ login: PageLogin,
        _ name: String = "",
        _ problem: MatrixError? = nil
    ) -> HTTPResponse {
        let asksForToken = if case .token = settings.registration { true } else { false }
        return form(of: login).registration(
            name: name,
            asksForToken: asksForToken,
            problem: problem
        ).withRetryAfter(from: problem)
    }

    /// Creates an account from the registration form.
    ///
    /// - Parameter form: The encrypted login state. The command ID is derived from it, so
    ///   resubmitting the form is idempotent.
    fileprivate func register(
        by fields: OAuthFields,
        _ form: String
    ) async throws -> AuthenticatedUser {
        try gateway.limit(.loginPerAddress, base.network)
        switch settings.registration {
        case .closed: throw MatrixError.forbidden("Registration is disabled on this server")
        case .open: break
        case .token(let expected):
            guard Call.isEqual(fields["token"] ?? "", expected) else {
                throw MatrixError(.unauthorized, "Invalid registration token")
            }
        }
        let user = try await base.newUser(fields["user"] ?? "")
        let password = fields["password"] ?? ""
        try settings.checkNewPassword(password)
        let network = base.network
        let id = CommandID(of: Array("register \(user) \(form)".utf8))
        try gateway.limit(.registration, network)
        if let account = try await gateway.account(user) {
            try await checkRepeatedRegistration(id, of: account, password: password)
        }
        let create = CreateAccount(
            userID: user,
            passwordHash: try await accounts.passwords.hash(password, from: site),
            isAdministrator: false,
            device: nil
        )
        let command = Command(
            id: id,
            resultLifetime: InteractiveSessions.lifetime,
            action: .createAccount(create)
        )
        _ = try await gateway.perform(command, in: gateway.placeAccount(user))
        return AuthenticatedUser(userID: user, passwordVersion: 0, authenticatedAt: time)
    }
}

extension LoginForm {
    func registration(name: String, asksForToken: Bool, problem: MatrixError?) -> HTTPResponse {
        let wrong = errorMarkup(problem)
        let token: HTML =
            asksForToken
            ? """
            <label for="token">\(language.t("Registration token"))</label>
            <input id="token" name="token" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            """ : ""
        return page(
            language.t("Create account"),
            status: problem?.status ?? 200,
            """
            <h1>\(language.t("Create an account on \(server)"))</h1>
            \(reason)
            <form method="post" action="register">
            \(wrong.note)
            <label for="user">\(language.t("Username"))</label>
            <input id="user" name="user" value="\(name)" autocomplete="username" autocapitalize="none" \
            spellcheck="false" required autofocus\(wrong.field)>
            <label for="password">\(language.t("New password"))</label>
            <input id="password" name="password" type="password" autocomplete="new-password" required\(wrong.field)>
            \(token)
            \(stateField)
            <button name="answer" value="register">\(language.t("Create account"))</button>
            <button name="answer" value="back" class="quiet" formnovalidate>\(language.t("Sign in instead"))</button>
            </form>
            """
        )
    }
}
