import Accounts
import GatewayCore
import Homeserver
import MatrixModel
import Observability
import Primitives
import Queries

/// One attempt to deliver a transaction, which runs in its own task.
struct DeliveryAttempt: Sendable {
    /// The end of an attempt.
    struct Outcome: Sendable {
        let id: ByteString
        var result = DeliveryResult.notSent
        /// Whether events were skipped because they had expired or were unreadable.
        var hasGap = false
    }

    /// The number of retries, in about 30 seconds, after which an unreadable event is skipped.
    static let readRetriesMax = 7
    /// The limit for the events of a transaction. Many receivers refuse a body above 1 MiB.
    private static let bytesMax = 2 * DeliveryScan.stepBytes

    let integration: Integration
    let subscriber: any Subscriber
    let context: DeliveryWorker.Context

    private var gateway: Gateway { context.accounts.gateway }

    /// Renders the events again, so that redactions and erasures apply, and delivers them.
    ///
    /// - Parameter isCurrent: Whether this node has just read the events, and needs no read barrier.
    func run(
        _ pending: DeliveryQueue.Pending,
        ephemeral: [[UInt8]],
        isCurrent: Bool,
        isOverflow: Bool
    ) async -> Outcome {
        guard !pending.events.isEmpty else {
            let id = "probe-" + hexadecimal(gateway.node.random(12))
            return Outcome(id: pending.id, result: await send(Transaction(id: id, events: [])))
        }
        var outcome = Outcome(id: pending.id)
        do {
            let batch = try await render(pending.events, isCurrent: isCurrent)
            outcome.hasGap = batch.hasGap
            if batch.events.count > 1, batch.events.map(\.json.count).reduce(0, +) > Self.bytesMax {
                outcome.result = .tooLarge
            } else if !batch.events.isEmpty {
                var transaction = Transaction(
                    id: pending.id.raw,
                    events: batch.events,
                    ephemeral: ephemeral
                )
                transaction.isOverflow = isOverflow
                outcome.result = await send(transaction)
            }
        } catch {
            outcome.result = result(of: error)
        }
        return outcome
    }

    /// Delivers a transaction once.
    func send(_ transaction: Transaction) async -> DeliveryResult {
        do {
            try Task.checkCancellation()
            context.attempts.add()
            // This node leads the bot's partition, so the read needs no barrier.
            _ = try gateway.reading.localView().enabledBot(integration.row.account)
            return try await subscriber.deliver(transaction, for: integration)
                ? .accepted : .notSent
        } catch {
            if !Task.isCancelled { context.failures.add() }
            return result(of: error)
        }
    }

    /// Waits before an unreadable event is read again. The usual cause is a key that has not
    /// reached this node yet. Retries therefore count only while the node is up to date.
    func awaitKeys(after retries: Int) async throws {
        if retries > 0 {
            let pause = DeliveryQueue.backoff.delay(afterFailures: retries + 1)
            try await Task.sleep(for: .milliseconds(pause))
        }
        try await gateway.reading.awaitKeys()
    }

    private func render(
        _ events: [DeliveryCursor.PendingEvent],
        isCurrent: Bool
    ) async throws -> DeliveryBatch {
        var retries = 0
        while true {
            let view =
                isCurrent && retries == 0
                ? gateway.reading.localView()
                : try await gateway.reading.latest(events.map(\.roomID))
            let skips = retries >= Self.readRetriesMax
            let batch = try view.render(
                events,
                for: integration.row.account,
                skipsUnreadable: skips
            )
            guard batch.isBlocked else { return batch }
            try await awaitKeys(after: retries)
            retries += 1
        }
    }

    private func result(of error: any Error) -> DeliveryResult {
        if let failure = error as? DeliveryFailure { return .failed(failure) }
        let error =
            Task.isCancelled ? .integrationInactive : gateway.matrixError(of: error, "delivery")
        return .failed(DeliveryFailure(.deferred, reason: error.message))
    }
}
