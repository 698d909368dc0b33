import Commands
import Configuration
import Credentials
import Encryption
import GatewayCore
package import Homeserver
package import Localization
package import MatrixModel
package import Primitives
import Projections
import Queries

/// A service that adds messages to the replicated email queue. `EmailSender` delivers them.
package struct Mailer: Sendable {
    private static let defaultLifetimeMilliseconds = 3 * millisecondsPerDay

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }

    package init(_ accounts: AccountService) { self.accounts = accounts }

    /// Whether this node has email settings.
    package var isAvailable: Bool { gateway.settings.smtp != nil }

    /// The name of the organisation.
    package var organisation: String { gateway.policies.current.branding.name }

    /// Throws an error with a remedy unless `isAvailable`.
    package func checkAvailable() throws(MatrixError) {
        guard isAvailable else {
            throw .invalidParam(
                "Email is not set up on this node. See `warbler guide Configure#send-email`."
            )
        }
    }

    /// Returns the language of the user's apps or first sign-in, or else `fallback` or the default.
    package func language(
        of user: UserID,
        fallback: PageLanguage? = nil
    ) async throws -> PageLanguage {
        let view = try await gateway.reading.latest([user])
        let first = try view.account(user)?.emailDigest().language
        let own = try view.language(of: user) ?? first.flatMap { PageLanguage(tag: $0) }
        return own ?? fallback ?? PageLanguage(tag: gateway.settings.emailLanguage) ?? .english
    }

    /// Queues a message, and returns when a quorum has stored it. The call is not audited.
    ///
    /// - Parameter user: The user whose erasure destroys the message. The account need not exist.
    /// - Parameter end: The time after which the message is not sent. The default is in three days.
    /// - Parameter id: An ID under which a repeated call queues no second message.
    /// - Parameter action: Combines the queueing with another change in the partition of `user`.
    /// - Throws: `M_LIMIT_EXCEEDED` if the user or the address has reached a limit.
    package func send(
        _ content: EmailContent,
        to address: EmailAddress,
        about user: UserID,
        kind: EmailKind,
        until end: WallTime? = nil,
        id: CommandID? = nil,
        as action: (QueueEmail) -> Command.Action = { .queueEmail($0) }
    ) async throws {
        try checkAvailable()
        let (node, commands, now) = (gateway.node, gateway.commands, gateway.time)
        let header = EmailHeader(
            kind,
            timelineNumber: gateway.reading.settings.timelineNumber,
            queuedAt: now,
            expiresAt: end ?? now.adding(milliseconds: Self.defaultLifetimeMilliseconds)
        )
        let emailID = QueuedEmailID(
            userID: user,
            number: node.random(8).reduce(0) { $0 << 8 | UInt64($1) }
        )
        let payload = EmailPayload(content, to: address).encoded(
            under: kind == .passwordReset ? try wrapKey() : nil,
            random: node.random
        )
        let command = Command(
            id: id ?? node.mintCommandID(),
            resultLifetime: id == nil ? Command.generatedIDLifetime : Command.clientLifetime,
            action: action(QueueEmail(emailID, header, plaintext: payload))
        )
        try await AuditScope.recording(nil) {
            for subject in [user.raw, address.mailbox] where kind.isRequested {
                let name = accounts.oauth.externalNames.name(
                    of: subject,
                    at: "email kind \(kind.rawValue)"
                )
                try await commands.perform(
                    .chargeEmail(ChargeEmail(name)),
                    in: node.map.partition(of: name)
                )
            }
            _ = try await commands.perform(command, in: node.partition(of: user))
        }
    }

    /// Returns the key that keeps links from a reader of the backups. It encrypts only password
    /// resets, because other messages must outlive its rotation.
    func wrapKey() throws -> WrapKey {
        guard let wrapper = gateway.node.keys.wrapper else {
            throw MatrixError.unavailable("The node is updating its keys. Try again later.")
        }
        return wrapper
    }
}

extension EmailAddress {
    /// Whether the server can send to the address. Any other address is only a login name.
    package var isMailable: Bool { MailboxAddress(raw) != nil }

    /// The address without a tag after `+`, which usually does not change the mailbox.
    fileprivate var mailbox: String {
        String(raw.prefix { $0 != "+" && $0 != "@" }) + raw.drop { $0 != "@" }
    }
}
