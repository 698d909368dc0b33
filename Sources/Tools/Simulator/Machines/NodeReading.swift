import ChangeFeeds
import Homeserver
import Identity
import Keyspace
import MultiRaft
import Partitions
import Primitives
import Reading

/// The reading side of a node that serves, with its long polls. What threads of a pool would do are jobs
/// here, which the simulation runs when it likes.
final class NodeReading: Sendable {
    typealias Job = @Sendable () -> Void

    private let service: ReadService
    let gateway: NodeGateway
    private let syncs: SyncWaiter
    private let output: Shared<NodeOutput>

    init(
        _ node: Node<SimulatedStore>,
        _ feed: ChangeFeed,
        _ contact: ContactLimits,
        _ output: Shared<NodeOutput>
    ) {
        self.output = output
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        let service = ReadService(
            node,
            settings: ReadSettings(
                serverName: node.serverName,
                incarnation: node.incarnation.number
            ),
            feed: feed,
            failed: { error in output.change { $0.failure = error } }
        )
        self.service = service
        let schedule: SyncWaiter.Schedule = { milliseconds, job in
            let isWanted = Shared(true)
            let timer = NodeOutput.Timer(milliseconds: milliseconds) {
                if isWanted.change({ $0 }) { job() }
            }
            output.change { $0.timers.append(timer) }
            return { isWanted.change { $0 = false } }
        }
        syncs = SyncWaiter(
            service: service,
            execute: { job in output.change { $0.jobs.append(job) } },
            schedule: schedule
        )
        gateway = NodeGateway(node, service, contact, output, schedule: schedule)
    }

    /// Lets go of who waits, and so of what they would have read.
    func end() { syncs.releaseAll() }

    /// All that there is to tell, without waiting for more.
    func look(_ request: SyncRequest) throws -> [UInt8] { try service.sync(request) }

    /// Answers once, and not at all if the node dies before.
    func sync(_ request: SyncRequest, for client: Int, poll: UInt64) {
        syncs.start(request) { [output] result in
            output.change {
                $0.syncs.append(NodeOutput.Sync(client: client, poll: poll, result: result))
            }
        }
    }
}
