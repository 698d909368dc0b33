import Credentials
import Encryption
import GatewayCore
import Homeserver
package import MatrixModel
import Primitives

/// The conversions that keep working invitation links out of the email queue, and thus of backups.
///
/// A link works only if the hash of its token is stored. The queue holds a copy with another nonce,
/// whose hash is never stored.
package struct QueuedInvitationLink: Sendable {
    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(accounts: AccountService) { self.accounts = accounts }

    /// Returns a copy of a link that does not work.
    package func inactiveCopy(of url: String) -> String {
        resealing(url, nonce: gateway.node.random(Cipher.nonceCount))?.url ?? url
    }

    /// Returns a working link for an inactive copy.
    ///
    /// The nonce is derived from the wrap key, which no backup contains. Repeated attempts therefore
    /// produce the same link, and do not displace the user's other hashes.
    package func activate(_ url: String, of user: UserID) async throws -> String {
        let secret = try Cipher.derive(
            from: Mailer(accounts).wrapKey().key,
            salt: Cipher.sha256(Array(url.utf8)),
            for: .oneTimeLink
        )
        let nonce = Array(secret.exposedBytes.prefix(Cipher.nonceCount))
        guard let link = resealing(url, nonce: nonce) else { return url }
        let hash = CredentialHash(.accountLink, of: user, link.token.utf8)
        try await IssuedCredentials(gateway.commands).recordIssue(of: hash, until: link.end)
        return link.url
    }

    /// Returns nil unless the URL ends with a valid token. A link for single sign-on has none.
    private func resealing(
        _ url: String,
        nonce: [UInt8]
    ) -> (url: String, token: String, end: WallTime)? {
        let (codec, old) = (accounts.oauth.links, url.split(separator: "=").last ?? "")
        guard let link = codec.open(old.utf8, now: gateway.time) else { return nil }
        let token = codec.seal(link.content, until: link.expiresAt, nonce: nonce)
        return (url.dropLast(old.count) + token, token, link.expiresAt)
    }
}
