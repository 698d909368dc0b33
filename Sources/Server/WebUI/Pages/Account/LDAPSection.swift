import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Providers
import Queries

/// The section of My account in which a user links an LDAP identity. Users cannot remove the link
/// themselves, because the account must follow the state of the LDAP entry.
extension AccountCall {
    var ldapTitle: String { settings.ldap?.title ?? "" }

    func ldapSection(of owner: AccountOwner, in language: PageLanguage) -> HTML {
        guard accounts.ldap != nil else { return "" }
        let strings = LDAPStrings.of(language)
        let heading: HTML = "<h2 id=\"directory\">\(ldapTitle)</h2>"
        guard !owner.factors.identities.contains(where: \.isLDAP) else {
            return "\(heading)<p>\(strings.linked.filled(with: ldapTitle))</p>"
        }
        let login = LoginStrings.of(language)
        let effect = settings.login.enforcesSSO ? ProviderStrings.of(language).replacesPassword : ""
        return """
            \(heading)
            <p>\(strings.why.filled(with: ldapTitle)) \(effect)</p>
            <form method="post" action="account">
            <label for="directory-user">\(login.userName)</label>
            <input id="directory-user" name="user" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            <label for="directory-password">\(login.password)</label>
            <input id="directory-password" name="password" type="password" autocomplete="off" required>
            <input type="hidden" name="do" value="\(AccountChange.linkDirectory.rawValue)">
            <button class="quiet">\(ProviderStrings.of(language).link.filled(with: ldapTitle))</button>
            </form>
            """
    }

    func linkLDAP(
        _ authenticatedUser: AuthenticatedUser,
        by fields: OAuthFields,
        in language: PageLanguage
    ) async throws {
        let strings = LDAPStrings.of(language)
        let factors = try await gateway.account(authenticatedUser.userID)?.factors()
        // A user can link only one LDAP identity.
        guard factors?.identities.contains(where: \.isLDAP) == false else {
            throw PageError.stale
        }
        try gateway.limit(.loginPerAddress, base.network)
        let password = fields["password"] ?? ""
        try settings.checkPasswordSize(password)
        guard let found = try await ldapUser(named: fields["user"] ?? "", password) else {
            reportLogin(.wrongPassword, of: nil, claiming: localUser(fields["user"] ?? ""))
            throw MatrixError.invalidParam(strings.wrong.filled(with: ldapTitle))
        }
        do {
            try await accounts.link(
                ExternalIdentity(found),
                to: authenticatedUser.userID,
                byUser: true
            ) {
                change in
                try await self.change(authenticatedUser, [change])
            }
        } catch ExternalIdentityError.linked {
            let text = ProviderStrings.of(language).linked.filled(with: ldapTitle)
            throw MatrixError.invalidParam(text)
        }
    }
}

/// The localised strings about LDAP in one language. `%` is the configured title of the LDAP
/// directory.
struct LDAPStrings: Sendable {
    let why: String
    let linked: String
    let wrong: String

    static func of(_ language: PageLanguage) -> LDAPStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = LDAPStrings(
        why:
            "Link your % account to sign in with its username and password.",
        linked: "Your account is linked to %. You can sign in with that username and password.",
        wrong: "Incorrect username or password for %."
    )

    private static let german = LDAPStrings(
        why:
            "Verknüpfen Sie Ihr Konto bei %, um sich mit dessen Benutzernamen und Passwort anzumelden.",
        linked:
            "Ihr Konto ist mit % verknüpft. Sie können sich mit den dortigen Zugangsdaten anmelden.",
        wrong: "Benutzername oder Passwort für % ist falsch."
    )

    private static let chinese = LDAPStrings(
        why: "关联 % 账户后，即可使用其用户名和密码登录。",
        linked: "您的账户已关联 %，可以使用其用户名和密码登录。",
        wrong: "% 的用户名或密码不正确。"
    )
}
