/// The result of `email.status`.
package struct EmailStatusResponse: Codable, Sendable {
    /// The purpose of a message.
    package enum Kind: String, AdminChoice {
        case passwordReset = "password_reset"
        case verification
        case securityNotice = "security_notice"
        case invitation
        case digest
    }

    /// The reason why a message was not delivered.
    package enum Reason: String, AdminChoice {
        case refused
        case expired
        /// The SMTP server has rejected the message temporarily, and it is still in the queue.
        case deferred
    }

    /// A message that was not delivered.
    package struct Failure: Codable, Sendable {
        package let userID: String
        package let kind: Kind
        package let reason: Reason
        /// The SMTP reply code of the last attempt.
        package let replyCode: Int64?
        package let queuedAt: Int64

        package init(userID: String, kind: Kind, reason: Reason, replyCode: Int64?, queuedAt: Int64)
        {
            (self.userID, self.kind, self.reason) = (userID, kind, reason)
            (self.replyCode, self.queuedAt) = (replyCode, queuedAt)
        }
    }

    /// Whether this node can queue email.
    package let available: Bool
    /// The number of messages in the queue.
    package let waiting: Int64
    /// The time at which the oldest waiting message was queued.
    package let oldestQueuedAt: Int64?
    /// The number of failures in the last seven days.
    package let failed: Int64
    /// The newest 1,000 failures, newest first.
    package let failures: [Failure]

    package init(available: Bool, waiting: Int64, oldestQueuedAt: Int64?, failures: [Failure]) {
        (self.available, self.waiting, self.oldestQueuedAt) = (available, waiting, oldestQueuedAt)
        failed = Int64(failures.count)
        self.failures = Array(failures.sorted { $0.queuedAt > $1.queuedAt }.prefix(1_000))
    }
}
