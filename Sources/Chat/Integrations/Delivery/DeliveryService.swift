package import Accounts
package import ChangeFeeds
import Dispatch
import GatewayCore
package import Homeserver
package import Logging
import MatrixModel
package import Observability
package import Platform
package import Primitives
import Projections
import Queries
import Synchronization

/// The service that delivers room events to integrations. It runs one task for each active
/// integration whose bot account is in a partition that this node leads.
package final class DeliveryService: Sendable {
    /// The interval between checks of leadership, while any integration is active.
    private static let leadershipMilliseconds = 200
    /// The time without contact to the control partition after which delivery stops, because the
    /// node would not learn of a pause.
    private static let contactMilliseconds: UInt64 = 2_000
    private static let stopSeconds = 2

    private struct Worker {
        /// The registration from which the task has taken its namespaces and flags.
        let registration: JSONValue?
        let signals: DeliveryWorker.Signals
        let task: Task<Void, Never>
    }

    private struct State {
        var workers: [IntegrationID: Worker] = [:]
        var isStopped = false
    }

    private let context: DeliveryWorker.Context
    private let subscribers: [IntegrationKind: any Subscriber]
    private let leads: @Sendable () -> [PartitionID]
    private let queue = DispatchQueue(label: "wbl-delivery")
    private let running = DispatchGroup()
    private let state = Mutex(State())
    /// Whether any task is running. Otherwise, the change feed is ignored without taking a lock.
    private let hasWorkers = Atomic(false)

    /// Creates the service and registers its metrics.
    ///
    /// - Parameter leads: Returns the partitions that this node leads. It may block.
    package init(
        _ accounts: AccountService,
        _ feed: ChangeFeed,
        _ metrics: Metrics,
        _ logger: Logger,
        subscribers: [IntegrationKind: any Subscriber],
        leads: @escaping @Sendable () -> [PartitionID]
    ) {
        context = DeliveryWorker.Context(
            accounts: accounts,
            logger: logger,
            attempts: metrics.counter(.deliveryAttempts),
            failures: metrics.counter(.deliveryFailures),
            gaps: metrics.counter(.deliveryGaps)
        )
        self.subscribers = subscribers
        self.leads = leads
        feed.observeAll { [weak self] changes in self?.wakeWorkers { $0.receive(changes) } }
        feed.observeTyping { [weak self] room in self?.wakeWorkers { $0.receiveTyping(in: room) } }
        accounts.gateway.integrations.observe { [weak self] in
            self?.queue.async { [weak self] in _ = self?.reconcile() }
        }
    }

    /// The job that follows changes of leadership. It runs less often without integrations.
    package var job: Job {
        let interval = Duration.milliseconds(Self.leadershipMilliseconds)
        return Job("integration-delivery", every: interval, executor: .queue(queue)) { [self] run in
            guard let count = reconcile() else { return run.failWithoutLogging() }
            if count == 0 { run.runAgain(after: .seconds(1)) }
        }
    }

    /// Cancels all deliveries, and waits a short time for their tasks to end.
    package func stop() {
        state.withLock { state in
            state.isStopped = true
            for worker in state.workers.values { worker.task.cancel() }
        }
        _ = running.wait(timeout: .now() + .seconds(Self.stopSeconds))
    }

    private func wakeWorkers(where hasWork: (DeliveryWatch) -> Bool) {
        guard hasWorkers.load(ordering: .sequentiallyConsistent) else { return }
        for worker in state.withLock({ $0.workers }).values
        where hasWork(worker.signals.watch) {
            worker.signals.wake()
        }
    }

    /// Starts and cancels tasks to match the registry and this node's leadership.
    ///
    /// - Returns: The number of integrations that receive events, or nil if the registry is
    ///   unreadable.
    private func reconcile() -> Int? {
        let gateway = context.accounts.gateway
        let all = gateway.integrations.readable
        let active = (all ?? []).filter {
            $0.isActive && $0.receivesEvents && subscribers[$0.row.kind] != nil
        }
        let canDeliver = !active.isEmpty && gateway.node.lag(.control) < Self.contactMilliseconds
        let led = Set(canDeliver ? leads() : [])
        let own = active.filter { led.contains(gateway.node.partition(of: $0.row.account)) }
        state.withLock { state in
            guard !state.isStopped else { return }
            for (id, worker) in state.workers
            where !own.contains(where: { $0.id == id && $0.appService?.json == worker.registration }
            ) {
                state.workers.removeValue(forKey: id)?.task.cancel()
            }
            // A new task must receive every change that follows its first read. The flag is set
            // first, and the lock delays the change feed until the task is registered.
            hasWorkers.store(!own.isEmpty, ordering: .sequentiallyConsistent)
            for integration in own where state.workers[integration.id] == nil {
                state.workers[integration.id] = start(integration)
            }
        }
        return all == nil ? nil : active.count
    }

    private func start(_ integration: Integration) -> Worker? {
        guard let subscriber = subscribers[integration.row.kind] else { return nil }
        let (gateway, bot) = (context.accounts.gateway, integration.row.account)
        let watch = DeliveryWatch(bot: bot, namespaces: integration.namespaces, gateway.reading)
        let signals = DeliveryWorker.Signals(watch)
        running.enter()
        // The fair queue keeps a long catch-up from delaying requests and other integrations.
        let task = Task(executorPreference: gateway.userExecutor(for: bot)) { [context, running] in
            await DeliveryWorker.run(integration, subscriber, signals, context)
            running.leave()
        }
        return Worker(registration: integration.appService?.json, signals: signals, task: task)
    }
}
