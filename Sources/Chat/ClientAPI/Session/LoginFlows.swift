import Accounts
import GatewayCore
import HTTPService
import MatrixModel

/// `GET /_matrix/client/v3/login`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3login>
extension Endpoint {
    static let loginFlows = Endpoint(.get, "/login", by: .anyone, counts: .request) { call in
        var flows: [JSONValue] = [
            ["type": "m.login.password"], ["type": "m.login.token", "get_login_token": true],
        ]
        if call.settings.oauth != nil {
            let providers = call.settings.ssoButtons.map { button -> JSONValue in
                ["id": .string(button.id), "name": .string(button.name)]
            }
            // Clients that also support OAuth prefer it.
            flows.append([
                "type": "m.login.sso", "oauth_aware_preferred": true,
                "org.matrix.msc3824.delegated_oidc_compatibility": true,
                "identity_providers": .array(providers),
            ])
        }
        if call.gateway.integrations.all.contains(where: { $0.appService != nil }) {
            flows.append(["type": "m.login.application_service"])
        }
        return Reply(["flows": .array(flows)])
    }
}
