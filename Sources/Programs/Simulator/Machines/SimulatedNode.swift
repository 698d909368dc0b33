import ChangeFeeds
import Credentials
import Encryption
import Homeserver
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries
import Synchronization

/// A simulated machine: a clock and a disk, which survive restarts, and the process that runs on
/// them.
final class SimulatedNode {
    /// The state that the operator intends for the machine.
    enum MachineState {
        /// The machine has not been added yet.
        case absent
        case member
        case draining
        /// The machine will be shut down as soon as it is no longer needed.
        case leaving
        case decommissioned

        var isPresent: Bool { self != .absent && self != .decommissioned }
    }

    let id: NodeID
    var state = MachineState.absent
    /// The installed release. It changes only while no process runs.
    var release = Release.current
    /// The feature level in the identity file. That file also holds the node's ID, so no disk fault
    /// affects it.
    var recordedLevel = FeatureLevel.latest
    let clock: MachineClock
    let disk: NodeDisk
    private let slots: PartitionSlots
    private let appendBytes: Int?
    fileprivate let background: BackgroundPolicy
    fileprivate let bursts: BurstPolicy
    /// A counter that increases with each start and crash. Events for an earlier value are ignored.
    private(set) var processEpoch: UInt64 = 0
    private(set) var process: NodeProcess?
    /// The applied index of each partition slot when the simulation last checked it.
    var applied: [LogIndex]
    /// The highest index of each partition slot that any process on this machine has served.
    var served: [LogIndex]
    /// The time of the next scheduler iteration. Events for any other time are ignored.
    var nextIteration: UInt64?
    /// The time of the next liveness check. Events for any other time are ignored.
    var nextLivenessCheck: UInt64?
    /// The time at which the last scheduler iteration ends.
    var busyUntil: UInt64 = 0
    /// The time until which the whole process is suspended.
    var pausedUntil: UInt64 = 0
    /// The time until which the disk completes no operations.
    var diskHangsUntil: UInt64 = 0
    var diskHangsSince: UInt64 = 0
    var diskIsSlow = false
    /// The time that a fault adds to each sync.
    var syncDelay: UInt64 = 0
    /// The time until which peers may act on this node's report that its disk takes over a second.
    var slowDiskReportedUntil: UInt64 = 0
    /// The time until which the Raft scheduler is blocked, independently of the other threads.
    var schedulerHangsUntil: UInt64 = 0
    var schedulerHangsSince: UInt64 = 0
    /// The clock floors that this process has received from other nodes.
    var receivedFloors: [NodeID: HybridTimestamp] = [:]
    /// The time until which messages from other nodes are held back.
    var messagesHeldUntil: UInt64 = 0
    /// The time until which the node may miss entries that other nodes commit.
    var impairedUntil: UInt64 = 0
    /// The last replica that a fault made the node discard.
    var discarded: (slot: Int, replica: ReplicaID)?

    init(
        _ id: NodeID,
        _ slots: PartitionSlots,
        _ clock: MachineClock,
        _ observer: LogEntryObserver,
        appendBytes: Int?,
        syncs: SyncScenario?
    ) {
        self.id = id
        self.appendBytes = appendBytes
        background = syncs?.background ?? BackgroundPolicy()
        bursts = syncs?.bursts ?? BurstPolicy()
        self.slots = slots
        self.clock = clock
        disk = NodeDisk(slots, observer)
        applied = Array(repeating: .zero, count: slots.count)
        served = applied
    }

    var isUp: Bool { process != nil }

    /// Starts a process from the contents of the disk.
    func start(
        _ cluster: ClusterKeyRing,
        _ secrets: RandomStreams,
        peers: [NodeID],
        awaySeconds: UInt64,
        snapshots: SnapshotSettings
    ) throws {
        processEpoch += 1
        receivedFloors = [:]
        var settings = NodeSettings(serverName: "sim.example", partitions: slots.map.count)
        settings.node = id
        settings.release = release
        settings.peers = peers
        settings.scheduler.downTicks = awaySeconds * 10
        // A simulated minute has few messages between partitions. Small batches expose messages
        // that are discarded too early.
        settings.scheduler.acknowledgementBatchSize = 4
        // Writes are held at any load, so that faults find leaders with held writes.
        settings.scheduler.holdAfterIterations = 0
        // Leaders return and spread within seconds, so that their moves overlap with the faults.
        settings.scheduler.steadyTicks = 30
        settings.scheduler.balanceTicks = 30
        settings.scheduler.requiresFilesToVote = true
        settings.scheduler.snapshots = snapshots
        settings.appendBytes = appendBytes ?? settings.appendBytes
        let process = try NodeProcess(on: self, cluster, settings, secrets)
        for slot in 0..<slots.count {
            applied[slot] = process.node.applied(slots.partitions[slot])
        }
        self.process = process
    }

    /// Ends the process and discards its memory.
    func end() {
        process?.end()
        process = nil
    }

    /// Simulates a power failure that preserves only the first `kept` unsynced writes.
    func crash(keeping kept: Int) throws {
        processEpoch += 1
        end()
        nextIteration = nil
        nextLivenessCheck = nil
        busyUntil = 0
        pausedUntil = 0
        schedulerHangsUntil = 0
        try disk.crash(keeping: kept)
    }
}

/// The output of a node's callbacks, which the simulation collects after each step.
struct NodeOutput: Sendable {
    struct Outcome: Sendable {
        var client: Int
        var attempt: UInt64
        var outcome: CommandOutcome
    }

    /// The response to a long poll.
    struct Sync: Sendable {
        var client: Int
        var poll: UInt64
        var result: Result<[UInt8], MatrixError>
        var node: NodeID
        /// The partitions that were out of service when the poll began or ended. The response
        /// can omit them.
        var withheld: Set<PartitionID>
    }

    /// The result of a read barrier.
    struct Read: Sendable {
        var partition: PartitionID
        /// The commit index when the read began.
        var known: LogIndex
        /// The number of times that the history had lost entries when the read began.
        var cutCount: Int
        var isConfirmed: Bool
    }

    /// A successful local read, with the entries that it had to contain.
    struct LocalRead: Sendable {
        var partition: PartitionID
        var user: UserID
        var began: UInt64
        /// The last entry that this node had acknowledged to the user.
        var ownWrite: LogIndex
        /// The last entry that any node had acknowledged a second before the read.
        var oldWrite: LogIndex
    }

    /// A delayed job for the read thread pool.
    struct Timer: Sendable {
        var milliseconds: UInt64
        var job: SimulatedReadPath.Job
    }

    var messages: [(to: NodeID, message: PeerMessage)] = []
    var applied: [(partition: PartitionID, index: LogIndex)] = []
    /// The partitions whose rows were replaced by those of a Raft snapshot.
    var replaced: [PartitionID] = []
    /// The partitions whose replica was discarded because it differed from the majority.
    var diverged: [PartitionID] = []
    var outcomes: [Outcome] = []
    var syncs: [Sync] = []
    var reads: [Read] = []
    var localReads: [LocalRead] = []
    var deviceResponses: [DeviceResponse] = []
    /// The jobs for the read thread pool to run as soon as possible.
    var jobs: [SimulatedReadPath.Job] = []
    var timers: [Timer] = []
    /// The result of startup, set when the node begins to serve all partitions or fails to.
    var serving: Result<Void, any Error>?
    /// An error that would have terminated a real process.
    var failure: (any Error)?
}

/// The collector of a simulated node's messages and changes.
private struct SimulatedNodeDelegate: NodeDelegate {
    let output: Shared<NodeOutput>
    let feed: ChangeFeed
    let time: NodeTime

    func send(_ messages: [(to: NodeID, message: PeerMessage)]) {
        output.change { $0.messages += messages }
    }

    func publish(_ batches: [AppliedChanges]) {
        for batch in batches {
            feed.publish(batch.changes, partition: batch.partition, applied: batch.applied)
            output.change { $0.applied.append((batch.partition, batch.applied)) }
            for case .partitionReplaced(let partition) in batch.changes {
                output.change { $0.replaced.append(partition) }
            }
        }
    }

    func receive(_ typing: PeerTyping) { feed.receive(typing, now: time.wall()) }
}

/// A production node that the simulation drives step by step.
final class NodeProcess {
    let node: Node<SimulatedStore>
    let stepped: SteppedNode<SimulatedStore>
    /// Nil until the node serves.
    private(set) var readPath: SimulatedReadPath?
    private let feed: ChangeFeed
    private let output: Shared<NodeOutput>
    private var scrubbed = LogScrub()

    fileprivate init(
        on machine: SimulatedNode,
        _ cluster: ClusterKeyRing,
        _ settings: NodeSettings,
        _ secrets: RandomStreams
    ) throws {
        let output = Shared(NodeOutput())
        self.output = output
        let secrets = Shared(secrets)
        let feed = ChangeFeed(background: machine.background, bursts: machine.bursts) { jobs in
            output.change { $0.jobs += jobs }
        }
        self.feed = feed
        var settings = settings
        settings.recordDivergence = { found in
            if found.counterpart == .majority {
                output.change { $0.diverged.append(found.partition) }
            }
        }
        let node = Node(
            settings: settings,
            log: machine.disk.log,
            state: machine.disk.state,
            ring: cluster,
            entropy: { count in
                secrets.change { secrets in
                    (0..<count).map { _ in UInt8(truncatingIfNeeded: secrets.next()) }
                }
            },
            time: machine.clock.time,
            writeWatermark: { _ in preconditionFailure("unexpected synchronous watermark write") },
            delegate: SimulatedNodeDelegate(output: output, feed: feed, time: machine.clock.time),
            failed: { error in output.change { $0.failure = error } }
        )
        self.node = node
        let disk = machine.disk
        stepped = try SteppedNode(
            node,
            watermark: disk.watermark,
            willBegin: { try disk.begin($0) },
            serving: { result in output.change { $0.serving = result } }
        )
    }

    /// Enables reads once the node serves all partitions.
    func startReadPath(_ contact: TokenFreshnessLimits, _ syncs: SyncScenario?) {
        readPath = SimulatedReadPath(node, feed, contact, syncs, output)
    }

    /// Runs one step of the scrub, which a real node runs continuously in the background.
    func scrub() throws {
        guard readPath != nil else { return }
        _ = try node.scrub(&scrubbed, entryCount: 1_000)
    }

    fileprivate func end() {
        stepped.abandon()
        readPath?.end()
        // Pending jobs retain the objects that would run them.
        _ = takeOutput()
    }

    func takeOutput() -> NodeOutput {
        output.change { output in
            defer { output = NodeOutput() }
            return output
        }
    }

    func read(_ partition: PartitionID, knowing known: LogIndex, cutCount: Int) {
        node.readBarrier([partition]) { [output] error in
            let read = NodeOutput.Read(
                partition: partition,
                known: known,
                cutCount: cutCount,
                isConfirmed: error == nil
            )
            output.change { $0.reads.append(read) }
        }
    }

    /// Submits a command. Like the gateway, it records a user's write before it responds.
    func submit(
        _ command: Command,
        to partition: PartitionID,
        by user: UserID? = nil,
        for client: Int,
        attempt: UInt64
    ) {
        var submitted = command
        // A retry must find the result of an earlier attempt, whether or not that was in a batch.
        if attempt.isMultiple(of: 2), node.featureLevel.sharesEntries,
            let item = CommandBatch.Item(command)
        {
            submitted.action = .commandBatch(CommandBatch(items: [item]))
        }
        node.submit(submitted, to: partition) { [output, service = readPath?.service] received in
            let outcome: CommandOutcome =
                if case .completed(.batch(let results), let index) = received {
                    results[0].map { .completed($0, index) } ?? .unavailable("omitted from a batch")
                } else {
                    received
                }
            if let user, case .completed(_, let index) = outcome {
                service?.recordWrite(command.action, by: user, in: partition, at: index)
            }
            output.change {
                $0.outcomes.append(
                    NodeOutput.Outcome(client: client, attempt: attempt, outcome: outcome)
                )
            }
        }
    }
}

/// A mutable value shared between a node's callbacks and the simulation. The lock is never
/// contended, because there is only one thread.
final class Shared<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    init(_ value: Value) { self.value = Mutex(value) }

    func change<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        value.withLock { body(&$0) }
    }
}
