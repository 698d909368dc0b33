import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Providers
import Reading

/// The part of My account by which somebody says that they are in the organisation's directory, too. Nobody takes that
/// back by themselves: the account goes with who they are there.
extension AccountCall {
    var directoryTitle: String { settings.directory?.title ?? "" }

    func directorySection(of owner: AccountOwner, in language: PageLanguage) -> HTML {
        guard accounts.directory != nil else { return "" }
        let words = DirectoryWords.of(language)
        let heading: HTML = "<h2 id=\"directory\">\(directoryTitle)</h2>"
        guard !owner.factors.identities.contains(where: \.isOfDirectory) else {
            return "\(heading)<p>\(words.linked.filled(with: directoryTitle))</p>"
        }
        let login = LoginWords.of(language)
        return """
            \(heading)
            <p>\(words.why.filled(with: directoryTitle))</p>
            <form method="post" action="account">
            <label for="directory-user">\(login.userName)</label>
            <input id="directory-user" name="user" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            <label for="directory-password">\(login.password)</label>
            <input id="directory-password" name="password" type="password" autocomplete="off" required>
            <input type="hidden" name="do" value="\(AccountChange.linkDirectory.rawValue)">
            <button class="quiet">\(ProviderWords.of(language).link.filled(with: directoryTitle))</button>
            </form>
            """
    }

    func linkDirectory(
        _ person: ProvenPerson,
        by fields: OAuthFields,
        in language: PageLanguage
    ) async throws {
        let words = DirectoryWords.of(language)
        let factors = try await gateway.account(person.userID)?.factors()
        // They are one person there.
        guard factors?.identities.contains(where: \.isOfDirectory) == false else {
            throw PageProblem.stale
        }
        try gateway.limit(.loginPerAddress, ByteString(request.remoteAddress.network.description))
        let password = fields["password"] ?? ""
        try settings.checkPasswordSize(password)
        guard let found = try await directoryPerson(named: fields["user"] ?? "", password) else {
            throw MatrixError.invalidParam(words.wrong.filled(with: directoryTitle))
        }
        do {
            try await accounts.link(ForeignIdentity(found), to: person.userID, byUser: true) {
                change in
                try await self.change(person, [change])
            }
        } catch ForeignProblem.linked {
            let text = ProviderWords.of(language).linked.filled(with: directoryTitle)
            throw MatrixError.invalidParam(text)
        }
    }
}

/// The sentences about an organisation's directory, in one language. `%` stands for what people call it.
struct DirectoryWords: Sendable {
    let why: String
    let linked: String
    let wrong: String

    static func of(_ language: PageLanguage) -> DirectoryWords {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = DirectoryWords(
        why:
            "Link your % account to sign in with its username and password. Only your administrator can remove this link.",
        linked: "Your account is linked to %. You can sign in with that username and password.",
        wrong: "Incorrect username or password for %."
    )

    private static let german = DirectoryWords(
        why:
            "Verknüpfen Sie Ihr Konto bei %, um sich mit dessen Benutzernamen und Passwort anzumelden. Nur Ihr Administrator kann die Verknüpfung aufheben.",
        linked:
            "Ihr Konto ist mit % verknüpft. Sie können sich mit den dortigen Zugangsdaten anmelden.",
        wrong: "Benutzername oder Passwort für % ist falsch."
    )

    private static let chinese = DirectoryWords(
        why: "关联 % 账户后，即可使用其用户名和密码登录。只有管理员可以取消此关联。",
        linked: "您的账户已关联 %，可以使用其用户名和密码登录。",
        wrong: "% 的用户名或密码不正确。"
    )
}
