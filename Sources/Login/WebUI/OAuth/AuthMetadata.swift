import Accounts
import Agents
import Credentials
import GatewayCore
import HTTPService
import Localization
import MatrixModel

/// `GET /_matrix/client/v1/auth_metadata`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1auth_metadata>
extension Endpoint {
    static let authMetadata = Endpoint(
        .get,
        "/auth_metadata",
        prefixes: APIPrefixes.first + ["/_matrix/client/unstable/org.matrix.msc2965"],
        by: .anyone,
        from: .anywhere,
        counts: .request,
        work: .tokenRefresh { call, accounts in try AccountCall(call, accounts).authMetadata() }
    )

    /// The same metadata at the OIDC discovery path, for clients that know only the issuer.
    static let openIDConfiguration = Endpoint(
        .get,
        "/warbler/.well-known/openid-configuration",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .anywhere,
        counts: .request,
        work: .tokenRefresh { call, accounts in try AccountCall(call, accounts).authMetadata() }
    )

    /// The JSON Web Key Set that verifies ID tokens.
    static let openIDKeys = Endpoint(
        .get,
        "/warbler/keys",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .anywhere,
        counts: .request,
        work: .json { _, accounts in Reply(accounts.oauth.identities.keySet) }
    )
}

extension AccountCall {
    fileprivate func authMetadata() throws(MatrixError) -> Reply {
        guard let addresses = settings.oauth else {
            throw MatrixError(
                .unrecognized,
                "This server has no public base URL configured",
                status: 404
            )
        }
        var metadata: JSONValue = [
            "issuer": .string(addresses.issuer),
            "authorization_endpoint": addresses["login"],
            "token_endpoint": addresses["token"],
            "revocation_endpoint": addresses["revoke"],
            "registration_endpoint": addresses["clients"],
            "jwks_uri": addresses["keys"],
            "response_types_supported": ["code"],
            "response_modes_supported": ["query", "fragment"],
            "grant_types_supported": ["authorization_code", "refresh_token"],
            "code_challenge_methods_supported": ["S256"],
            "token_endpoint_auth_methods_supported": ["none"],
            "revocation_endpoint_auth_methods_supported": ["none"],
            "scopes_supported": ["openid", "urn:matrix:client:api:*"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["EdDSA"],
            "authorization_response_iss_parameter_supported": true,
            "ui_locales_supported": .array(PageLanguage.allCases.map { .string($0.rawValue) }),
            "account_management_uri": addresses["account"],
            "account_management_actions_supported": .array(
                AccountAction.allCases.map { .string($0.rawValue) }
            ),
        ]
        if settings.registration != .closed { metadata["prompt_values_supported"] = ["create"] }
        if settings.mcp != nil {
            let scopes = ["openid", "urn:matrix:client:api:*"] + AgentScopes.known.map(\.name)
            metadata["scopes_supported"] = .array(scopes.map(JSONValue.string))
        }
        return Reply(metadata)
    }
}
