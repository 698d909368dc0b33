import Credentials
import Encryption
import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Projections
package import Queries

/// The users' choices about the email digest, and the tokens of its unsubscribe links.
package struct DigestSubscriptions: Sendable {
    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService) { self.accounts = accounts }

    /// Turns a user's digest on or off. A repetition writes nothing.
    package func setSubscribed(_ isSubscribed: Bool, for user: UserID) async throws {
        try await gateway.retryingOnConflict {
            guard let account = try await gateway.account(user), !account.isDeactivated else {
                return
            }
            let old = try account.emailDigest()
            guard old.isSubscribed != isSubscribed else { return }
            let new = EmailDigestRow(isSubscribed: isSubscribed, coveredUntil: old.coveredUntil)
            _ = try await gateway.perform(
                .setEmailDigest(SetEmailDigest(of: user, from: old, to: new)),
                in: gateway.node.map.partition(of: user)
            )
        }
    }

    /// Returns a token that can unsubscribe an account for a year.
    package func token(for account: AccountView) -> String {
        var writer = ByteWriter(reserving: 64)
        writer.string(account.userID)
        writer.varint(account.keyID)
        return accounts.oauth.unsubscribeLinks.seal(
            writer.bytes,
            until: gateway.time.adding(milliseconds: 365 * millisecondsPerDay),
            nonce: gateway.node.random(Cipher.nonceCount)
        )
    }

    /// Returns the user whom a token can unsubscribe, or nil if the token is invalid.
    package func user(ofToken text: String) async throws -> UserID? {
        let token = accounts.oauth.unsubscribeLinks.open(text.utf8, now: gateway.time)
        var reader = ByteReader(token?.content ?? [])
        guard let user: UserID = try? reader.string(), let keyID = try? reader.varint(),
            try await gateway.account(user)?.keyID == keyID
        else { return nil }
        return user
    }
}
