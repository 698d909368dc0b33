import MatrixModel
import Primitives

/// An OAuth error response, with the error codes of RFC 6749 and RFC 7591.
package struct OAuthError: Error, Hashable, Sendable {
    /// The value of the `error` field in the response.
    package enum Code: String, Sendable {
        case accessDenied = "access_denied"
        case authorizationPending = "authorization_pending"
        case expiredToken = "expired_token"
        case invalidClient = "invalid_client"
        case invalidClientMetadata = "invalid_client_metadata"
        /// Clients treat this error as a logout and delete their data. Use it only if the grant is
        /// permanently invalid.
        case invalidGrant = "invalid_grant"
        case invalidRedirectURI = "invalid_redirect_uri"
        case invalidRequest = "invalid_request"
        case invalidScope = "invalid_scope"
        case invalidTarget = "invalid_target"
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

/// The parameters of an OAuth request, from its query string or form body.
package struct OAuthFields: Sendable {
    private var values: [ByteString: String] = [:]

    /// Rejects duplicate parameters, because proxies and servers disagree about which value takes
    /// precedence.
    package init(_ items: [(name: String, value: String)]) throws(OAuthError) {
        // A parameter with an empty value is treated as omitted.
        for (name, value) in items where !value.isEmpty {
            guard values.updateValue(value, forKey: ByteString(name)) == nil else {
                throw OAuthError(.invalidRequest, "The request contains a duplicate parameter")
            }
        }
    }

    package subscript(_ name: String) -> String? { values[ByteString(name)] }

    package func requiredValue(_ name: String) throws(OAuthError) -> String {
        guard let value = self[name] else {
            throw OAuthError(.invalidRequest, "Missing parameter: \(name)")
        }
        return value
    }
}
