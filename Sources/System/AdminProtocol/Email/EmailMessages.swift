extension EmailStatusResponse {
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

    package init(available: Bool, waiting: Int64, oldestQueuedAt: Int64?, failures: [Failure]) {
        (self.available, self.waiting, self.oldestQueuedAt) = (available, waiting, oldestQueuedAt)
        failed = Int64(failures.count)
        self.failures = Array(failures.sorted { $0.queuedAt > $1.queuedAt }.prefix(1_000))
    }
}
