import ChangeFeeds
import Credentials
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The read path of a simulated node, including its long polls. Work for the thread pool becomes
/// jobs that the simulation schedules.
final class SimulatedReadPath: Sendable {
    typealias Job = @Sendable () -> Void

    let service: ReadService
    let gateway: NodeGateway
    private let node: Node<SimulatedStore>
    private let feed: ChangeFeed
    private let syncs: SyncWaiter
    private let output: Shared<NodeOutput>

    init(
        _ node: Node<SimulatedStore>,
        _ feed: ChangeFeed,
        _ contact: TokenFreshnessLimits,
        _ scenario: SyncScenario?,
        _ output: Shared<NodeOutput>
    ) {
        self.output = output
        self.feed = feed
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        let service = ReadService(
            node,
            settings: ReadSettings(
                serverName: node.serverName,
                timelineNumber: node.timeline.number
            ),
            feed: feed,
            failed: { error in output.change { $0.failure = error } }
        )
        self.service = service
        self.node = node
        let schedule: SyncWaiter.Schedule = { milliseconds, job in
            let isWanted = Shared(true)
            let timer = NodeOutput.Timer(milliseconds: milliseconds) {
                guard isWanted.change({ $0 }) else { return }
                // A server sweeps every second. Here, a poll's timeout must see all expired typing,
                // because the response from the rows does.
                if scenario != nil { feed.sweep(now: node.time.wall()) }
                job()
            }
            output.change { $0.timers.append(timer) }
            return { isWanted.change { $0 = false } }
        }
        service.toDeviceCleaner.pause { _ = schedule($0, $1) }
        syncs = SyncWaiter(
            service: service,
            limits: scenario?.limits ?? SyncWaiter.Limits(),
            execute: { job in output.change { $0.jobs.append(job) } },
            hasQueuedRequests: { scenario?.hasQueuedRequests(at: node.time.wall()) ?? false },
            schedule: schedule
        )
        gateway = NodeGateway(node, service, contact, output, schedule: schedule)
    }

    /// Releases the waiting polls and the state that they retain.
    func end() { syncs.releaseAll() }

    /// Returns the `/sync` response that is available now, without waiting.
    func syncNow(_ request: SyncRequest) throws -> [UInt8] { try service.sync(request) }

    /// Starts a local read of a room. A read that fails has no output, because clients retry it.
    func start(_ read: NodeOutput.LocalRead, of room: RoomID) {
        service.latest([room], .local(read.user)) { [output] result in
            guard case .success = result else { return }
            output.change { $0.localReads.append(read) }
        }
    }

    /// Whether every poll waits for the change feed, and not for a thread or a read barrier.
    var areAllPollsWaiting: Bool {
        feed.statistics.waiters == syncs.count && feed.statistics.bursts == 0
    }

    /// Starts a long poll, and calls `check` at the instant of the response.
    func sync(
        _ request: SyncRequest,
        check: @escaping @Sendable (Result<[UInt8], MatrixError>) throws -> Void
    ) {
        syncs.start(request) { [output] result in
            do { try check(result) } catch { output.change { $0.failure = error } }
        }
    }

    /// Starts a long poll. It responds once, or not at all if the node stops first.
    func sync(_ request: SyncRequest, for client: Int, poll: UInt64) {
        let earlier = node.faults.map(\.partition)
        syncs.start(request) { [output, node] result in
            let response = NodeOutput.Sync(
                client: client,
                poll: poll,
                result: result,
                node: node.number,
                withheld: Set(earlier + node.faults.map(\.partition))
            )
            output.change { $0.syncs.append(response) }
        }
    }
}
