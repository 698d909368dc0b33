import Accounts
import Configuration
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// The pages on which a user redeems a link for an invitation, a recovery or a first sign-in.
extension Endpoint {
    static let accountLink = Endpoint(
        .get,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        counts: .request,
        work: .page { call in
            let text = try OAuthFields(call.request.queryItems).requiredValue("token")
            let link = try await call.link(text)
            var page = call.page(of: link, text)
            page.headers.append(call.browserSecret().header)
            return page
        }
    )

    static let accountLinkForm = Endpoint(
        .post,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        counts: .request,
        rate: .loginPerAddress,
        body: .filter,
        work: .page { call in
            let fields = try OAuthFields(call.request.formItems)
            guard call.isFromOwnPage, let secret = call.browser.secret else {
                throw PageError.stale
            }
            let text = fields["token"] ?? ""
            let link = try await call.link(text)
            call.gateway.chargeLogin(call.request, to: link.userID)
            let authenticatedUser: AuthenticatedUser
            do {
                authenticatedUser = try await call.redeem(
                    link,
                    text,
                    password: fields["password"] ?? ""
                )
            } catch {
                let problem = call.gateway.matrixError(of: error, call.request.template)
                return call.page(of: link, text, problem: problem)
            }
            // Continue to My account or, for an administrator, to the console. Both ask for a second
            // factor or set one up.
            let role = link.invitedRole ?? .user
            let opensConsole =
                role.isPrivileged
                && call.gateway.admits(call.request.remoteAddress, as: role, at: .admin)
            var login = PageLogin(
                in: BrowserSession.digest(secret),
                language: PageLanguage(call).rawValue,
                for: opensConsole ? .console : .account(.everything)
            )
            try await call.authenticate(&login, as: authenticatedUser)
            return try await call.nextPage(of: login)
        }
    )
}

extension AccountCall {
    /// Decrypts a link and checks that it is still valid.
    fileprivate func link(_ text: String) async throws -> AccountLink {
        let links = accounts.oauth.links
        guard let link = AccountLink.open(text, by: links, now: time),
            try await IssuedCredentials(gateway.commands).hasIssued(
                CredentialHash(.accountLink, of: link.userID, text.utf8)
            )
        else {
            throw PageError.linkExpired
        }
        try base.admit(gateway.role(of: link.userID), of: link.userID)
        let account = try await gateway.account(link.userID)
        switch link.kind {
        case .invitation:
            let current = try await gateway.reading.latestAccess().invitation(of: link.userID)
            guard account == nil, current?.serial == link.passwordVersion else {
                throw PageError.linkExpired
            }
        case .firstSignIn:
            guard let account, account.passwordVersion == link.passwordVersion,
                try account.awaitsFirstSignIn, try account.factors().identities.isEmpty
            else { throw PageError.linkExpired }
        case .recovery:
            guard let account, !account.isDeactivated,
                account.passwordVersion == link.passwordVersion,
                try LoginRules(gateway).mayResetPassword(of: account)
            else { throw PageError.linkExpired }
        }
        if let creator = link.creator {
            var holder = try await RoleDirectory(gateway).holder(creator).afterReauthentication
            if let id = link.serviceToken {
                guard let token = try await gateway.reading.latestAccess().serviceToken(id),
                    try await ServiceTokenVerifier(gateway).state(of: token) != .ended
                else { throw PageError.linkExpired }
                holder = holder.limited(to: token.role)
            }
            let decision = try await Access.decide(
                .remoteCLI(holder),
                link.kind == .recovery ? .supportUsers : .manageUsers,
                on: RoleDirectory(gateway).holder(link.userID),
                giving: link.invitedRole
            )
            guard decision.outcome == .yes,
                try await gateway.account(creator)?.factors().revocationCount
                    == link.creatorRevocations
            else { throw PageError.linkExpired }
        }
        return link
    }

    fileprivate func redeem(
        _ link: AccountLink,
        _ text: String,
        password: String
    ) async throws -> AuthenticatedUser {
        try settings.checkNewPassword(password)
        let hash = try await accounts.passwords.hash(password, from: site)
        let action: Command.Action
        switch link.kind {
        case .invitation:
            // The invitation may have been revoked while the password was being hashed.
            _ = try await self.link(text)
            guard let invitation = try gateway.reading.localAccess().invitation(of: link.userID),
                invitation.serial == link.passwordVersion
            else { throw PageError.linkExpired }
            action = .createAccount(
                CreateAccount(
                    userID: link.userID,
                    passwordHash: hash,
                    isAdministrator: link.invitedRole == .owner,
                    kind: invitation.kind,
                    device: nil
                )
            )
        case .recovery, .firstSignIn:
            action = .confirmed(
                Confirmed(
                    userID: link.userID,
                    passwordVersion: link.passwordVersion,
                    action: .passwordChange(of: link.userID, to: hash, revoking: true)
                )
            )
        }
        // The command ID is derived from the link, so a retry after a lost response has the same
        // result.
        let command = Command(
            id: CommandID(of: Array("link \(text)".utf8)),
            resultLifetime: Command.generatedIDLifetime,
            action: action
        )
        _ = try await gateway.perform(command, in: partition(of: link.userID))
        try await AccountAdministration(accounts).assignRole(of: link)
        if link.kind == .recovery { notify(link.userID, .passwordChanged) }
        return AuthenticatedUser(
            userID: link.userID,
            passwordVersion: link.kind == .invitation ? 0 : link.passwordVersion + 1,
            authenticatedAt: time
        )
    }

    fileprivate func page(
        of link: AccountLink,
        _ text: String,
        problem: MatrixError? = nil
    ) -> HTTPResponse {
        let language = PageLanguage(self)
        let title =
            link.kind != .recovery
            ? language.t("Set up your account") : language.t("Recover your account")
        let note = problem.map(language.alert) ?? ""
        return Page(
            title: title,
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(title)</h1>
                <p>\(language.t("Your Matrix ID is \(link.userID.raw). Choose a password for this account."))</p>
                <form method="post" action="link">
                \(note)
                <input name="user" value="\(link.userID.raw)" autocomplete="username" hidden>
                <label for="password">\(language.t("New password"))</label>
                <input id="password" name="password" type="password" autocomplete="new-password" required autofocus \
                aria-describedby="rule">
                <p class="small" id="rule">\(language.t("Use at least \(settings.passwords.charactersMin) characters. Common passwords are not accepted."))</p>
                <input type="hidden" name="token" value="\(text)">
                <button>\(language.t("Continue"))</button>
                </form>
                """
        ).response.withRetryAfter(from: problem)
    }
}
