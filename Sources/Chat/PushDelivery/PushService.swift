package import ChangeFeeds
package import Configuration
import Dispatch
package import Egress
package import Homeserver
package import Platform
package import Primitives
package import Queries
import Synchronization

/// The service that sends notifications to users' push gateways (Matrix Push Gateway API).
///
/// The leader of an account's partition handles that account, in one of several shards. The service
/// commits the deliveries of all shards every few seconds, and a later leader resumes after them.
///
/// The class is `@unchecked Sendable` because only its job uses the mutable state.
package final class PushService: @unchecked Sendable {
    /// The configuration of push delivery.
    package struct Settings: Sendable {
        /// Whether notifications include the content and sender, unless the app requests IDs only.
        package var includesContent: Bool
        /// The delay before a new leader starts to push. By then, the previous leader's in-flight
        /// requests have completed and been committed.
        package var takeoverMilliseconds: UInt64 = 12_000
        package var ageMaxMilliseconds: UInt64 = millisecondsPerDay
        /// The interval between two commits of the deliveries, which is what a crash can repeat.
        /// With 64 partitions, a cluster writes at most 16 entries per second.
        package var commitIntervalSeconds = 4

        package init(_ configuration: Configuration = Configuration()) {
            includesContent = configuration.push.includesContent
        }
    }

    /// Submits a command to a partition. Calls `done` with false if the outcome is unknown.
    package typealias Perform =
        @Sendable (Command.Action, PartitionID, _ done: @escaping @Sendable (Bool) -> Void) -> Void

    private let context: PushContext
    private let shards: [PushShard]
    private let leads: @Sendable () -> Set<PartitionID>
    private let isSingleNode: @Sendable () -> Bool
    private let featureLevel: @Sendable () -> FeatureLevel
    private let commits = DispatchGroup()

    /// The account partitions that this node leads, each with the time at which pushing starts.
    private var led: [PartitionID: MonotonicTime] = [:]
    private var active: Set<PartitionID> = []
    private var runs = 0

    /// - Parameter leads: Returns the partitions that this node leads.
    /// - Parameter isSingleNode: Returns whether no other node can ever push.
    /// - Parameter isInactive: Returns whether a session has expired or is paused.
    /// - Parameter report: Logs a failure to read the state store.
    package init(
        _ settings: Settings,
        readService: ReadService,
        feed: ChangeFeed,
        client: EgressClient,
        leads: @escaping @Sendable () -> Set<PartitionID>,
        isSingleNode: @escaping @Sendable () -> Bool,
        featureLevel: @escaping @Sendable () -> FeatureLevel,
        isInactive: @escaping @Sendable (TokenOwner) -> Bool,
        report: @escaping @Sendable (any Error) -> Void,
        perform: @escaping Perform
    ) {
        let context = PushContext(
            settings,
            readService: readService,
            client: client,
            isInactive: isInactive,
            report: report,
            perform: perform
        )
        let count = max(2, min(8, ProcessResources.cores / 2))
        self.context = context
        shards = (0..<count).map { PushShard($0, of: count, context) }
        self.leads = leads
        self.isSingleNode = isSingleNode
        self.featureLevel = featureLevel
        feed.observeAll { [weak self, unowned feed] changes in
            for shard in self?.shards ?? [] { shard.receive(changes, from: feed) }
        }
    }

    /// The job that starts and stops pushing for partitions as their leaders change, and commits the
    /// deliveries.
    package var job: Job {
        Job("push", every: .seconds(1)) { [self] run in
            checkLeadership(run)
            runs += 1
            // A partition that another node now leads is committed at once, because that node waits.
            commitProgress(
                keeping: Set(led.keys),
                includesLed: runs.isMultiple(of: context.settings.commitIntervalSeconds)
            )
        }
    }

    /// Stops pushing, and waits up to two seconds for the commit of the last deliveries.
    package func stop() {
        for shard in shards { shard.stop() }
        commitProgress(keeping: [], includesLed: true)
        _ = commits.wait(timeout: .now() + .seconds(2))
        context.client.stop()
    }

    /// The number of requests to push gateways.
    package var requests: Int { context.sent.load(ordering: .relaxed) }
    /// The number of those requests that failed.
    package var failures: Int { context.failed.load(ordering: .relaxed) }

    /// Whether a gateway has stopped responding to this node.
    package var hasOutage: Bool { context.outages.withLock { $0.hasOutage } }

    private func checkLeadership(_ run: JobRun) {
        let (now, leads, delay) = (
            MonotonicTime.now, leads(), context.settings.takeoverMilliseconds
        )
        led = led.filter { leads.contains($0.key) }
        for partition in leads where led[partition] == nil {
            led[partition] = now.adding(milliseconds: delay)
        }
        // A single node skips the delay, but it may not know in the first run that it is alone.
        let due = now.adding(milliseconds: isSingleNode() ? delay : 0)
        let starting = led.filter { $0.value <= due && !active.contains($0.key) }.keys
        if !starting.isEmpty || !active.isSubset(of: leads) {
            active.formIntersection(leads)
            // The shards accept new pushers before the rows are read, so that none is missed.
            for shard in shards { shard.setPartitions(active.union(starting)) }
        }
        for partition in starting {
            do {
                let users = try context.readService.localView().usersWithPushers(in: partition)
                active.insert(partition)
                for shard in shards { shard.start(users) }
            } catch {
                context.report(error)
                led[partition] = due.adding(milliseconds: 5 * PushShard.readBackoff.first)
            }
        }
        if !active.isSuperset(of: starting) {
            for shard in shards { shard.setPartitions(active) }
        }
        // The job succeeds only while it pushes for every partition that this node leads.
        if active != leads { run.failWithoutLogging() }
    }

    /// Submits the deliveries of all partitions together, so that their entries share an `fsync`.
    private func commitProgress(keeping led: Set<PartitionID>, includesLed: Bool) {
        let all = context.progress.withLock { $0.facts(keeping: led, includesLed: includesLed) }
        guard !all.isEmpty else { return }
        let isBatched = featureLevel().batchesPushProgress
        let count = isBatched ? RecordPushBatch.countMax : 1
        for (partition, facts) in all {
            for start in stride(from: 0, to: facts.count, by: count) {
                let batch = Array(facts[start...].prefix(count))
                let action: Command.Action =
                    isBatched
                    ? .recordPushBatch(RecordPushBatch(batch))
                    : .recordPushProgress(RecordPushProgress(batch[0]))
                commits.enter()
                context.perform(action, partition) { [context, commits] isCommitted in
                    if isCommitted {
                        context.progress.withLock { $0.confirm(batch, in: partition) }
                    }
                    commits.leave()
                }
            }
        }
    }
}
