import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Providers
import Reading

/// The login page: where browsers are sent by clients that speak OAuth
/// (<https://spec.matrix.org/v1.19/client-server-api/#authorisation-code-flow>).
extension Endpoint {
    static let loginPage = Endpoint(
        .get,
        "/warbler/login",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let fields = try OAuthFields(call.request.queryItems)
            let id = try fields.need("client_id")
            guard let client = call.accounts.oauth.clients.client(id) else {
                throw OAuthRefusal(
                    .invalidRequest,
                    "Unknown client_id: the client is not registered"
                )
            }
            // Nobody is sent anywhere before they have said so themselves, also not with a refusal: anybody can
            // register an address.
            let redirect = try client.redirect(try fields.need("redirect_uri"))
            let request = try AuthorizationRequest(fields, from: id, to: redirect)
            let prompts = (fields["prompt"] ?? "").split(separator: " ")
            return try await call.beginLogin(
                for: .client(name: client.name, request),
                in: PageLanguage(call, wished: fields["ui_locales"]),
                // Asked for by clients where people want another account, or a new one.
                anew: !prompts.isEmpty && prompts != ["consent"],
                registers: prompts.contains("create")
            )
        }
    )

    /// What was filled in there.
    static let loginForm = Endpoint(
        .post,
        "/warbler/login",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .page { call in
            let fields = try OAuthFields(call.request.formItems)
            return try await call.goOn(with: try call.loginUnderWay(fields["login"]), by: fields)
        }
    )
}

extension AccountCall {
    /// The first page of a login, or the last one, where this browser knows who it is.
    /// - Parameters:
    ///   - isNew: Whoever is logged in here logs in again.
    ///   - registers: Somebody has no account yet.
    func beginLogin(
        for purpose: PageLogin.Purpose,
        in language: PageLanguage,
        anew isNew: Bool = false,
        registers: Bool = false
    ) async throws -> HTTPResponse {
        let (digest, cookie) = browserSecret()
        var login = PageLogin(in: digest, language: language.rawValue, for: purpose)
        try admit(nil, at: login.listener)
        if !isNew { login.person = browser.person }
        var page =
            registers && settings.registration != .closed
            ? registrationPage(login) : try await nextPage(of: login)
        page.headers.append(cookie)
        return page
    }

    /// A half-finished login that one of our pages has posted.
    func loginUnderWay(_ sealed: String?) throws -> PageLogin {
        guard isFromOwnPage, let secret = browser.secret,
            let login = PageLogin.open(
                sealed ?? "",
                in: BrowserSession.digest(secret),
                by: accounts.oauth.logins,
                now: time
            )
        else { throw PageProblem.stale }
        try admit(nil, at: login.listener)
        return login
    }

    fileprivate func goOn(
        with login: PageLogin,
        by fields: OAuthFields
    ) async throws -> HTTPResponse {
        var login = login
        switch fields["answer"] {
        case "refuse": return refuse(login)
        case "another":
            login.person = nil
            return try await nextPage(of: login)
        case "register": return registrationPage(login)
        default: break
        }
        do {
            switch try await step(of: &login) {
            case .person:
                try await countingFailure(of: fields["user"] ?? "") {
                    try await prove(&login, by: fields)
                }
            case .secondFactor(let account, let factors):
                try await countingFailure(of: account.userID.raw) {
                    try await proveMore(&login, account, factors, by: fields)
                }
            case .setUp(let account):
                return try await setUpAuthenticator(of: account, by: fields, during: login)
            case .question:
                guard fields["answer"] == "allow" else { break }
                return try await finish(login)
            }
        } catch let problem as PageProblem {
            // Such as a lock that came meanwhile.
            throw problem
        } catch let problem as DirectoryProblem {
            return form(of: login).problem(problem.reason, at: settings.directory?.title ?? "")
        } catch {
            let error = gateway.explanation(of: error, request.template)
            // The question has no field that could be filled in better.
            if case .question = try await step(of: &login) { throw error }
            return try await nextPage(of: login, named: fields["user"] ?? "", problem: error)
        }
        return try await nextPage(of: login)
    }

    /// What is asked next.
    func nextPage(
        of login: PageLogin,
        named name: String = "",
        problem: MatrixError? = nil
    ) async throws -> HTTPResponse {
        var login = login
        let step = try await step(of: &login)
        if case .question = step, case .account = login.purpose { return try await finish(login) }
        if case .setUp = step, login.newSecret.isEmpty {
            login.newSecret = gateway.node.random(AuthenticatorCode.secretCount)
        }
        let form = form(of: login)
        let page =
            switch step {
            case .person: form.password(name: name, problem: problem)
            case .secondFactor(_, let factors):
                form.secondFactor(
                    factors,
                    passkey: passkeyForm(of: factors, for: login),
                    problem: problem
                )
            case .setUp(let account):
                form.setUp(
                    of: account.userID,
                    passkey: newPasskeyForm(besides: Factors(), for: login),
                    problem: problem
                )
            case .question:
                if case .desk(let code) = login.purpose {
                    deskQuestion(code, on: form)
                } else {
                    form.question(to: login.person?.userID)
                }
            }
        return page.saying(whenToRetry: problem)
    }

    /// What all of its pages carry along.
    func form(of login: PageLogin) -> LoginForm {
        LoginForm(
            login: login,
            sealed: login.sealed(
                by: accounts.oauth.logins,
                now: time,
                nonce: gateway.node.random(Cipher.nonceCount)
            ),
            server: settings.serverName,
            canRegister: settings.registration != .closed,
            providers: accounts.providers.providers
        )
    }

    private func prove(_ login: inout PageLogin, by fields: OAuthFields) async throws {
        // As for `POST /login`, also for who leaves something out.
        try gateway.limit(.loginPerAddress, ByteString(request.remoteAddress.network.description))
        let account = try await account(
            named: fields["user"] ?? "",
            password: fields["password"] ?? ""
        )
        login.person = ProvenPerson(
            userID: account.userID,
            passwordVersion: account.passwordVersion,
            provenAt: time
        )
    }
}
