import MatrixModel
package import Primitives

/// The rules by which one node chooses the queued emails that it handles next.
package struct EmailSchedule: Sendable {
    /// The result of an attempt to send a message.
    package enum Outcome: String, Sendable, CaseIterable {
        case sent
        /// The SMTP server has rejected this message permanently.
        case refused
        /// The SMTP server has rejected this message temporarily.
        case deferred
        /// The SMTP server is unreachable or accepts no messages.
        case unavailable
    }

    /// The maximum number of messages in flight, including slow ones.
    package static let inFlightMax = 8
    /// The usual number of messages in flight. Mail providers permit only a few connections.
    private static let activeMax = 2
    /// The number of places that only requested messages may use.
    private static let reservedCount = 2
    /// The time after which a message in flight no longer counts as active.
    private static let slowMilliseconds: UInt64 = 1_000
    /// The time for which a due message is left to the primary sender.
    private static let takeoverMilliseconds: UInt64 = 20_000
    /// The number of users in a row whose messages must be rejected before that is a `problem`.
    private static let rejectionsMax = 5

    private let timelineNumber: UInt64
    private let canSend: Bool
    private var isPrimary = false
    /// The due messages. The last one is next.
    private var due: [QueuedEmail] = []
    /// The start of each message in flight. A user has at most one.
    private var inFlight: [UserID: MonotonicTime] = [:]
    /// The consecutive failures of the SMTP server, and the time of the last one.
    private var outage: (count: UInt64, last: MonotonicTime)?
    /// The users whose messages were rejected since the last delivery.
    private var rejections: (users: Set<UserID>, last: MonotonicTime) = ([], .zero)
    /// The number of waiting messages in the cluster.
    package private(set) var waitingCount = 0

    /// - Parameter canSend: Whether the node has email settings. Otherwise it only removes entries.
    package init(timelineNumber: UInt64, canSend: Bool) {
        (self.timelineNumber, self.canSend) = (timelineNumber, canSend)
    }

    /// Whether no message is due or in flight.
    package var isIdle: Bool { due.isEmpty && inFlight.isEmpty }

    /// Replaces the known entries of the queue.
    ///
    /// - Parameter isPrimary: Whether this node sends first. Other nodes take overdue messages,
    ///   and compete for repeated attempts, because the primary may lack a route to the server.
    package mutating func update(_ queue: [QueuedEmail], isPrimary: Bool, at time: WallTime) {
        self.isPrimary = isPrimary
        waitingCount = queue.count(where: \.isWaiting)
        if waitingCount == 0 { outage = nil }
        let limit = time.subtracting(milliseconds: isPrimary ? 0 : Self.takeoverMilliseconds)
        // In an outage, the messages take turns, because one of them could be the cause.
        let ignoresKind = outage != nil
        func rank(_ email: QueuedEmail) -> (UInt8, WallTime) {
            (ignoresKind ? 0 : email.header.kind.rawValue, email.progress.dueAt)
        }
        due = queue.filter { $0.progress.dueAt <= ($0.progress.attempts > 0 ? time : limit) }
            .sorted { rank($0) > rank($1) }
    }

    /// Returns the next message and the progress to commit, or nil if nothing may start now.
    ///
    /// If the new state is `waiting`, the commit claims the message, and the caller then sends it.
    /// The caller must call `finish` in any case.
    package mutating func start(
        at time: WallTime,
        now: MonotonicTime
    ) -> (email: QueuedEmail, progress: EmailProgress)? {
        let active = inFlight.values.count { now < $0.adding(milliseconds: Self.slowMilliseconds) }
        let activeMax = isPrimary && outage == nil ? Self.activeMax : 1
        guard active < activeMax, inFlight.count < Self.inFlightMax else { return nil }
        let resumption = outage.map {
            $0.last.adding(
                milliseconds: Backoff(from: 500, to: 15_000).delay(afterFailures: $0.count)
            )
        }
        let maySend = canSend && now >= resumption ?? now
        let isNearlyFull = inFlight.count >= Self.inFlightMax - Self.reservedCount
        for index in due.indices.reversed() {
            let email = due[index]
            let progress = email.nextProgress(at: time, timelineNumber: timelineNumber)
            guard maySend || progress.state != .waiting,
                email.header.kind.isRequested || !isNearlyFull,
                inFlight[email.id.userID] == nil
            else { continue }
            inFlight[email.id.userID] = now
            return (due.remove(at: index), progress)
        }
        return nil
    }

    /// Records that a message is no longer in flight. `outcome` is nil if there was no attempt.
    package mutating func finish(_ email: QueuedEmail, _ outcome: Outcome?, now: MonotonicTime) {
        inFlight[email.id.userID] = nil
        guard let outcome else { return }
        outage = outcome == .unavailable ? ((outage?.count ?? 0) + 1, now) : nil
        switch outcome {
        case .sent: rejections.users = []
        case .refused, .deferred:
            if rejections.users.count < Self.rejectionsMax {
                rejections.users.insert(email.id.userID)
            }
            rejections.last = now
        case .unavailable: break
        }
    }

    /// Returns the evidence for the alert about failing delivery, or nil if there is none.
    package func problem(now: MonotonicTime) -> String? {
        if !canSend, due.contains(where: \.isWaiting) {
            return "The node has no email settings. Waiting messages: \(waitingCount)."
        }
        if let outage, now < outage.last.adding(milliseconds: 240_000) {
            return "The SMTP server accepts no email. Waiting messages: \(waitingCount)."
        }
        guard rejections.users.count >= Self.rejectionsMax,
            now < rejections.last.adding(milliseconds: 3_600_000)
        else { return nil }
        return "The SMTP server has rejected the last \(Self.rejectionsMax) recipients."
    }
}

extension QueuedEmail {
    /// The time after which a message is due again if its sender records no outcome.
    private static let claimMilliseconds: UInt64 = 30_000
    /// The time for which a failure is listed.
    private static let failureMilliseconds = 7 * millisecondsPerDay

    /// Returns the progress of a claimed message after an attempt.
    package func progress(
        after outcome: EmailSchedule.Outcome,
        replyCode: UInt64?,
        at time: WallTime
    ) -> EmailProgress {
        let attempts = progress.attempts
        let (state, pause): (EmailProgress.State, UInt64) =
            switch outcome {
            case .sent: (.sent, 0)
            case .refused: (.refused, Self.failureMilliseconds)
            case .deferred:
                (.waiting, Backoff(from: 5_000, to: 900_000).delay(afterFailures: attempts))
            case .unavailable:
                (.waiting, Backoff(from: 1_000, to: 30_000).delay(afterFailures: attempts))
            }
        let dueAt = time.adding(milliseconds: pause)
        return EmailProgress(state, attempts: attempts, dueAt: dueAt, replyCode: replyCode)
    }

    /// Returns the progress that extends the claim of a slow attempt, or nil if it is too early.
    package func renewedClaim(at time: WallTime) -> EmailProgress? {
        var next = progress
        next.dueAt = time.adding(milliseconds: Self.claimMilliseconds)
        return next.dueAt > progress.dueAt.adding(milliseconds: Self.claimMilliseconds / 3)
            ? next : nil
    }

    /// Returns the progress of a message that can no longer be sent.
    package func expired(at time: WallTime) -> EmailProgress {
        var next = progress
        (next.state, next.dueAt) = (.expired, time.adding(milliseconds: Self.failureMilliseconds))
        return next
    }

    fileprivate func nextProgress(at time: WallTime, timelineNumber: UInt64) -> EmailProgress {
        var next = progress
        guard isWaiting, header.timelineNumber == timelineNumber else {
            next.state = .discarded
            return next
        }
        guard time < header.expiresAt else { return expired(at: time) }
        next.attempts += 1
        next.dueAt = time.adding(milliseconds: Self.claimMilliseconds)
        return next
    }
}
