import HTTPService
import Homeserver
import Identity
import MatrixModel
import Providers
import Reading

/// The part of My account by which somebody says that they are in the organisation's directory, too. Nobody takes that
/// back by themselves: the account goes with who they are there.
extension Call {
    var directoryTitle: String { settings.directory?.title ?? "" }

    func directorySection(of owner: AccountOwner, in language: PageLanguage) -> HTML {
        guard gateway.directory != nil else { return "" }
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
        try gateway.limit(.loginPerAddress, request.remoteAddress.network.description)
        let password = fields["password"] ?? ""
        try settings.checkPasswordSize(password)
        guard let found = try await directoryPerson(named: fields["user"] ?? "", password) else {
            throw MatrixError.invalidParam(words.wrong.filled(with: directoryTitle))
        }
        do {
            try await gateway.link(ForeignIdentity(found), to: person.userID, byUser: true) {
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
            "If you have an account at %, you can log in with its name and password. This account then goes with that one: only your administrator can part them.",
        linked: "You can log in with your name and password of %.",
        wrong: "% knows nobody by this name and password."
    )

    private static let german = DirectoryWords(
        why:
            "Haben Sie ein Konto bei %, können Sie sich mit dessen Namen und Passwort anmelden. Dieses Konto gehört dann zu jenem: Nur Ihre Verwaltung kann beide trennen.",
        linked: "Sie können sich mit Ihrem Namen und Passwort von % anmelden.",
        wrong: "% kennt niemanden mit diesem Namen und Passwort."
    )

    private static let chinese = DirectoryWords(
        why: "如果您在 % 有账户，可以用它的用户名和密码登录。此后这两个账户将绑定在一起，只有管理员才能将它们分开。",
        linked: "您可以用 % 的用户名和密码登录。",
        wrong: "% 中没有与此用户名和密码相符的人。"
    )
}
