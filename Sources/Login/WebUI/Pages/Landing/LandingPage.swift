import Accounts
import Credentials
import GatewayCore
import HTTPService
import Localization
import MatrixModel
import Queries

/// `GET /`, the page that shows that the server is running and explains how to sign in.
extension Endpoint {
    static let landingPage = Endpoint(
        .get,
        "/",
        prefixes: [""],
        by: .anyone,
        counts: .request,
        work: .anyPage { call in
            LandingPage(call, in: PageLanguage(call)).response
        }
    )
}

extension AccountCall {
    /// Returns the page "Your account is ready", or the login that leads to it.
    func welcomePage(in language: PageLanguage) async throws -> HTTPResponse {
        guard let owner = try? base.credential(AccountOwner.self) else {
            return try await beginLogin(for: .account(.welcome), in: language, forcingLogin: true)
        }
        return try LandingPage(self, in: language).welcome(owner.account)
    }
}

/// The renderer of the pages that lead to the chat.
private struct LandingPage {
    let branding: Branding
    let settings: GatewaySettings
    let language: PageLanguage
    let accountLink: HTML?

    init(_ call: AccountCall, in language: PageLanguage) {
        branding = call.policies.branding
        settings = call.settings
        self.language = language
        accountLink = call.gateway.pageURL("account").map {
            "<p><a href=\"\($0)\">\(language.t("Manage your account"))</a></p>"
        }
    }

    /// The landing page. It is public, so only its language depends on the request.
    var response: HTTPResponse {
        Page(
            title: branding.name,
            language: language,
            content: """
                <h1>\(settings.serverName)</h1>
                <p>\(language.t("This Matrix server is running. To chat, sign in with a Matrix app."))</p>
                \(branding.chatButton(in: language))
                \(instructions)
                <h2>\(language.t("Sign in with another app"))</h2>
                <p>\(language.t("You can also use apps such as FluffyChat, Cinny or Nheko. Enter the server address when the app asks for a homeserver."))</p>
                <p><a href="https://matrix.org/ecosystem/clients/">\(language.t("List of Matrix apps"))</a></p>
                <footer>
                <p>\(settings.registration == .closed ? language.t("If you have no account, ask the administrator of this server.") : language.t("If you have no account, you can create one in the app."))</p>
                \(accountLink ?? "")
                </footer>
                """
        ).response
    }

    /// Returns the last page of an invitation.
    func welcome(_ account: AccountView) throws -> HTTPResponse {
        let user = account.userID
        // A link that was passed on by hand does not prove that the address belongs to its user.
        let mailbox: HTML? = try account.email().map {
            "<p class=\"small\">\(language.t("Your email address is \($0). If this is wrong, contact your administrator."))</p>"
        }
        let title = language.t("Your account is ready")
        return Page(
            title: title,
            language: language,
            content: """
                <h1>\(title)</h1>
                <p>\(language.t("Your username is \(String(user.localpart)). Other users find you as \(user.raw)."))</p>
                \(mailbox ?? "")
                \(branding.chatButton(in: language))
                <p class="note">\(language.t("When your chat app offers you a recovery key, save it in a safe place, such as a password manager. You need this key to read your encrypted messages on a new device. Your administrator cannot restore it."))</p>
                \(instructions)
                <footer>\(accountLink ?? "")</footer>
                """
        ).response
    }

    private var instructions: HTML {
        let phone: HTML? = settings.phoneLink.map {
            "<p><a class=\"button quiet\" href=\"\($0)\">\(language.t("Element X for iPhone and Android"))</a></p>"
        }
        return """
            <h2>\(language.t("Get the apps"))</h2>
            \(phone ?? "")
            <ol>
            <li><a href="https://element.io/download">\(language.t("Install Element on your computer, or Element X on your phone."))</a></li>
            <li>\(language.t("Open the app, start to sign in, and change the homeserver or account provider."))</li>
            <li>\(language.t("Enter the server address, then sign in with your account."))</li>
            </ol>
            <h2>\(language.t("Server address"))</h2>
            \(address)
            """
    }

    /// The public URL as text and as a QR code. The `Host` header is no substitute for a missing
    /// URL: the sender chooses it, and a reverse proxy may replace it.
    private var address: HTML {
        guard let url = settings.publicBaseURL else {
            return """
                <p>\(language.t("Use the address that your browser shows for this page."))</p>
                <p class="small">\(language.t("To show the address and a QR code here, an administrator must configure this setting:")) <code>server.public_base_url</code></p>
                """
        }
        return """
            <p class="address"><code>\(url)</code></p>
            \(HTML.qrCode(of: url, described: language.t("QR code of the server address")))
            <p class="small">\(language.t("Scan the code with your phone’s camera app to continue there."))</p>
            """
    }
}
