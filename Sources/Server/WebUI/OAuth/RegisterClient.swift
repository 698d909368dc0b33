import Accounts
import GatewayCore
import HTTPService
import Identity
import MatrixModel

/// Registers a client, and keeps nothing of it
/// (<https://spec.matrix.org/v1.19/client-server-api/#dynamic-client-registration-flow>).
extension Endpoint {
    static let registerClient = Endpoint(
        .post,
        "/warbler/clients",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .oauth { call in
            let wish = try call.body()
            let client = try OAuthClient(registering: wish)
            var answer: JSONValue = [
                "client_id": .string(call.accounts.oauth.clients.id(of: client)),
                "redirect_uris": .array(client.redirects.map { .string($0.text) }),
                "token_endpoint_auth_method": "none",
                "response_types": ["code"],
                "grant_types": ["authorization_code", "refresh_token"],
                "application_type": .string(try wish.text("application_type") ?? "web"),
                "client_uri": .string(try wish.needText("client_uri")),
            ]
            if !client.name.isEmpty { answer["client_name"] = .string(client.name) }
            return HTTPResponse(oauth: answer, status: 201)
        }
    )
}
