import Accounts
import Alerting
package import Configuration
package import Egress
import GatewayCore
import Homeserver
import Localization
package import Logging
import Observability
package import Platform
import Primitives
import Synchronization

/// The sender of alerts by email. It bypasses the mail queue, which needs a quorum.
///
/// A notification counts as delivered once one address has accepted it, so that a refused address
/// does not block later notifications. This node retries the other addresses from memory.
package final class AlertMailer: Sendable {
    private static let deferredMax = 100

    private let client: SMTPClient
    private let server: Configuration.Server
    private let logger: Logger
    private let deferred = Mutex<[MIMEMessage]>([])

    /// Returns nil if email is not configured.
    package init?(_ configuration: Configuration, _ logger: Logger) {
        guard let client = SMTPClient(configuration) else { return nil }
        self.client = client
        self.logger = logger
        server = configuration.server
    }

    /// Sends a notification to every address, and throws if none has accepted it.
    func send(
        _ notification: AlertNotification,
        to recipients: [EmailAddress],
        _ branding: Branding,
        _ run: JobRun
    ) throws {
        let text = notification.text(server: server.name) { readableUTC($0) }
        let lines = text.split(separator: "\n").map(String.init)
        let content = EmailContent(
            language: .english,
            subject: lines[0],
            paragraphs: Array(lines.dropFirst()),
            button: server.publicBaseURL.map { .init("View alerts", url: $0 + "/console/alerts") }
        )
        let messages = recipients.enumerated().map { index, address in
            content.message(
                to: address,
                id: "\(notification.id).\(index)",
                date: .now,
                branding: branding
            )
        }
        let failed = attempt(messages, run)
        if let first = failed.first, failed.count == messages.count { throw first.failure }
        for (_, failure) in failed {
            logger.log(
                .warning,
                "cannot email an alert to one of its addresses",
                [.reason: LogValue(failure.description)]
            )
        }
        retryLater(failed)
    }

    /// Returns the job that retries single addresses for up to one day.
    package func retryJob(every interval: Duration) -> Job {
        Job("alert-email-retry", every: interval) { [self] run in
            let oldest = WallTime.now.subtracting(milliseconds: millisecondsPerDay)
            let messages = deferred.withLock { exchange(&$0, with: []) }
            let failed = attempt(messages.filter { $0.date > oldest }, run)
            retryLater(failed)
            if let first = failed.first { throw first.failure }
        }
    }

    /// A message that the server has not accepted.
    package typealias Failed = (message: MIMEMessage, failure: SMTPFailure)

    /// Sends messages until the server fails, and returns those that were not accepted.
    package func attempt(_ messages: [MIMEMessage], _ run: JobRun) -> [Failed] {
        defer { client.disconnect() }
        var failed: [Failed] = []
        for message in messages {
            do throws(SMTPFailure) {
                if let last = failed.last?.failure, last.scope == .server { throw last }
                try client.send(message) { run.isCancelled }
            } catch { failed.append((message, error)) }
        }
        return failed
    }

    /// Leaves the messages that can still succeed to the job.
    package func retryLater(_ failed: [Failed]) {
        let messages = failed.filter { $0.failure.scope != .recipientPermanent }.map(\.message)
        deferred.withLock { $0 = Array(($0 + messages).suffix(Self.deferredMax)) }
    }
}
