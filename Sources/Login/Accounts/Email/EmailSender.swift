import Commands
import Dispatch
import Egress
import GatewayCore
import Homeserver
package import Logging
import MatrixModel
package import Observability
package import Platform
import Primitives
import Projections
import Queries

/// The job that delivers the email queue to the SMTP server, as `EmailSchedule` directs.
///
/// The leader of the control partition sends first. The leaders of other partitions take overdue
/// messages, because that node may lack email settings or a route to the SMTP server. A node that
/// leads nothing, such as a warm standby, sends nothing.
///
/// If a node fails between the claim and the outcome of an attempt, the message can arrive twice,
/// with the same `Message-ID`. The order is: password resets, address verifications, security
/// notices, invitations and digests. Security notices have no rate limit in the queue, because an
/// intruder could use it to suppress a warning.
package final class EmailSender: Sendable {
    private struct State {
        var schedule: EmailSchedule
        /// An error of a worker, which the next run reports.
        var error: (any Error)?
        var isStopping = false
        /// The time of the last attempt, if it found the server unusable.
        var failedAt: MonotonicTime?
    }

    /// The number of attempts for which a missing wrap key may still be on its way to this node.
    private static let unreadableAttemptsMax: UInt64 = 3

    private let gateway: Gateway
    private let links: QueuedInvitationLink
    private let leadership: Leadership
    private let metrics: Metrics
    private let logger: Logger
    private let state: Shared<State>
    private let workers: WorkerPool
    private let inFlight = DispatchGroup()
    private let isCancelled = Shared(false)
    private let nextWarning = Shared(MonotonicTime.zero)

    package init(
        _ accounts: AccountService,
        _ leadership: Leadership,
        _ metrics: Metrics,
        _ logger: Logger
    ) {
        (gateway, self.leadership) = (accounts.gateway, leadership)
        links = QueuedInvitationLink(accounts: accounts)
        (self.metrics, self.logger) = (metrics, logger)
        let (timeline, canSend) = (
            gateway.reading.settings.timelineNumber, gateway.settings.smtp != nil
        )
        state = Shared(State(schedule: EmailSchedule(timelineNumber: timeline, canSend: canSend)))
        workers = WorkerPool(name: "email", threads: canSend ? EmailSchedule.inFlightMax : 1)
        metrics.gauge(.emailsWaiting) { [state] in
            Double(state.withLock { $0.schedule.waitingCount })
        }
        for outcome in EmailSchedule.Outcome.allCases {
            _ = metrics.counter(.emailAttempts, outcome.rawValue)
        }
        _ = metrics.counter(.emailsExpired)
    }

    /// The job that reads the queue and starts the due messages.
    package var job: Job { Job("email", every: .seconds(1), work: step, finish: stop) }

    /// The evidence for the alert about failing delivery, or nil if there is none.
    package var problem: String? { state.withLock { $0.schedule.problem(now: .now) } }

    /// The evidence that this node fails as the primary sender, even if others empty the queue.
    package var primaryProblem: String? {
        guard let failedAt = state.withLock({ $0.failedAt }),
            .now < failedAt.adding(milliseconds: 240_000), leadership.leads(.control)
        else { return nil }
        return "The node cannot use the SMTP server, so other nodes send its messages."
    }

    private func step(_ run: JobRun) throws {
        let (start, led, time) = (MonotonicTime.now, leadership.partitions, gateway.time)
        let queue =
            led.isEmpty
            ? []
            : try gateway.reading.localView().queuedEmails().filter {
                gateway.reading.isReachable($0.id.userID)
            }
        let (error, isIdle) = state.withLock { state in
            // After a failed attempt, the nodes that may reach the server get a head start.
            let limit = time.subtracting(milliseconds: state.failedAt == nil ? 0 : 2_000)
            state.schedule.update(queue, isPrimary: led.contains(.control), at: limit)
            return (state.error.take(), state.schedule.isIdle)
        }
        // Reading a long queue must not take more than a tenth of the time.
        let pause: UInt64 = gateway.settings.smtp == nil ? 10_000 : 500
        run.runAgain(
            after: .milliseconds(max(pause, MonotonicTime.now.milliseconds(since: start) * 10))
        )
        if isIdle { gateway.settings.smtp?.disconnect() }
        startDueMessages()
        if let error { throw error }
    }

    /// Gives the messages in flight a moment to finish, so that a restart repeats none of them.
    private func stop() {
        state.withLock { $0.isStopping = true }
        _ = inFlight.wait(timeout: .now() + .milliseconds(1_500))
        isCancelled.withLock { $0 = true }
        workers.stop()
    }

    private func startDueMessages() {
        let time = gateway.time
        state.withLock { state in
            while !state.isStopping, let next = state.schedule.start(at: time, now: .now) {
                inFlight.enter()
                workers.submit { [self] in handle(next.email, next.progress) }
            }
        }
    }

    private func handle(_ due: QueuedEmail, _ progress: EmailProgress) {
        var email = due
        var outcome: EmailSchedule.Outcome?
        do {
            try advance(&email, to: progress)
            if email.isWaiting {
                let result = try attempt(&email)
                outcome = result.outcome
                try advance(&email, to: result.progress)
            }
        } catch {
            // A conflict means that this replica was behind, or that another node was faster.
            if (error as? MatrixError) != .changedMeanwhile { state.withLock { $0.error = error } }
        }
        if let outcome { metrics.counter(.emailAttempts, outcome.rawValue).add() }
        state.withLock {
            $0.schedule.finish(due, outcome, now: .now)
            if let outcome { $0.failedAt = outcome == .unavailable ? .now : nil }
        }
        startDueMessages()
        inFlight.leave()
    }

    private func advance(_ email: inout QueuedEmail, to progress: EmailProgress) throws {
        let command = AdvanceEmail(email, to: progress)
        let partition = gateway.node.partition(of: email.id.userID)
        _ = try gateway.waiting { [gateway] in
            try await gateway.commands.perform(.advanceEmail(command), in: partition)
        }
        email.progress = progress
        if progress.state == .expired { metrics.counter(.emailsExpired).add() }
    }

    /// Sends a claimed message. The outcome is nil if the message is unreadable or obsolete.
    private func attempt(
        _ email: inout QueuedEmail
    ) throws -> (outcome: EmailSchedule.Outcome?, progress: EmailProgress) {
        let bytes = try gateway.waiting { [gateway, email] in
            try await gateway.reading.latest([email.id.userID]).plaintext(ofEmail: email.id)
        }
        let discarded = EmailProgress(.discarded, attempts: 0, dueAt: .zero)
        guard let bytes, let smtp = gateway.settings.smtp else { return (nil, discarded) }
        guard let payload = try EmailPayload.decode(bytes, unwrap: gateway.node.keys.unwrap) else {
            let isLost = email.progress.attempts >= Self.unreadableAttemptsMax
            return (nil, isLost ? email.expired(at: gateway.time) : email.progress)
        }
        guard try isCurrent(email, to: payload.address) else { return (nil, discarded) }
        var content = payload.content
        if email.header.kind == .invitation, let button = content.button, let url = button.url {
            let active = try gateway.waiting { [links, email] in
                try await links.activate(url, of: email.id.userID)
            }
            content.button = EmailContent.Button(button.label, url: active)
        }
        let message = content.message(
            to: payload.address,
            id: "\(email.header.queuedAt.milliseconds).\(String(email.id.number, radix: 16))",
            date: email.header.queuedAt,
            branding: gateway.policies.current.branding
        )
        var (claimed, isRenewable) = (email, true)
        defer { email = claimed }
        do throws(SMTPFailure) {
            try smtp.send(message) { [self] in
                // The transfer continues without a claim, because the server may have the message.
                if isRenewable, let renewed = claimed.renewedClaim(at: gateway.time) {
                    isRenewable = (try? advance(&claimed, to: renewed)) != nil
                }
                return isCancelled.withLock { $0 }
            }
            return (.sent, email.progress(after: .sent, replyCode: nil, at: gateway.time))
        } catch {
            warn(of: error)
            let outcome: EmailSchedule.Outcome =
                switch error.scope {
                case .server: .unavailable
                case .recipientTemporary: .deferred
                case .recipientPermanent: .refused
                }
            let code = error.replyCode.flatMap { $0 > 0 ? UInt64($0) : nil }
            return (outcome, email.progress(after: outcome, replyCode: code, at: gateway.time))
        }
    }

    /// Returns whether a message still applies after its time in the queue.
    private func isCurrent(_ email: QueuedEmail, to address: EmailAddress) throws -> Bool {
        let (user, kind) = (email.id.userID, email.header.kind)
        switch kind {
        case .securityNotice, .verification: return true
        case .passwordReset, .invitation, .digest: break
        }
        // The local replica is current, because the message has just been read from it.
        guard let account = try gateway.reading.localView().account(user) else {
            return try gateway.waiting { [gateway] in
                try await gateway.reading.latestAccess().invitation(of: user) != nil
            }
        }
        guard kind == .digest else { return try account.unblockedEmail() == address.raw }
        guard try account.email() == address.raw else { return false }
        return try account.locks.isEmpty && account.emailDigest().isSubscribed
    }

    /// Logs a failure, at most once per minute.
    private func warn(of failure: SMTPFailure) {
        nextWarning.withLock { next in
            guard MonotonicTime.now >= next else { return }
            next = MonotonicTime.now.adding(milliseconds: 60_000)
            logger.log(.warning, "email not sent", [.status: LogValue(failure.description)])
        }
    }
}
