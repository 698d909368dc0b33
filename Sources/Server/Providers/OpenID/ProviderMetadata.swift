import Egress
import MatrixModel
import Primitives

/// What a provider says of itself (OpenID Connect Discovery 1.0).
struct ProviderMetadata: Sendable {
    /// Where browsers go.
    let login: String
    let token: EgressURL
    let keys: EgressURL
    let person: EgressURL?
    /// The secret goes into the form, not into a header.
    let wantsSecretInForm: Bool
    /// The answer that the browser brings names the issuer (RFC 9207).
    let namesIssuer: Bool
    /// Others refuse who asks for it.
    let hasGroupsScope: Bool

    init(_ value: JSONValue, of provider: OpenIDProvider) throws(OpenIDFailure) {
        guard value["issuer"]?.string?.sameBytes(as: provider.issuer) == true else {
            throw .unavailable(
                "the issuer in the provider's discovery document differs from the `issuer` setting"
            )
        }
        func url(_ name: String) -> EgressURL? { value[name]?.string.flatMap { EgressURL($0) } }
        guard let login = value["authorization_endpoint"]?.string, let page = EgressURL(login),
            page.isSecure || provider.isOwn(page),
            let token = url("token_endpoint"), let keys = url("jwks_uri")
        else {
            throw .unavailable(
                "the provider's discovery document lacks a valid authorization_endpoint, token_endpoint or jwks_uri"
            )
        }
        self.login = login
        self.token = token
        self.keys = keys
        person = url("userinfo_endpoint")
        let methods = value["token_endpoint_auth_methods_supported"]?.elements?.map(\.string)
        wantsSecretInForm =
            methods.map { !$0.contains("client_secret_basic") && $0.contains("client_secret_post") }
            ?? false
        hasGroupsScope =
            value["scopes_supported"]?.elements?.contains { $0.string == TokenClaims.groups }
            ?? false
        namesIssuer = value["authorization_response_iss_parameter_supported"]?.bool == true
    }
}
