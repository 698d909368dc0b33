import Credentials
import Encryption
import IdentityProviders
import Primitives

/// The OAuth `state` parameter that a browser carries to an OIDC provider and back. It holds the
/// login on this server's pages and the values that validate the provider's response.
struct OIDCState: Sendable {
    let login: OpenIDLogin
    /// The separately encrypted state of the login on this server's pages. The provider's response
    /// can continue only that login.
    let page: String
    /// Whether a logged-in user is linking this provider to their account.
    let links: Bool

    func sealed(by codec: EncryptedTokenCodec, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 128)
        writer.raw(Digest(of: Array(page.utf8)).bytes)
        writer.bool(links)
        login.encode(into: &writer)
        return codec.seal(
            writer.bytes,
            until: now.adding(milliseconds: PageLogin.lifetime),
            nonce: nonce
        ) + "." + page
    }

    /// Decrypts a `state` value. Returns nil if this server did not issue it or it has expired.
    static func open(_ text: String, by codec: EncryptedTokenCodec, now: WallTime) -> Self? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, let token = codec.open(parts[0].utf8, now: now) else { return nil }
        var reader = ByteReader(token.content)
        guard let page = try? reader.raw(Digest.count),
            Digest(page) == Digest(of: Array(parts[1].utf8)), let links = try? reader.bool(),
            let login = try? OpenIDLogin(from: &reader)
        else { return nil }
        return Self(login: login, page: String(parts[1]), links: links)
    }
}
