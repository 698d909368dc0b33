package import Encryption
import MatrixModel
import Primitives

/// What a client sends a browser to the login page with
/// (<https://spec.matrix.org/v1.19/client-server-api/#authorisation-code-flow>), once the client and where the answer
/// goes are known to belong together.
package struct AuthorizationRequest: Sendable, Hashable {
    /// Of what the client has the browser carry for it.
    private static let bytesMax = 4_096

    /// Of the client's ID.
    package let client: Digest
    package let redirect: RedirectAddress
    package let isFragment: Bool
    /// Goes back with the answer, as it came.
    package let state: String?
    /// SHA-256 of what only the client knows (PKCE).
    package let challenge: Digest
    package let scope: OAuthScope
    /// Goes into the ID token, as it came.
    package let nonce: String?

    package init(
        _ fields: OAuthFields,
        from client: String,
        to redirect: RedirectAddress
    ) throws(OAuthRefusal) {
        guard fields["response_type"] == "code" else {
            throw OAuthRefusal(.unsupportedResponseType, "response_type must be code")
        }
        guard fields["code_challenge_method"] == "S256",
            let text = fields["code_challenge"], text.utf8.count == 43,
            let challenge = Base64.decode(text, urlSafe: true)
        else {
            throw OAuthRefusal(
                .invalidRequest,
                "code_challenge is required, and code_challenge_method must be S256"
            )
        }
        switch fields["response_mode"] {
        case nil, "query": isFragment = false
        case "fragment": isFragment = true
        default: throw OAuthRefusal(.invalidRequest, "response_mode must be query or fragment")
        }
        state = fields["state"]
        nonce = fields["nonce"]
        guard (state ?? "").utf8.count + (nonce ?? "").utf8.count <= Self.bytesMax else {
            throw OAuthRefusal(.invalidRequest, "state or nonce is too long")
        }
        scope = try OAuthScope(try fields.need("scope"))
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

    /// Throws for what this release does not know: a login that was begun during an upgrade begins anew.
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

    /// Where the browser goes in the end.
    /// - Parameter issuer: tells a client that knows several servers which of them this is (RFC 9207).
    package func answer(
        _ answer: [(name: String, value: String)],
        from issuer: String
    ) -> String {
        PercentEncoding.add(
            answer + (state.map { [("state", $0)] } ?? []) + [("iss", issuer)],
            to: redirect.text,
            inFragment: isFragment
        )
    }
}
