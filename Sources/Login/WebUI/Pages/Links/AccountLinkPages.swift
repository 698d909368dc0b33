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
        "/link",
        prefixes: APIPrefixes.pages,
        by: .anyone,
        counts: .request,
        work: .page { try await $0.linkPage() }
    )

    static let invitationLink = Endpoint(
        .get,
        "/invite",
        prefixes: [""],
        by: .anyone,
        counts: .request,
        work: .page { try await $0.linkPage() }
    )

    static let accountLinkForm = Endpoint(
        .post,
        "/link",
        prefixes: APIPrefixes.pages,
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
            guard let link = try await call.link(text) else { return call.usedLinkPage() }
            let name = call.mayChooseName(link) ? fields["display_name"] ?? "" : ""
            call.gateway.chargeLogin(call.request, to: link.userID)
            let authenticatedUser: AuthenticatedUser
            do {
                authenticatedUser = try await call.redeem(
                    link,
                    text,
                    name: name,
                    password: fields["password"] ?? "",
                    keepsAddress: fields["wrong_address"] == nil
                )
            } catch PageError.linkExpired {
                return call.usedLinkPage()
            } catch {
                let problem = call.gateway.matrixError(of: error, call.request.template)
                return try await call.page(of: link, text, name: name, problem: problem)
            }
            // An administrator continues to the console. The login sets up a second factor if the
            // account requires one.
            let role = link.invitedRole ?? .user
            let opensConsole =
                role.isPrivileged
                && call.gateway.admits(call.request.remoteAddress, as: role, at: .admin)
            var login = PageLogin(
                in: BrowserSession.digest(secret),
                language: PageLanguage(call).rawValue,
                for: opensConsole
                    ? .console : .account(link.kind == .recovery ? .everything : .welcome)
            )
            try await call.authenticate(&login, as: authenticatedUser)
            return try await call.nextPage(of: login)
        }
    )
}

extension AccountCall {
    /// Returns the form of a link. It changes nothing, because mail scanners open links too.
    fileprivate func linkPage() async throws -> HTTPResponse {
        let text = try OAuthFields(request.queryItems)["token"] ?? ""
        guard let link = try await self.link(text) else { return usedLinkPage() }
        var name = try await gateway.account(link.userID)?.profile().displayName
        if name == String(link.userID.localpart) { name = nil }
        var response = try await page(of: link, text, name: name ?? "")
        response.headers.append(browserSecret().header)
        return response
    }

    /// Returns the login page, which is the same for used, expired, revoked and forged links.
    fileprivate func usedLinkPage() -> HTTPResponse {
        let (language, secret) = (PageLanguage(self), browserSecret())
        let login = PageLogin(
            in: secret.digest,
            language: language.rawValue,
            for: .account(.welcome)
        )
        let text = language.t(
            "This link has expired or has already been used. If you have chosen your password, sign in. Otherwise, ask your administrator for a new link."
        )
        let notice: HTML = "<p class=\"note\">\(text)</p>"
        var response = form(of: login).password(name: "", problem: nil, notice: notice)
        response.headers.append(secret.header)
        return response
    }

    fileprivate func mayChooseName(_ link: AccountLink) -> Bool {
        link.kind != .recovery && policies.configuration.permissions.changeNames == .all
    }

    /// Decrypts a link. Returns nil unless it is still valid.
    fileprivate func link(_ text: String) async throws -> AccountLink? {
        let links = accounts.oauth.links
        guard let link = AccountLink.open(text, by: links, now: time),
            try await IssuedCredentials(gateway.commands).hasIssued(
                CredentialHash(.accountLink, of: link.userID, text.utf8)
            )
        else {
            return nil
        }
        try base.admit(gateway.role(of: link.userID), of: link.userID)
        let account = try await gateway.account(link.userID)
        switch link.kind {
        case .invitation:
            let current = try await gateway.reading.latestAccess().invitation(of: link.userID)
            // Submitting the form again completes an interrupted setup.
            let isRetry =
                try request.method == .post
                && account?.hasResult(to: .invitation(link.passwordVersion, of: link.userID))
                    == true
            guard account == nil || isRetry, current?.serial == link.passwordVersion else {
                return nil
            }
        case .firstSignIn:
            guard let account, account.passwordVersion == link.passwordVersion,
                try account.awaitsFirstSignIn, try account.factors().identities.isEmpty
            else { return nil }
        case .recovery:
            guard let account, !account.isDeactivated,
                account.passwordVersion == link.passwordVersion,
                try LoginRules(gateway).mayResetPassword(of: account)
            else { return nil }
        }
        let isPermitted = try await link.creator?.isPermitted(
            link.kind == .recovery ? .supportUsers : .manageUsers,
            on: link.userID,
            giving: link.invitedRole,
            in: accounts
        )
        return isPermitted == false ? nil : link
    }

    fileprivate func redeem(
        _ link: AccountLink,
        _ text: String,
        name: String,
        password: String,
        keepsAddress: Bool
    ) async throws -> AuthenticatedUser {
        try settings.checkNewPassword(password)
        if !name.isEmpty, (try? settings.checkAssignedName(name)) == nil {
            throw MatrixError.invalidParam(
                PageLanguage(self).t("Enter a shorter name on one line.")
            )
        }
        let hash = try await accounts.passwords.hash(password, from: site)
        if link.kind == .invitation {
            try await createAccount(by: link, text, password: password, hash: hash)
        } else {
            // A recovery has already ended the sessions, and the devices keep their keys.
            let change = Confirmed(
                userID: link.userID,
                passwordVersion: link.passwordVersion,
                action: .passwordChange(of: link.userID, to: hash, revoking: false)
            )
            try await perform(
                .confirmed(change),
                as: CommandID(of: Array("link \(text)".utf8)),
                link
            )
        }
        try await AccountAdministration(accounts).completeSetup(
            by: link,
            displayName: name,
            keepsAddress: keepsAddress || link.kind == .recovery
        )
        return AuthenticatedUser(
            userID: link.userID,
            passwordVersion: link.kind == .invitation ? 0 : link.passwordVersion + 1,
            authenticatedAt: time
        )
    }

    /// Creates an invited account, unless a revocation is ordered first.
    private func createAccount(
        by link: AccountLink,
        _ text: String,
        password: String,
        hash: String
    ) async throws {
        let (user, id) = (link.userID, CommandID.invitation(link.passwordVersion, of: link.userID))
        // A revocation that follows the check must find the account's final partition.
        _ = try await gateway.placeAccount(user, in: link.region)
        guard try await self.link(text) != nil,
            let invitation = try gateway.reading.localAccess().invitation(of: user),
            invitation.serial == link.passwordVersion
        else { throw PageError.linkExpired }
        let creation = CreateAccount(
            userID: user,
            passwordHash: hash,
            isAdministrator: link.invitedRole == .owner,
            kind: invitation.kind,
            device: nil
        )
        try await perform(.createAccount(creation), as: id, link)
        // The result can be that of a revocation or of an earlier submission.
        guard let account = try await gateway.account(user) else { throw PageError.linkExpired }
        if try account.passwordHash() != hash {
            try await checkRepeatedRegistration(id, of: account, password: password)
        }
    }

    /// Performs the command of a link. A retry after a lost response has the same result.
    private func perform(
        _ action: Command.Action,
        as id: CommandID,
        _ link: AccountLink
    ) async throws {
        let command = Command(id: id, resultLifetime: Command.generatedIDLifetime, action: action)
        try await notifying(link.userID, link.kind == .recovery ? .passwordChanged : nil) {
            _ = try await gateway.perform(command, in: partition(of: link.userID))
        }
    }

    fileprivate func page(
        of link: AccountLink,
        _ text: String,
        name: String,
        problem: MatrixError? = nil
    ) async throws -> HTTPResponse {
        let language = PageLanguage(self)
        // An administrator has chosen the address, and its owner can later reset the password.
        var address = link.email?.raw
        if link.kind == .firstSignIn { address = try await gateway.account(link.userID)?.email() }
        let addressField: HTML? = address.map { address in
            """
            <p class="small">\(language.t("Links that reset your password are sent to \(address)."))</p>
            <button class="quiet" name="wrong_address" value="yes">\(language.t("Continue without this address"))</button>
            """
        }
        let title =
            link.kind != .recovery
            ? language.t("Set up your account") : language.t("Recover your account")
        let note = problem.map(language.alert) ?? ""
        let asksForName = mayChooseName(link)
        let focusesName = asksForName && name.isEmpty
        let nameField: HTML = """
            <label for="display_name">\(language.t("Your full name"))</label>
            <input id="display_name" name="display_name" value="\(name)" autocomplete="name" required\
            \(focusesName ? " autofocus" : "")>
            """
        return Page(
            title: title,
            status: problem?.status ?? 200,
            language: language,
            script: Page.showPasswordScript,
            content: """
                <h1>\(title)</h1>
                <p>\(language.t("Your username is \(String(link.userID.localpart)). Other users find you as \(link.userID.raw)."))</p>
                <form method="post" action="link">
                \(note)
                \(asksForName ? nameField : "")
                <input name="user" value="\(link.userID.raw)" autocomplete="username" hidden>
                \(newPasswordField(in: language, hasFocus: !focusesName))
                <input type="hidden" name="token" value="\(text)">
                <button>\(language.t("Continue"))</button>
                \(addressField ?? "")
                </form>
                """
        ).response.withRetryAfter(from: problem)
    }
}
