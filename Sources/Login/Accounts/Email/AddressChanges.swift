import Credentials
import Encryption
import GatewayCore
package import Homeserver
package import Localization
import MatrixModel
import Primitives
package import Queries

/// The steps with which users change their own email address, or confirm it after a recovery.
///
/// An unconfirmed address exists only in its link. The link works only with a browser session of
/// its user, so the recipient of a mistyped address cannot use it.
package struct AddressChanges: Sendable {
    /// The first byte of a link, which distinguishes it from the other one-time links.
    private static let linkKind: UInt8 = 32
    private static let lifetimeMilliseconds: UInt64 = 3_600_000

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService) { self.accounts = accounts }

    /// Returns whether a user may change the address.
    package func isAllowed(for account: AccountView) throws -> Bool {
        try Mailer(accounts).isAvailable && !account.isSuspended && !account.hasManagedEmail
    }

    /// Returns the address that a recovery has blocked, if the user can confirm it now.
    package func blockedAddress(of account: AccountView) throws -> String? {
        guard Mailer(accounts).isAvailable, !account.isSuspended, try account.emailRow().isBlocked
        else { return nil }
        return try account.email()
    }

    /// Sends a confirmation link. To reveal no account, it does not check whether the address is free.
    package func request(
        _ address: EmailAddress,
        for account: AccountView,
        in language: PageLanguage
    ) async throws {
        let end = gateway.time.adding(milliseconds: Self.lifetimeMilliseconds)
        let token = accounts.oauth.links.seal(
            try prefix(for: account) + address.raw.utf8,
            until: end,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        let content = EmailContent(
            language: language,
            subject: language.t("Confirm your email address"),
            paragraphs: [
                language.t(
                    "Do you want to use \(address.raw) for the account \(account.userID.raw)?"
                )
            ],
            button: gateway.pageURL("account").map {
                .init(language.t("Confirm address"), url: $0 + "?email=" + token)
            },
            notes: [
                language.t(
                    "The link is valid for one hour. If you did not request it, ignore this email."
                )
            ]
        )
        try await Mailer(accounts).send(
            content,
            to: address,
            about: account.userID,
            kind: .verification,
            until: end
        )
    }

    /// Returns whether a token is intact and has not expired, whichever user it belongs to.
    package func isAuthentic(_ token: String) -> Bool {
        accounts.oauth.links.open(token.utf8, now: gateway.time)?.content.first == Self.linkKind
    }

    /// Returns the address in a link, or nil if the account cannot use the link.
    package func address(in token: String, for account: AccountView) throws -> EmailAddress? {
        let prefix = try prefix(for: account)
        guard let content = accounts.oauth.links.open(token.utf8, now: gateway.time)?.content,
            content.starts(with: prefix)
        else { return nil }
        let text = String(decoding: content.dropFirst(prefix.count), as: UTF8.self)
        guard try isAllowed(for: account) || text == blockedAddress(of: account) else { return nil }
        return EmailAddress(text)
    }

    /// Returns the state to which a link is bound. A new address or password revokes the link.
    private func prefix(for account: AccountView) throws -> [UInt8] {
        var writer = ByteWriter(reserving: 64)
        writer.u8(Self.linkKind)
        writer.string(account.userID)
        writer.varint(account.passwordVersion)
        writer.varint(try account.emailRow().setAt)
        return writer.bytes
    }
}
