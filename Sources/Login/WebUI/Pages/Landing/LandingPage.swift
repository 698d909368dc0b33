import Accounts
import GatewayCore
import HTTPService
import Localization

/// `GET /`, the page that shows that the server is running and explains how to sign in.
extension Endpoint {
    static let landingPage = Endpoint(
        .get,
        "/",
        prefixes: [""],
        by: .anyone,
        counts: .request,
        work: .anyPage { call in
            LandingPage(
                name: call.policies.branding.name,
                settings: call.settings,
                language: PageLanguage(call)
            ).response
        }
    )
}

/// The renderer of the landing page. The page is public, so it shows only settings that any client
/// can discover. Only the language depends on the request.
private struct LandingPage {
    let name: String
    let settings: GatewaySettings
    let language: PageLanguage

    var response: HTTPResponse {
        let account: HTML? = settings.oauth.map {
            "<p><a href=\"\($0.issuer)account\">\(language.t("Manage your account"))</a></p>"
        }
        return Page(
            title: name,
            language: language,
            content: """
                <h1>\(settings.serverName)</h1>
                <p>\(language.t("This Matrix server is running. To chat, sign in with a Matrix app."))</p>
                <h2>\(language.t("Server address"))</h2>
                \(address)
                <h2>\(language.t("Sign in with Element"))</h2>
                <ol>
                <li><a href="https://element.io/download">\(language.t("Install Element on your computer, or Element X on your phone."))</a></li>
                <li>\(language.t("Open the app, start to sign in, and change the homeserver or account provider."))</li>
                <li>\(language.t("Enter the server address, then sign in with your account."))</li>
                </ol>
                <h2>\(language.t("Sign in with another app"))</h2>
                <p>\(language.t("You can also use apps such as FluffyChat, Cinny or Nheko. Enter the server address when the app asks for a homeserver."))</p>
                <p><a href="https://matrix.org/ecosystem/clients/">\(language.t("List of Matrix apps"))</a></p>
                <footer>
                <p>\(settings.registration == .closed ? language.t("If you have no account, ask the administrator of this server.") : language.t("If you have no account, you can create one in the app."))</p>
                \(account ?? "")
                </footer>
                """
        ).response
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
            <p class="small">\(language.t("Scan the code with your phone’s camera app to open this page there."))</p>
            """
    }
}
