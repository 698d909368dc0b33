import Accounts
import GatewayCore
import HTTPService
import Localization
import MatrixModel

/// The pages of the unsubscribe link in an email digest.
///
/// A mail provider posts to the link without cookies or an `Origin` header (RFC 8058). Mail scanners
/// open links, so a GET request changes nothing.
extension Endpoint {
    static let unsubscribePage = Endpoint(
        .get,
        "/unsubscribe",
        prefixes: APIPrefixes.pages,
        by: .anyone,
        counts: .request,
        work: .page { call in
            _ = try await call.subscriber()
            let language = PageLanguage(call)
            return language.digestPage(
                """
                <p>\(language.t("Do you want to stop the emails about missed mentions and direct messages?"))</p>
                <form method="post"><button>\(language.t("Unsubscribe"))</button></form>
                """
            )
        }
    )

    static let unsubscribeForm = Endpoint(
        .post,
        "/unsubscribe",
        prefixes: APIPrefixes.pages,
        by: .anyone,
        counts: .request,
        body: .filter,
        work: .page { call in
            try await DigestSubscriptions(call.accounts).setSubscribed(
                false,
                for: call.subscriber()
            )
            let language = PageLanguage(call)
            return language.digestPage(
                """
                <p class="note" role="status">\(language.digestState(isSubscribed: false))</p>
                <p>\(language.t("You can subscribe again in My account."))</p>
                """
            )
        }
    )
}

extension AccountCall {
    fileprivate func subscriber() async throws -> UserID {
        let token = request.query("token") ?? ""
        guard let user = try await DigestSubscriptions(accounts).user(ofToken: token) else {
            throw PageError.linkExpired
        }
        return user
    }
}

extension PageLanguage {
    fileprivate func digestPage(_ content: HTML) -> HTTPResponse {
        let title = t("Emails about missed messages")
        return Page(
            title: title,
            language: self,
            content: """
                <h1>\(title)</h1>
                \(content)
                <p><a href="account#email">\(t("My account"))</a></p>
                """
        ).response
    }
}
