import MatrixModel
import Primitives

/// Why a client's OAuth request is refused, in the words of RFC 6749 and RFC 7591.
package struct OAuthRefusal: Error, Hashable, Sendable {
    package enum Code: String, Sendable {
        case accessDenied = "access_denied"
        case authorizationPending = "authorization_pending"
        case expiredToken = "expired_token"
        case invalidClient = "invalid_client"
        case invalidClientMetadata = "invalid_client_metadata"
        /// Clients take it for a logout, and delete what they have: only for what has ended for good.
        case invalidGrant = "invalid_grant"
        case invalidRedirectURI = "invalid_redirect_uri"
        case invalidRequest = "invalid_request"
        case invalidScope = "invalid_scope"
        case unsupportedGrantType = "unsupported_grant_type"
        case unsupportedResponseType = "unsupported_response_type"
    }

    package let code: Code
    package let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }
}

/// The fields of a request, from its query or its form.
package struct OAuthFields: Sendable {
    private var values: [ByteString: String] = [:]

    /// A field that comes twice is refused: proxies and servers disagree about which of them counts.
    package init(_ items: [(name: String, value: String)]) throws(OAuthRefusal) {
        // An empty one counts as left out.
        for (name, value) in items where !value.isEmpty {
            guard values.updateValue(value, forKey: ByteString(name)) == nil else {
                throw OAuthRefusal(.invalidRequest, "The request contains a duplicate parameter")
            }
        }
    }

    package subscript(_ name: String) -> String? { values[ByteString(name)] }

    package func need(_ name: String) throws(OAuthRefusal) -> String {
        guard let value = self[name] else {
            throw OAuthRefusal(.invalidRequest, "Missing parameter: \(name)")
        }
        return value
    }
}
