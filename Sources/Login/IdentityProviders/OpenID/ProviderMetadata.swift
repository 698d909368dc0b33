import Egress
import MatrixModel
import Primitives

/// The discovery document of an OIDC provider (OpenID Connect Discovery 1.0).
struct ProviderMetadata: Sendable {
    /// The authorisation endpoint, to which browsers are redirected.
    let login: String
    let token: NetworkURL
    let keys: NetworkURL
    let userInfo: NetworkURL?
    /// Whether the client secret is sent in the form body instead of the `Authorization` header.
    let usesClientSecretPost: Bool
    /// Whether the authorisation response includes the issuer (RFC 9207).
    let sendsIssuerParameter: Bool
    /// Whether the provider supports the `groups` scope. Providers that do not support it reject
    /// requests for it.
    let hasGroupsScope: Bool
    /// Whether the provider supports the `offline_access` scope, which requests a refresh token
    /// that outlives the user's session at the provider.
    let hasOfflineScope: Bool

    init(_ value: JSONValue, of provider: OpenIDProvider) throws(OpenIDFailure) {
        guard value["issuer"]?.string?.sameBytes(as: provider.issuer) == true else {
            throw .unavailable(
                "the issuer in the provider's discovery document differs from the `issuer` setting"
            )
        }
        func url(_ name: String) -> NetworkURL? { value[name]?.string.flatMap { NetworkURL($0) } }
        guard let login = value["authorization_endpoint"]?.string, let page = NetworkURL(login),
            page.isSecure || provider.isIssuerOrigin(page),
            let token = url("token_endpoint"), let keys = url("jwks_uri")
        else {
            throw .unavailable(
                "the provider's discovery document lacks a valid authorization_endpoint, token_endpoint or jwks_uri"
            )
        }
        self.login = login
        self.token = token
        self.keys = keys
        userInfo = url("userinfo_endpoint")
        let methods = value["token_endpoint_auth_methods_supported"]?.elements?.map(\.string)
        usesClientSecretPost =
            methods.map { !$0.contains("client_secret_basic") && $0.contains("client_secret_post") }
            ?? false
        let scopes = value["scopes_supported"]?.elements ?? []
        hasGroupsScope = scopes.contains { $0.string == "groups" }
        hasOfflineScope = scopes.contains { $0.string == "offline_access" }
        sendsIssuerParameter = value["authorization_response_iss_parameter_supported"]?.bool == true
    }
}
