package import Configuration
import GatewayCore
import Homeserver
import Localization
import MatrixModel
package import Platform
import Primitives
import Projections
import Queries

/// A service that emails users about the mentions and direct messages that they have not read. The
/// leader of each partition serves the partition's users.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the job's queue.
package final class EmailDigest: @unchecked Sendable {
    /// Older messages are never listed, for example when email is first enabled.
    private static let ageMaxMilliseconds = millisecondsPerDay / 2
    private static let roomsMax = 10

    private let accounts: AccountService
    private let leadership: Leadership
    /// The time for which a message must stay unread, normally 15 minutes.
    private let delayMilliseconds: UInt64
    /// The time up to which each user had missed nothing. It only saves work.
    private var checkedUntil: [UserID: WallTime] = [:]

    private var gateway: Gateway { accounts.gateway }
    private var configuration: Configuration { gateway.policies.current.configuration }
    /// The minimum time between two digests for one user, normally four hours.
    private var intervalMilliseconds: UInt64 { 16 * delayMilliseconds }

    package init(
        _ accounts: AccountService,
        _ leadership: Leadership,
        _ testing: Configuration.Testing
    ) {
        self.accounts = accounts
        self.leadership = leadership
        delayMilliseconds = UInt64(testing.digestDelayMilliseconds)
    }

    /// The job that queues the digests that are due.
    package var job: Job {
        Job("email-digest", every: .milliseconds(delayMilliseconds / 3), work: check)
    }

    private func check(_ run: JobRun) throws {
        let partitions = leadership.partitions.filter(gateway.node.accountPartitions.contains)
        guard !partitions.isEmpty, Mailer(accounts).isAvailable,
            configuration.server.emailDigest != .disabled, gateway.settings.oauth != nil
        else { return }
        let end = gateway.time.subtracting(milliseconds: delayMilliseconds)
        // The original server may have sent digests that a restored log does not record.
        let restoredAt = try gateway.waiting { [gateway] in
            try await gateway.reading.latestOfAll(.confirmedIfReachable).lastRestoreTime()
        }
        let start = max(restoredAt, end.subtracting(milliseconds: Self.ageMaxMilliseconds))
        checkedUntil = checkedUntil.filter { $0.value > start }
        var scan = MissedMessageScan(before: end)
        for partition in partitions {
            for user in try gateway.reading.localView().usersWithEmail(in: partition) {
                run.attempt {
                    try sendDigest(to: user, from: checkedUntil[user] ?? start, to: end, &scan)
                }
            }
        }
    }

    private func sendDigest(
        to user: UserID,
        from start: WallTime,
        to end: WallTime,
        _ scan: inout MissedMessageScan
    ) throws {
        let view = gateway.reading.localView()
        guard let account = try view.account(user), account.locks.isEmpty, try account.hasSignedIn
        else { return }
        let state = try account.emailDigest()
        guard state.isSubscribed,
            end.milliseconds(since: state.coveredUntil) >= intervalMilliseconds
        else { return }
        let since = max(start, state.coveredUntil, try account.emailRow().setAt)
        let missed = try scan.missed(by: user, since: since, in: view)
        guard !missed.isEmpty, let address = try account.email().flatMap({ EmailAddress($0) })
        else {
            return checkedUntil[user] = end
        }
        try gateway.waiting { [self] in
            let mailer = Mailer(accounts)
            let content = content(missed, for: account, view, try await mailer.language(of: user))
            let expiry = end.adding(milliseconds: millisecondsPerDay)
            try await mailer.send(content, to: address, about: user, kind: .digest, until: expiry) {
                var next = state
                next.coveredUntil = end
                return .setEmailDigest(
                    SetEmailDigest(of: user, from: state, to: next, queueing: $0)
                )
            }
        }
    }

    private func content(
        _ missed: [MissedMessages],
        for account: AccountView,
        _ view: ReadView,
        _ language: PageLanguage
    ) -> EmailContent {
        var list = missed.prefix(Self.roomsMax).map { item($0, view, language) }
        if missed.count > list.count {
            list.append(.init(language.t("Other conversations: \(missed.count - list.count)")))
        }
        let token = DigestSubscriptions(accounts).token(for: account)
        let organisation = Mailer(accounts).organisation
        return EmailContent(
            language: language,
            subject: language.t("Unread messages at \(organisation)"),
            paragraphs: [language.t("These conversations are waiting for you in the chat.")],
            list: list,
            button: configuration.webClient.url.map { .init(language.t("Open chat"), url: $0) },
            notes: [language.t("Account: \(account.userID.raw)")],
            unsubscribeURL: gateway.pageURL("unsubscribe").map { $0 + "?token=" + token }
        )
    }

    private func item(
        _ missed: MissedMessages,
        _ view: ReadView,
        _ language: PageLanguage
    ) -> EmailContent.Item {
        let (details, count) = (view.details(of: missed.newest), missed.count)
        // The sender chooses the display name, so the ID must accompany it.
        let id = missed.newest.sender.raw
        let sender = details.senderName.map { "\(NoticeText.sanitized($0)) (\(id))" } ?? id
        guard !missed.newest.isInvitation else {
            return .init(language.t("\(sender) invited you to a direct chat"))
        }
        let room =
            (details.roomName ?? details.roomAlias).map(NoticeText.sanitized)
            ?? language.t("Group chat")
        let title =
            missed.isDirect
            ? language.t("1 direct message", plural: "\(count) direct messages", count: count)
            : room + " · " + language.t("1 mention", plural: "\(count) mentions", count: count)
        let text = configuration.server.emailDigest == .withText ? missed.text : nil
        return .init(title, detail: sender + (text.map { language.t(": “\($0)”") } ?? ""))
    }
}
