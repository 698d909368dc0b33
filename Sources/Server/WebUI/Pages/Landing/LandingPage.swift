import Accounts
import GatewayCore
import HTTPService

/// `GET /`, the page that shows that the server is running and explains how to sign in.
extension Endpoint {
    static let landingPage = Endpoint(
        .get,
        "/",
        prefixes: [""],
        by: .anyone,
        counts: .request,
        work: .anyPage { call in
            LandingPage(settings: call.settings, language: PageLanguage(call)).response
        }
    )
}

/// The renderer of the landing page. The page is public, so it shows only settings that any client
/// can discover. Only the language depends on the request.
private struct LandingPage {
    let settings: GatewaySettings
    let language: PageLanguage

    private var strings: LandingStrings { .of(language) }

    var response: HTTPResponse {
        let account: HTML? = settings.oauth.map {
            "<p><a href=\"\($0.issuer)account\">\(strings.manageAccount)</a></p>"
        }
        return Page(
            title: settings.branding.name,
            language: language,
            content: """
                <h1>\(settings.serverName)</h1>
                <p>\(strings.running)</p>
                <h2>\(strings.address)</h2>
                \(address)
                <h2>\(strings.withElement)</h2>
                <ol>
                <li><a href="https://element.io/download">\(strings.installElement)</a></li>
                <li>\(strings.changeServer)</li>
                <li>\(strings.enterAddress)</li>
                </ol>
                <h2>\(strings.withOtherApps)</h2>
                <p>\(strings.otherApps)</p>
                <p><a href="https://matrix.org/ecosystem/clients/">\(strings.listOfApps)</a></p>
                <footer>
                <p>\(settings.registration == .closed ? strings.askForAccount : strings.createAccount)</p>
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
                <p>\(strings.useBrowserAddress)</p>
                <p class="small">\(strings.setAddress) <code>server.public_base_url</code></p>
                """
        }
        return """
            <p class="address"><code>\(url)</code></p>
            \(HTML.qrCode(of: url, described: strings.qrCodeLabel))
            <p class="small">\(strings.scan)</p>
            """
    }
}
