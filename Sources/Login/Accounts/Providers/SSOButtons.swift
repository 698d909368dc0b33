package import GatewayCore
import IdentityProviders

/// The identity providers that `GET /login` lists.
extension GatewaySettings {
    /// The ID and label of each single sign-on button. Some clients show no button for an empty
    /// list, so a server without an OIDC provider lists its own login page.
    package var ssoButtons: [(id: String, name: String)] {
        guard !openIDProviders.isEmpty else { return [("warbler", ldap?.title ?? serverName)] }
        return openIDProviders.map { ($0.id, $0.title) }
    }
}
