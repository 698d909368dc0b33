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
        try await update(user) { $0.isSubscribed = isSubscribed }
    }

    /// Stores the language of a user's first sign-in, because web clients report no language. Later
    /// sign-ins do not count, so that an intruder cannot make the security notices unreadable.
    package func recordLanguage(_ tag: String, of user: UserID) async throws {
        guard Mailer(accounts).isAvailable, try await gateway.account(user)?.hasSignedIn == false
        else { return }
        try await update(user) { $0.language = $0.language ?? tag }
    }

    private func update(_ user: UserID, _ change: (inout EmailDigestRow) -> Void) async throws {
        try await gateway.retryingOnConflict {
            guard let account = try await gateway.account(user), !account.isDeactivated else {
                return
            }
            let old = try account.emailDigest()
            var new = old
            change(&new)
            guard new != old else { return }
            _ = try await gateway.perform(
                .setEmailDigest(SetEmailDigest(of: user, from: old, to: new)),
                in: gateway.node.partition(of: user)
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
