package import Accounts
package import GatewayCore
package import HTTPService
import Homeserver

/// A page or an OAuth endpoint.
typealias Endpoint = ServiceEndpoint<AccountService>

/// The routes of the landing, login and account pages, OAuth, and the remote CLI login.
package enum WebRoutes {
    /// Every endpoint of this module.
    package static let endpoints = EndpointTable([
        (.login, Endpoint.oauth), (.login, Endpoint.pages),
    ])

    /// Adds every endpoint to a router.
    package static func add(to router: inout Router<HTTPRoute>, accounts: AccountService) {
        endpoints.add(to: &router, gateway: accounts.gateway, services: accounts)
    }
}

extension Endpoint {
    fileprivate static let oauth: [Endpoint] = [
        authMetadata, openIDConfiguration, openIDKeys, registerClient, oauthToken, revokeToken,
        deviceAuthorization, cliLoginPage, consoleLoginPage,
    ]

    fileprivate static let pages: [Endpoint] = [
        unsubscribePage, unsubscribeForm,
        resetLink, resetForm,
        loginPage, loginForm, registrationForm, singleSignOn, namedSingleSignOn, legacyLoginPage,
        confirmationPage, confirmPage, accountPage, accountForm, accountLink, accountLinkForm,
        invitationLink, toProvider, fromProvider, afterProvider, providerLogout, landingPage, logo,
    ]
}
