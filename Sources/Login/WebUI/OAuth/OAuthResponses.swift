import Accounts
import Credentials
import GatewayCore
import HTTPService
import MatrixModel

/// Creates the handlers, responses and error responses of OAuth endpoints.
extension EndpointWork where Services == AccountService {
    /// Creates the handler of an OAuth endpoint, which returns errors in the OAuth format and
    /// responses that must not be cached.
    static func oauth(
        _ body: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .raw { call, accounts in
            do {
                return try await body(AccountCall(call, accounts))
            } catch let refusal as OAuthError {
                return HTTPResponse(refusal)
            }
        } refuse: { call, error in
            switch error.code {
            case .forbidden where error == .addressNotAllowed: call.gateway.response(to: error)
            // Return `invalid_grant` only for permanent failures, because clients delete their keys
            // when they receive it.
            case .unknownToken, .userDeactivated, .forbidden:
                HTTPResponse(OAuthError(.invalidGrant, error.message))
            case .badJSON, .notJSON, .tooLarge, .missingParam, .invalidParam, .unrecognized:
                HTTPResponse(OAuthError(.invalidRequest, error.message))
            default: .later(error)
            }
        }
    }
}

extension HTTPResponse {
    /// Creates an OAuth response. It may contain a token, so it is neither cached nor compressed.
    init(oauth body: JSONValue, status: Int = 200) {
        self.init(status: status, json: body.serialized())
        headers.append(HTTPHeader("Cache-Control", "no-store"))
        allowsCompression = false
    }

    /// Creates an error response as in RFC 6749 §5.2, with the `errcode` field that all errors of
    /// this server have.
    init(_ refusal: OAuthError) {
        self.init(
            oauth: [
                "errcode": "M_UNKNOWN", "error": .string(refusal.code.rawValue),
                "error_description": .string(refusal.message),
            ],
            status: 400
        )
    }
}
