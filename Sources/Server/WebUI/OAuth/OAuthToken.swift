import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Reading

/// Gives out tokens for an authorization code, or the next ones for a refresh token
/// (<https://spec.matrix.org/v1.19/client-server-api/#grant-types>). Works also where clients are no longer told of
/// OAuth: who logged in by it stays in.
extension Endpoint {
    static let oauthToken = Endpoint(
        .post,
        "/warbler/token",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .oauth { call in
            let fields = try OAuthFields(call.request.formItems)
            switch try fields.need("grant_type") {
            case "authorization_code": return try await call.tokens(forCodeIn: fields)
            case "urn:ietf:params:oauth:grant-type:device_code":
                return try await call.deskToken(fields)
            case "refresh_token":
                // Whichever client it is: to refuse the wrong one would cost the right one its keys.
                let tokens = try await call.accounts.renewed(try fields.need("refresh_token"))
                return HTTPResponse(oauth: tokens.oauth)
            default:
                throw OAuthRefusal(.unsupportedGrantType, "Unsupported grant_type")
            }
        }
    )
}

extension AccountCall {
    fileprivate func tokens(forCodeIn fields: OAuthFields) async throws -> HTTPResponse {
        let client = try fields.need("client_id")
        let (text, redirect) = (try fields.need("code"), try fields.need("redirect_uri"))
        let verifier = try fields.need("code_verifier")
        let now = time
        guard let code = AuthorizationCode.open(text, by: accounts.oauth.codes, now: now),
            code.isFor(client: client, redirect: redirect, verifier: verifier),
            let account = try await gateway.account(code.person.userID)
        else {
            throw OAuthRefusal(
                .invalidGrant,
                "The authorization code is invalid, has expired or was issued to another client"
            )
        }
        let scope = code.request.scope
        let device = NewDevice(
            id: scope.device,
            name: code.clientName.isEmpty ? nil : code.clientName,
            renewsTokens: true
        )
        let (tokens, login, isNews) = try login(device, to: account)
        let spend = SpendCode(
            code: ExpiringName(code.id, until: code.expiresAt),
            passwordVersion: code.person.passwordVersion,
            device: login
        )
        try await perform(.spendCode(spend), in: partition(of: account.userID))
        if isNews { tell(account.userID, .newDevice, about: device.name) }
        var answer = tokens.oauth
        answer["scope"] = .string(scope.text)
        if scope.hasIdentity, let issuer = settings.oauth?.issuer {
            answer["id_token"] = .string(
                try accounts.oauth.identities.mint(
                    from: issuer,
                    of: account.userID,
                    for: client,
                    nonce: code.request.nonce,
                    now: now
                )
            )
        }
        return HTTPResponse(oauth: answer)
    }
}

extension DeviceTokens {
    /// As RFC 6749 §5.1 names them.
    fileprivate var oauth: JSONValue {
        var answer: JSONValue = ["access_token": .string(access), "token_type": "Bearer"]
        if let renewal {
            answer["refresh_token"] = .string(renewal.token)
            answer["expires_in"] = .integer(Int64(renewal.milliseconds / 1_000))
        }
        return answer
    }
}
