import Credentials
import GatewayCore
package import Homeserver
package import Localization
package import MatrixModel
import Primitives
package import Queries

/// A service that sends invitations and first sign-in links by email.
package struct InvitationMailer: Sendable {
    /// The result of sending one sign-in link.
    package enum Outcome: Sendable {
        case queued
        /// An earlier email to the same address has not expired.
        case alreadySent
        /// The account has no usable address, is locked or is in use.
        case skipped
    }

    private let accounts: AccountService
    private let language: PageLanguage?
    private var gateway: Gateway { accounts.gateway }

    /// - Parameter language: The language of the emails, or nil for the organisation's default.
    package init(_ accounts: AccountService, language: PageLanguage?) {
        self.accounts = accounts
        self.language = language
    }

    private var expiry: WallTime {
        gateway.time.adding(
            milliseconds: AccountAdministration.invitationLifetime
        )
    }

    /// Sends the first sign-in link of an account.
    ///
    /// - Parameter again: Whether to send a link even if an earlier one has not expired.
    /// - Parameter makeLink: Returns the link, or nil if the account is in use.
    package func sendSignInLink(
        to account: AccountView,
        again: Bool,
        makeLink: () async throws -> String?
    ) async throws -> Outcome {
        guard account.locks.isEmpty, let address = try recipient(of: account) else {
            return .skipped
        }
        let (user, issued) = (account.userID, IssuedCredentials(gateway.commands))
        let usesSSO = try !account.factors().identities.isEmpty
        // The marker is stored with the hashes of the user's links, and expires with its link. It
        // changes when a restore or a change of the account revokes the link.
        let timeline = gateway.reading.settings.timelineNumber
        let name = accounts.oauth.externalNames.name(
            of: "\(user) \(address.raw) \(account.passwordVersion) \(usesSSO) \(timeline)",
            at: "invitation email"
        )
        let marker = CredentialHash(.accountLink, of: user, name.utf8)
        if !again, try await issued.hasIssued(marker) { return .alreadySent }
        // A link must not go to an address that was replaced or blocked after the account was read.
        guard let link = try await makeLink(), let latest = try await gateway.account(user),
            try recipient(of: latest) == address
        else { return .skipped }
        let id = again ? nil : CommandID(of: Array(name.utf8))
        try await send(link, to: address, for: user, usesSSO: usesSSO, id: id)
        try await issued.recordIssue(of: marker, until: expiry)
        return .queued
    }

    private func recipient(of account: AccountView) throws -> EmailAddress? {
        // A recovery removes the password, so an account can await its first sign-in again.
        guard let text = try account.unblockedEmail() else { return nil }
        return EmailAddress(text).flatMap { $0.isMailable ? $0 : nil }
    }

    /// Sends the link of an invitation.
    package func sendInvitation(
        _ link: String,
        to address: EmailAddress,
        for user: UserID,
        in region: String? = nil
    ) async throws {
        // The message reserves the account's key, which belongs to one partition.
        let gateway = accounts.gateway
        _ = try await gateway.placeAccount(user, in: AccountRegions(gateway).parse(region))
        try await send(link, to: address, for: user, usesSSO: false, id: nil)
    }

    private func send(
        _ link: String,
        to address: EmailAddress,
        for user: UserID,
        usesSSO: Bool,
        id: CommandID?
    ) async throws {
        let mailer = Mailer(accounts)
        let language = try await mailer.language(of: user, fallback: self.language)
        let days = AccountAdministration.invitationDays
        let validity = language.t(
            "The link works once and expires in \(days) days. Do not forward this email."
        )
        let content = EmailContent(
            language: language,
            subject: language.t("Join the chat of \(mailer.organisation)"),
            paragraphs: [
                language.t(
                    "\(mailer.organisation) invites you to its chat, which you can use on your computer and your phone."
                ),
                usesSSO
                    ? language.t("Sign in with your usual work account. You need no new password.")
                    : language.t(
                        "Your username is \(String(user.localpart)). Choose a password to get started."
                    ),
            ],
            button: .init(
                usesSSO ? language.t("Sign in") : language.t("Set up your account"),
                url: QueuedInvitationLink(accounts: accounts).inactiveCopy(of: link)
            ),
            notes: usesSSO ? [] : [validity]
        )
        try await mailer.send(
            content,
            to: address,
            about: user,
            kind: .invitation,
            until: expiry,
            id: id
        )
    }
}
