import Accounts
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Localization
import MatrixModel
import Platform
import Primitives

/// The SSO login for clients that predate OAuth
/// (<https://spec.matrix.org/v1.19/client-server-api/#client-login-via-sso>), and the fallback
/// pages for their user-interactive authentication.
extension Endpoint {
    static let singleSignOn = Endpoint(
        .get,
        "/login/sso/redirect",
        by: .anyone,
        counts: .request,
        work: .toSSO
    )

    /// All provider IDs lead to the same login page.
    static let namedSingleSignOn = Endpoint(
        .get,
        "/login/sso/redirect/{idpId}",
        by: .anyone,
        counts: .request,
        work: .toSSO
    )

    static let legacyLoginPage = Endpoint(
        .get,
        "/warbler/sso",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        counts: .request,
        work: .page { call in
            let text = try OAuthFields(call.request.queryItems).requiredValue("redirectUrl")
            guard let address = RedirectAddress(text) else {
                throw OAuthError(.invalidRequest, "redirectUrl is not an allowed redirect URL")
            }
            try call.checkRedirect(to: address)
            return try await call.beginLogin(for: .legacyClient(address), in: PageLanguage(call))
        }
    )

    /// <https://spec.matrix.org/v1.19/client-server-api/#fallback>
    static let confirmationPage = Endpoint(
        .get,
        "/auth/{authType}/fallback/web",
        by: .anyone,
        counts: .request,
        work: .page { call in
            guard call.path("authType") == Challenge.Stage.loginPage.rawValue else {
                throw OAuthError(.invalidRequest, "This authentication type has no fallback page")
            }
            let session = try OAuthFields(call.request.queryItems).requiredValue("session")
            return Page.redirect(
                to: PercentEncoding.add(
                    [("session", session)],
                    to: (call.settings.oauth?.issuer ?? "") + "confirm"
                )
            )
        }
    )

    static let confirmPage = Endpoint(
        .get,
        "/warbler/confirm",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        counts: .request,
        work: .page { call in
            let session = try OAuthFields(call.request.queryItems).requiredValue("session")
            guard
                let request = call.accounts.interactive.request(
                    of: session,
                    now: call.time
                ), let userID = request.userID
            else { throw PageError.linkExpired }
            let confirmation = PageLogin.Confirmation(
                userID: userID,
                name: Array(session.utf8),
                action: request.action
            )
            return try await call.beginLogin(
                for: .confirmation(confirmation),
                in: PageLanguage(call)
            )
        }
    )
}

extension EndpointWork where Services == AccountService {
    /// Redirects to the login page's own URL, because its forms use relative paths.
    fileprivate static let toSSO = Self.raw { call, accounts in
        guard let oauth = call.settings.oauth else {
            throw MatrixError(
                .unrecognized,
                "Single sign-on is disabled. Ask your administrator to set `server.public_base_url`.",
                status: 404
            )
        }
        if let id = call.request.parameters["idpId"],
            !call.settings.ssoButtons.contains(where: { $0.id == id })
        {
            throw MatrixError.notFound("Unknown identity provider")
        }
        let values = call.request.queryItems.filter { $0.name == "redirectUrl" }
        guard let text = values.first?.value else { throw MatrixError.missingParam("redirectUrl") }
        guard values.count == 1, let address = RedirectAddress(text) else {
            throw MatrixError.invalidParam(
                "redirectUrl must be one HTTPS URL, loopback URL or URL of an app"
            )
        }
        do throws(OAuthError) { try AccountCall(call, accounts).checkRedirect(to: address) } catch {
            throw MatrixError.forbidden(error.message)
        }
        return Page.redirect(
            to: PercentEncoding.add([("redirectUrl", text)], to: oauth.issuer + "sso"),
            status: 302
        )
    } refuse: { call, error in
        call.gateway.response(to: error)
    }
}
