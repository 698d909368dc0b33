import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

extension AdminCommands {
    /// Returns the length of the email queue and the messages that have failed.
    func emailStatus() throws -> EmailStatusResponse {
        let queue = try waiting { [gateway] in
            try await gateway.reading.latestOfAccounts().queuedEmails()
        }
        let times = queue.filter(\.isWaiting).map { Int64($0.header.queuedAt.milliseconds) }
        let failures = queue.filter { !$0.isWaiting || $0.progress.replyCode != nil }.map { email in
            let kind: EmailStatusResponse.Kind =
                switch email.header.kind {
                case .passwordReset: .passwordReset
                case .verification: .verification
                case .securityNotice: .securityNotice
                case .invitation: .invitation
                case .digest: .digest
                }
            return EmailStatusResponse.Failure(
                userID: email.id.userID.raw,
                kind: kind,
                reason: email.isWaiting
                    ? .deferred : email.progress.state == .refused ? .refused : .expired,
                replyCode: email.progress.replyCode.map { Int64(clamping: $0) },
                queuedAt: Int64(email.header.queuedAt.milliseconds)
            )
        }
        return EmailStatusResponse(
            available: Mailer(accountService).isAvailable,
            waiting: Int64(times.count),
            oldestQueuedAt: times.min(),
            failures: failures
        )
    }
}
