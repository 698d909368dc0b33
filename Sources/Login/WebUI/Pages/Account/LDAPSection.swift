import Accounts
import Configuration
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import IdentityProviders
import Localization
import MatrixModel
import Primitives
import Queries

/// The section of My account in which a user links an LDAP identity. Users cannot remove the link
/// themselves, because the account must follow the state of the LDAP entry.
extension AccountCall {
    var ldapTitle: String { settings.ldap?.title ?? "" }

    func ldapSection(of owner: AccountOwner, in language: PageLanguage) -> HTML {
        guard accounts.ldap != nil else { return "" }
        let heading: HTML = "<h2 id=\"directory\">\(ldapTitle)</h2>"
        guard !owner.factors.identities.contains(where: \.isLDAP) else {
            return
                "\(heading)<p>\(language.t("Your account is linked to \(ldapTitle). You can sign in with that username and password."))</p>"
        }
        let effect =
            settings.login.enforcesSSO
            ? language.t(
                "A linked account replaces your password for this server, and only your administrator can remove the link."
            ) : ""
        return """
            \(heading)
            <p>\(language.t("Link your \(ldapTitle) account to sign in with its username and password.")) \(effect)</p>
            <form method="post" action="account">
            <label for="directory-user">\(language.t("Username"))</label>
            <input id="directory-user" name="user" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            <label for="directory-password">\(language.t("Password"))</label>
            <input id="directory-password" name="password" type="password" autocomplete="off" required>
            <input type="hidden" name="do" value="\(AccountChange.linkDirectory.rawValue)">
            <button class="quiet">\(language.t("Link \(ldapTitle)"))</button>
            </form>
            """
    }

    func linkLDAP(
        _ authenticatedUser: AuthenticatedUser,
        by fields: OAuthFields,
        in language: PageLanguage
    ) async throws {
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
            throw MatrixError.invalidParam(
                language.t("Incorrect username or password for \(ldapTitle).")
            )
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
            let text = language.t(
                "This \(ldapTitle) account is already linked to another account on this server."
            )
            throw MatrixError.invalidParam(text)
        }
    }
}
