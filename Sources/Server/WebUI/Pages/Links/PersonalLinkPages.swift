import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

extension Endpoint {
    static let personalLink = Endpoint(
        .get,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let text = try OAuthFields(call.request.queryItems).need("token")
            let link = try await call.link(text)
            var page = call.page(of: link, text)
            page.headers.append(call.browserSecret().header)
            return page
        }
    )

    static let personalLinkForm = Endpoint(
        .post,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        rate: .loginPerAddress,
        body: .filter,
        work: .page { call in
            let fields = try OAuthFields(call.request.formItems)
            guard call.isFromOwnPage, let secret = call.browser.secret else {
                throw PageProblem.stale
            }
            let text = fields["token"] ?? ""
            let link = try await call.link(text)
            let person: ProvenPerson
            do {
                person = try await call.use(link, text, password: fields["password"] ?? "")
            } catch {
                let problem = call.gateway.explanation(of: error, call.request.template)
                return call.page(of: link, text, problem: problem)
            }
            // They go on to their account, where a second factor is asked for or set up.
            let login = PageLogin(
                in: BrowserSession.digest(secret),
                language: PageLanguage(call).rawValue,
                for: .account(.everything)
            )
            var begun = login
            begun.person = person
            return try await call.nextPage(of: begun)
        }
    )
}

extension AccountCall {
    /// One that still works.
    fileprivate func link(_ text: String) async throws -> PersonalLink {
        let links = accounts.oauth.links
        guard let link = PersonalLink.open(text, by: links, now: time) else {
            throw PageProblem.linkIsOver
        }
        try admit(gateway.role(of: link.userID))
        let account = try await gateway.account(link.userID)
        switch link.kind {
        case .invitation: guard account == nil else { throw PageProblem.linkIsOver }
        case .rescue:
            guard let account, !account.isDeactivated,
                account.passwordVersion == link.passwordVersion
            else { throw PageProblem.linkIsOver }
        }
        if let maker = link.maker {
            let verdict = try await Access.decide(
                .desk(gateway.holder(maker).loggedInAnew),
                link.kind == .invitation ? .manageUsers : .supportUsers,
                on: gateway.holder(link.userID),
                giving: link.isAdministrator ? .owner : nil
            )
            guard verdict.answer == .yes,
                try await gateway.account(maker)?.factors().revocationCount == link.makerRevocations
            else { throw PageProblem.linkIsOver }
        }
        return link
    }

    fileprivate func use(
        _ link: PersonalLink,
        _ text: String,
        password: String
    ) async throws -> ProvenPerson {
        try settings.checkNewPassword(password)
        let hash = try await accounts.passwords.hash(password, from: site)
        let action: Command.Action
        switch link.kind {
        case .invitation:
            action = .createAccount(
                CreateAccount(
                    userID: link.userID,
                    passwordHash: hash,
                    isAdministrator: link.isAdministrator,
                    device: nil
                )
            )
        case .rescue:
            action = .confirmed(
                Confirmed(
                    userID: link.userID,
                    passwordVersion: link.passwordVersion,
                    action: .passwordChange(of: link.userID, to: hash, revoking: true)
                )
            )
        }
        // The same link again, since its answer was lost, does the same.
        let command = Command(
            id: CommandID(of: Array("link \(text)".utf8)),
            answerLifetime: Command.mintedLifetime,
            action: action
        )
        _ = try await gateway.perform(command, in: partition(of: link.userID))
        if link.kind == .rescue { tell(link.userID, .passwordChanged) }
        return ProvenPerson(
            userID: link.userID,
            passwordVersion: link.kind == .rescue ? link.passwordVersion + 1 : 0,
            provenAt: time
        )
    }

    fileprivate func page(
        of link: PersonalLink,
        _ text: String,
        problem: MatrixError? = nil
    ) -> HTTPResponse {
        let language = PageLanguage(self)
        let words = LinkWords.of(language)
        let title = link.kind == .invitation ? words.welcome : words.rescue
        let note = problem.map(LoginWords.of(language).alert) ?? ""
        return Page(
            title: title,
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(title)</h1>
                <p>\(words.yourName.filled(with: link.userID.raw))</p>
                <form method="post" action="link">
                \(note)
                <input name="user" value="\(link.userID.raw)" autocomplete="username" hidden>
                <label for="password">\(LoginWords.of(language).newPassword)</label>
                <input id="password" name="password" type="password" autocomplete="new-password" required autofocus>
                <input type="hidden" name="token" value="\(text)">
                <button>\(words.goOn)</button>
                </form>
                """
        ).response.saying(whenToRetry: problem)
    }
}
