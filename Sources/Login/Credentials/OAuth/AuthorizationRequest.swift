package import Encryption
import MatrixModel
import Primitives

/// The parameters with which a client sends a browser to the login page. The redirect URI has
/// already been validated against the client's registration.
///
/// - SeeAlso: <https://spec.matrix.org/v1.19/client-server-api/#authorisation-code-flow>
package struct AuthorizationRequest: Sendable, Hashable {
    /// The maximum combined size of `state` and `nonce`.
    private static let bytesMax = 4_096

    /// The hash of the client ID.
    package let client: Digest
    package let redirect: RedirectAddress
    package let isFragment: Bool
    /// An opaque value that is returned unchanged in the authorisation response.
    package let state: String?
    /// The PKCE code challenge: the SHA-256 hash of the client's code verifier.
    package let challenge: Digest
    package let scope: OAuthScope
    /// An opaque value that is copied unchanged into the ID token.
    package let nonce: String?

    package init(
        _ fields: OAuthFields,
        from client: String,
        to redirect: RedirectAddress
    ) throws(OAuthError) {
        guard fields["response_type"] == "code" else {
            throw OAuthError(.unsupportedResponseType, "response_type must be code")
        }
        guard fields["code_challenge_method"] == "S256",
            let text = fields["code_challenge"], text.utf8.count == 43,
            let challenge = Base64.decode(text, urlSafe: true)
        else {
            throw OAuthError(
                .invalidRequest,
                "code_challenge is required, and code_challenge_method must be S256"
            )
        }
        switch fields["response_mode"] {
        case nil, "query": isFragment = false
        case "fragment": isFragment = true
        default: throw OAuthError(.invalidRequest, "response_mode must be query or fragment")
        }
        state = fields["state"]
        nonce = fields["nonce"]
        guard (state ?? "").utf8.count + (nonce ?? "").utf8.count <= Self.bytesMax else {
            throw OAuthError(.invalidRequest, "state or nonce is too long")
        }
        scope = try OAuthScope(try fields.requiredValue("scope"))
        self.client = Digest(of: Array(client.utf8))
        self.challenge = Digest(challenge)
        self.redirect = redirect
    }

    func encode(into writer: inout ByteWriter) {
        writer.raw(client.bytes)
        writer.string(redirect.text)
        writer.bool(isFragment)
        writer.optional(state)
        writer.raw(challenge.bytes)
        writer.string(scope.text)
        writer.optional(nonce)
    }

    /// Decodes a request. Throws if this release does not support the content, so a login that
    /// started during an upgrade must be restarted.
    init(from reader: inout ByteReader) throws {
        client = Digest(try reader.raw(Digest.count))
        guard let redirect = RedirectAddress(try reader.string()) else {
            throw DecodeError.invalid("invalid redirect URI")
        }
        self.redirect = redirect
        isFragment = try reader.bool()
        state = try reader.optionalString()
        challenge = Digest(try reader.raw(Digest.count))
        scope = try OAuthScope(try reader.string())
        nonce = try reader.optionalString()
    }

    /// Returns the URL to which the browser is redirected with the authorisation response.
    ///
    /// - Parameter issuer: Identifies this server to a client that uses several servers (RFC 9207).
    package func response(
        _ response: [(name: String, value: String)],
        from issuer: String
    ) -> String {
        PercentEncoding.add(
            response + (state.map { [("state", $0)] } ?? []) + [("iss", issuer)],
            to: redirect.text,
            inFragment: isFragment
        )
    }
}
