import Accounts
import AuditLog
import GatewayCore
import Homeserver
import Keyspace
import Logging
import MatrixModel
import Observability
import Platform
import Primitives
import Queries

/// The delivery loop of one integration, with one transaction in flight.
///
/// Each transaction is committed to the cursor before it is sent, and the next commit acknowledges
/// it. After an error other than a failed delivery, the loop starts again from the stored cursor.
struct DeliveryWorker {
    /// The services that all workers share.
    struct Context: Sendable {
        let accounts: AccountService
        let logger: Logger
        let attempts: Observability.Counter
        let failures: Observability.Counter
        let gaps: Observability.Counter
    }

    /// The channel through which the change feed wakes a worker.
    struct Signals: Sendable {
        let watch: DeliveryWatch
        private let channel = AsyncStream.makeStream(
            of: Void.self,
            bufferingPolicy: .bufferingNewest(1)
        )

        init(_ watch: DeliveryWatch) { self.watch = watch }

        func wake() { channel.continuation.yield() }

        /// Returns after a call of `wake`, or when the task is cancelled.
        func wait() async { for await _ in channel.stream { return } }
    }

    private static let firstPauseMilliseconds: UInt64 = 250
    private static let pauseMillisecondsMax: UInt64 = 60_000
    private static let retryAfterSecondsMax = 3_600
    private static let reasonBytesMax = 256
    /// The number of retries, in about 30 seconds, after which an unreadable event is skipped.
    private static let readRetriesMax = 7
    /// The number of attempts, in about 30 seconds, that a resumed integration has before it can be
    /// paused again.
    private static let attemptsBeforePause = 8
    /// The delay after which the cursor is stored if only ignored events have moved it.
    private static let checkpointMilliseconds: UInt64 = 10_000
    /// The minimum interval between two reports of a gap, or of a new reason for the same outage.
    private static let reportMilliseconds: UInt64 = 600_000

    private var integration: Integration
    private let subscriber: any Subscriber
    private let signals: Signals
    private let context: Context
    private var progress: DeliveryProgress
    /// The time at which the scan's position must be stored, or nil if it has not moved.
    private var checkpointAt: MonotonicTime?
    private var reasonStoredAt = MonotonicTime.now

    private var gateway: Gateway { context.accounts.gateway }
    private var bot: UserID { integration.row.account }
    private var name: LogValue { LogValue(integration.row.name) }

    /// Delivers events until the task is cancelled.
    static func run(
        _ integration: Integration,
        _ subscriber: any Subscriber,
        _ signals: Signals,
        _ context: Context
    ) async {
        let reading = context.accounts.gateway.reading
        var (restarts, revision) = (0, UInt64.zero)
        while !Task.isCancelled {
            do {
                if let progress = try await reading.deliveryProgress(
                    of: integration.row,
                    signals.watch
                ) {
                    if progress.cursor.revision != revision { restarts = 0 }
                    revision = progress.cursor.revision
                    var worker = DeliveryWorker(
                        integration: integration,
                        subscriber: subscriber,
                        signals: signals,
                        context: context,
                        progress: progress
                    )
                    try await worker.deliverAll()
                }
            } catch {
                // A few errors are normal while partitions elect their leaders.
                if restarts == attemptsBeforePause, !Task.isCancelled {
                    context.logger.log(
                        .warning,
                        "cannot advance the delivery to an integration; retrying",
                        [.name: LogValue(integration.row.name), .reason: LogValue("\(error)")]
                    )
                }
            }
            // The pause stays short, because the cause is in the cluster and not in the receiver.
            try? await Task.sleep(for: .milliseconds(pause(after: min(restarts / 4, 3))))
            restarts += 1
        }
    }

    private static func pause(after failures: Int) -> UInt64 {
        min(firstPauseMilliseconds << min(failures, 16), pauseMillisecondsMax)
    }

    /// Returns when the scan or the integration's state must be loaded again.
    private mutating func deliverAll() async throws {
        // The transaction of an earlier leader can name events that this node has not applied yet.
        var isCurrent = false
        while true {
            if !progress.cursor.pending.isEmpty {
                guard try await deliverPending(isCurrent: isCurrent) else { return }
            }
            guard try await beginNextTransaction() else { return }
            isCurrent = true
        }
    }

    // MARK: Reading

    /// Acknowledges the pending transaction, waits for events and commits the next transaction.
    ///
    /// - Returns: False if the scan is no longer valid.
    private mutating func beginNextTransaction() async throws -> Bool {
        let limit = min(subscriber.eventsPerTransaction, DeliveryCursor.pendingEventsMax)
        var retries = 0
        while true {
            try Task.checkCancellation()
            guard progress.scan.update(from: signals.watch) else { return false }
            if let local = gateway.integrations.all.first(where: { $0.id == integration.id }) {
                integration = local
            }
            let batch = try progress.scan.step(
                in: gateway.reading.localView(),
                limit: limit,
                skipsUnreadable: retries >= Self.readRetriesMax
            ) { [subscriber, integration] in subscriber.wants($0, for: integration) }
            var cursor = progress.cursor
            (cursor.pending, cursor.failure) = (batch.events.map(\.location), nil)
            if batch.hasGap { try await reportGap(in: &cursor) }
            if !cursor.pending.isEmpty {
                let history = String(progress.historyID, radix: 16)
                cursor.transactionID = "\(history)-\(cursor.revision + 1)"
            }
            if cursor != progress.cursor || checkpointAt ?? .distantFuture <= .now {
                try await commit(cursor)
            } else if batch.examinedCount > 0, checkpointAt == nil {
                let time = MonotonicTime.now.adding(milliseconds: Self.checkpointMilliseconds)
                checkpointAt = time
                gateway.timers.schedule(at: time) { [signals] in signals.wake() }
            }
            if !cursor.pending.isEmpty { return true }
            if batch.examinedCount > 0 { retries = 0 }
            if batch.isBlocked {
                try await awaitKeys(&retries)
                continue
            }
            guard try await deliverEphemeralEvents() else { return false }
            if progress.scan.hasWork || progress.scan.hasEphemeralWork {
                await Task.yield()
            } else {
                // A timer detects the timeout of a typing notification.
                let cancelTimer =
                    progress.scan.awaitsTypingTimeout
                    ? gateway.timers.schedule(afterMilliseconds: 1_000) { [signals] in
                        signals.wake()
                    }
                    : nil
                await signals.wait()
                cancelTimer?()
            }
        }
    }

    /// Renders the pending transaction again, so that redactions and erasures apply.
    ///
    /// - Parameter isCurrent: Whether this node has just read the events, and needs no read barrier.
    private mutating func renderPending(isCurrent: Bool) async throws -> [DeliveredEvent] {
        let pending = progress.cursor.pending
        var retries = 0
        while true {
            let view =
                isCurrent && retries == 0
                ? gateway.reading.localView()
                : try await gateway.reading.latest(pending.map(\.roomID))
            let skips = retries >= Self.readRetriesMax
            let batch = try view.render(pending, for: bot, skipsUnreadable: skips)
            if batch.isBlocked {
                try await awaitKeys(&retries)
                continue
            }
            var cursor = progress.cursor
            if batch.hasGap { try await reportGap(in: &cursor) }
            if cursor != progress.cursor { try await commit(cursor) }
            return batch.events
        }
    }

    /// Waits before an unreadable event is read again. The usual cause is a key that has not
    /// reached this node yet. Retries therefore count only while the node is up to date.
    private func awaitKeys(_ retries: inout Int) async throws {
        if retries > 0 { try await Task.sleep(for: .milliseconds(Self.pause(after: retries))) }
        try await gateway.reading.awaitKeys()
        retries += 1
    }

    // MARK: Delivering

    /// Repeats the pending transaction until it is acknowledged.
    ///
    /// - Returns: False if the integration is no longer active.
    private mutating func deliverPending(isCurrent: Bool) async throws -> Bool {
        var failures = 0
        while true {
            guard let confirmed = try await gateway.confirmedIntegration(integration.id),
                confirmed.isActive
            else { return false }
            integration = confirmed
            let events = try await renderPending(isCurrent: isCurrent && failures == 0)
            if events.isEmpty { return true }
            let transaction = Transaction(
                id: progress.cursor.transactionID.raw,
                events: events,
                ephemeral: try progress.scan.takeEphemeralEvents(in: gateway.reading.localView())
            )
            guard let failure = try await attempt(transaction) else { return true }
            try await record(failure)
            failures += 1
            if failures >= Self.attemptsBeforePause, try await pauseIfDue() { return false }
            let requested = min(max(failure.retryAfterSeconds ?? 0, 0), Self.retryAfterSecondsMax)
            let pause = max(Self.pause(after: failures - 1), UInt64(requested) * 1_000)
            try await Task.sleep(for: .milliseconds(pause))
        }
    }

    /// Sends typing notifications and receipts in a transaction that is not stored or repeated.
    ///
    /// - Returns: False if the integration is no longer active.
    private mutating func deliverEphemeralEvents() async throws -> Bool {
        let ephemeral = try progress.scan.takeEphemeralEvents(in: gateway.reading.localView())
        guard !ephemeral.isEmpty else { return true }
        guard try await gateway.confirmedIntegration(integration.id)?.isActive == true else {
            return false
        }
        let id = "ephemeral-" + hexadecimal(gateway.node.random(12))
        if try await attempt(Transaction(id: id, events: [], ephemeral: ephemeral)) != nil {
            try await Task.sleep(for: .milliseconds(Self.firstPauseMilliseconds))
        }
        return true
    }

    /// Delivers a transaction once. Returns nil if it was acknowledged.
    private func attempt(_ transaction: Transaction) async throws -> DeliveryFailure? {
        try Task.checkCancellation()
        context.attempts.add()
        do {
            // This node leads the bot's partition, so the read needs no barrier.
            _ = try gateway.reading.localView().enabledBot(integration.row.account)
            try await subscriber.deliver(transaction, for: integration)
        } catch {
            try Task.checkCancellation()
            context.failures.add()
            return error as? DeliveryFailure
                ?? DeliveryFailure(reason: gateway.matrixError(of: error, "delivery").message)
        }
        if progress.cursor.failure != nil {
            context.logger.log(.notice, "delivery to an integration recovered", [.name: name])
        }
        return nil
    }

    // MARK: Health

    /// Stores the start of an outage. Further attempts write nothing unless the reason changes.
    private mutating func record(_ failure: DeliveryFailure) async throws {
        let reason = String(
            decoding: failure.reason.utf8.prefix(Self.reasonBytesMax),
            as: UTF8.self
        )
        var cursor = progress.cursor
        if let known = cursor.failure {
            guard known.reason != reason,
                MonotonicTime.now.milliseconds(since: reasonStoredAt) >= Self.reportMilliseconds
            else { return }
        }
        cursor.failure = .init(since: cursor.failure?.since ?? gateway.time, reason: reason)
        try await commit(cursor)
        reasonStoredAt = .now
        context.logger.log(
            .warning,
            "delivery to an integration failed; retrying",
            [.name: name, .reason: LogValue(reason)]
        )
    }

    /// Pauses an integration that has failed for too long, and returns whether it did.
    private func pauseIfDue() async throws -> Bool {
        guard let limit = subscriber.pausesAfterMilliseconds, let failure = progress.cursor.failure,
            gateway.time.milliseconds(since: failure.since) >= limit
        else { return false }
        let event = auditEvent("integration.pause", reason: "continuous failure")
        try await AuditScope.recording(event) { [gateway, id = integration.id] in
            try await gateway.updateIntegration(id) { row, _ in row.isPaused = true }
        }
        context.logger.log(
            .error,
            "integration paused after continuous failure",
            [.name: name, .status: "run `warbler integration resume \(integration.row.name)`"]
        )
        if let owner = UserID(integration.row.owner.raw) {
            context.accounts.notify(owner, .integrationPaused, about: integration.row.name)
        }
        return true
    }

    /// Reports skipped events before the cursor moves past them, so that no gap goes unreported.
    private func reportGap(in cursor: inout DeliveryCursor) async throws {
        let now = gateway.time
        guard now.milliseconds(since: cursor.missedAt ?? .zero) >= Self.reportMilliseconds else {
            return
        }
        try await gateway.record(auditEvent("integration.miss", reason: "expired or unreadable"))
        cursor.missedAt = now
        context.gaps.add()
        context.logger.log(
            .warning,
            "integration missed expired or unreadable events",
            [.name: name]
        )
    }

    private func auditEvent(_ action: String, reason: String) -> AuditEvent {
        AuditEvent(
            action,
            subject: ByteString(integration.row.name),
            details: [AuditDetail("reason", reason)]
        )
    }

    /// Stores the next revision of the cursor, with the scan's positions.
    ///
    /// - Throws: `MatrixError.changedMeanwhile` if another node has stored that revision.
    private mutating func commit(_ changed: DeliveryCursor) async throws {
        try Task.checkCancellation()
        var cursor = changed
        cursor.revision += 1
        cursor.positions = progress.scan.positions
        _ = try await gateway.perform(
            .advanceDeliveryCursor(AdvanceDeliveryCursor(userID: bot, cursor: cursor)),
            in: gateway.node.map.partition(of: bot)
        )
        (progress.cursor, checkpointAt) = (cursor, nil)
    }
}
