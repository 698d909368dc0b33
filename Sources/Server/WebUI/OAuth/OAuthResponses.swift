import Accounts
import GatewayCore
import HTTPService
import Identity
import MatrixModel

extension EndpointWork where Services == AccountService {
    /// An endpoint for clients that speak OAuth: it refuses in their words, and keeps its answers out of caches.
    static func oauth(
        _ answer: @escaping @Sendable (AccountCall) async throws -> HTTPResponse
    ) -> Self {
        .speak { call, accounts in
            do {
                return try await answer(AccountCall(call, accounts))
            } catch let refusal as OAuthRefusal {
                return HTTPResponse(refusal)
            }
        } refuse: { call, error in
            switch error.code {
            case .forbidden where error == .notFromHere: call.gateway.response(to: error)
            // What ended for good, and nothing else: clients delete their keys on it.
            case .unknownToken, .userDeactivated, .forbidden:
                HTTPResponse(OAuthRefusal(.invalidGrant, error.message))
            case .badJSON, .notJSON, .tooLarge, .missingParam, .invalidParam, .unrecognized:
                HTTPResponse(OAuthRefusal(.invalidRequest, error.message))
            default: .later(error)
            }
        }
    }
}

extension HTTPResponse {
    /// What OAuth's endpoints answer: it may hold a token.
    init(oauth answer: JSONValue, status: Int = 200) {
        self.init(status: status, json: answer.serialized())
        headers.append(HTTPHeader("Cache-Control", "no-store"))
        mayBePacked = false
    }

    /// In the words of RFC 6749 §5.2, and those that every refusal of this server has.
    init(_ refusal: OAuthRefusal) {
        self.init(
            oauth: [
                "errcode": "M_UNKNOWN", "error": .string(refusal.code.rawValue),
                "error_description": .string(refusal.message),
            ],
            status: 400
        )
    }
}
