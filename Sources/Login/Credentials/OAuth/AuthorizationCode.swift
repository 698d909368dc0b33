import Encryption
import MatrixModel
package import Primitives

/// A single-use OAuth authorisation code that a client exchanges for tokens. The code contains the
/// user and the request, so the server stores only its hash until it is redeemed (`SpendCode`).
package struct AuthorizationCode: Sendable, Hashable {
    /// The lifetime in milliseconds. The app opens immediately, but the user may have to unlock it
    /// first.
    package static let lifetime: UInt64 = 300_000
    package static let idCount = 16
    static let prefix = "wac_"

    /// Identifies the code among the codes of the same user.
    package let id: [UInt8]
    package let expiresAt: WallTime
    package let user: AuthenticatedUser
    package let clientName: String
    package let request: AuthorizationRequest

    /// Creates a code that expires after `lifetime`.
    ///
    /// - Parameter id: `idCount` fresh random bytes.
    package init(
        id: [UInt8],
        for request: AuthorizationRequest,
        of clientName: String,
        _ user: AuthenticatedUser,
        now: WallTime
    ) {
        precondition(id.count == Self.idCount, "the authorization code's ID has the wrong length")
        self.id = id
        expiresAt = now.adding(milliseconds: Self.lifetime)
        self.user = user
        self.clientName = clientName
        self.request = request
    }

    /// Returns whether the client ID, redirect URI and PKCE verifier match the request for which
    /// the code was issued.
    package func isFor(client: String, redirect: String, verifier: String) -> Bool {
        // PKCE: an attacker who finds the code in the browser history does not know the verifier.
        (43...128).contains(verifier.utf8.count)
            && Cipher.constantTimeEquals(
                Cipher.sha256(Array(verifier.utf8)),
                request.challenge.bytes
            ) && Digest(of: Array(client.utf8)) == request.client
            && redirect == request.redirect.text
    }

    private init(_ payload: EncryptedTokenCodec.Payload) throws {
        var reader = ByteReader(payload.content)
        id = Array(try reader.raw(Self.idCount))
        expiresAt = payload.expiresAt
        user = try AuthenticatedUser(from: &reader)
        clientName = try reader.string()
        request = try AuthorizationRequest(from: &reader)
        try reader.expectEnd()
    }

    package func sealed(by codec: EncryptedTokenCodec, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 512)
        writer.raw(id)
        user.encode(into: &writer)
        writer.string(clientName)
        request.encode(into: &writer)
        return Self.prefix + codec.seal(writer.bytes, until: expiresAt, nonce: nonce)
    }

    /// Decrypts a code. Returns nil if this server did not issue the code or if it has expired.
    package static func open(_ text: String, by codec: EncryptedTokenCodec, now: WallTime) -> Self?
    {
        guard text.hasPrefix(prefix) else { return nil }
        return codec.open(text.utf8.dropFirst(prefix.utf8.count), now: now).flatMap {
            try? Self($0)
        }
    }
}
