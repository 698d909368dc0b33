import Localization
import Accounts
package import GatewayCore
import HTTPService

/// `GET /_matrix/client/unstable/warbler/logo`, the organisation's logo.
extension Endpoint {
    static let logo = Endpoint(
        .get,
        "/warbler/logo",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .clientOrAdmin,
        counts: .request,
        work: .anyPage { call in
            let branding = call.policies.branding
            // While nodes have different logos, a browser must not keep one under another's URL.
            let version = call.request.queryItems.first { $0.name == "v" }?.value ?? ""
            let isCurrent = branding.logoPath.hasSuffix("?v=" + version)
            return HTTPResponse(
                status: 200,
                headers: [
                    HTTPHeader("Content-Type", branding.logo.mediaType),
                    HTTPHeader(
                        "Cache-Control",
                        isCurrent ? "public, max-age=31536000, immutable" : "no-store"
                    ),
                    // An SVG file can contain scripts, which must not run in this origin.
                    HTTPHeader(
                        "Content-Security-Policy",
                        "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:"
                    ),
                    HTTPHeader("X-Content-Type-Options", "nosniff"),
                ],
                body: branding.logo.bytes
            )
        }
    )
}

extension Branding {
    /// The branding of the page that is being rendered. `EndpointWork.anyPage` sets it.
    @TaskLocal package static var current: Branding?

    /// The logo and the name, for the header of a page.
    package var html: HTML {
        "<span class=\"brand\"><img src=\"\(logoPath)\" alt=\"\"><span>\(name)</span></span>"
    }

    /// Returns the button that opens the web client, if there is one.
    func chatButton(in language: PageLanguage) -> HTML {
        guard let chatURL else { return "" }
        return "<a class=\"button\" href=\"\(chatURL)\">\(language.t("Open chat"))</a>"
    }

    /// Returns the links below every card, which ensure that no page is a dead end.
    func footer(in language: PageLanguage) -> HTML {
        """
        <footer><p class="small"><a href="\(homePath)">\(language.t("Home page"))</a></p>\
        \(supportLink(in: language))</footer>
        """
    }

    /// Returns the link to the support contact, if there is one.
    func supportLink(in language: PageLanguage) -> HTML {
        guard let contact = supportContact else { return "" }
        let address = hasSupportPage ? contact : "mailto:" + contact
        let label = language.t("Support: \(contact)")
        return "<p class=\"small\"><a href=\"\(address)\">\(label)</a></p>"
    }
}
