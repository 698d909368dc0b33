import ChangeFeeds
import Encryption
import Homeserver
import Identity
import Keyspace
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Synchronization

/// One machine: its clock and its disk, which outlast everything, and the process that runs on them.
final class SimulatedNode {
    /// What whoever runs the cluster wants of it.
    enum Standing {
        /// Not bought yet.
        case absent
        case member
        case draining
        /// To be switched off as soon as nobody needs it.
        case leaving
        case gone

        var isThere: Bool { self != .absent && self != .gone }
    }

    let id: NodeID
    var standing = Standing.absent
    let clock: MachineClock
    let disk: NodeDisk
    private let places: Places
    private let appendBytes: Int?
    /// Counts processes and crashes: what was under way for an earlier one is void.
    private(set) var life: UInt64 = 0
    private(set) var process: NodeProcess?
    /// By place: how far its rows were when the simulation last looked.
    var applied: [LogIndex]
    /// When its next turn is; events for another moment are void.
    var nextTurn: UInt64?
    /// When it next looks after the other nodes, likewise.
    var nextWatch: UInt64?
    /// Its last turn takes until then.
    var busyUntil: UInt64 = 0
    /// Stopped by somebody, with all that is in it, until then.
    var pausedUntil: UInt64 = 0
    /// Its disk does nothing until then.
    var diskHangsUntil: UInt64 = 0
    var diskHangsSince: UInt64 = 0
    var diskIsSlow = false
    /// Its host does nothing until then, whatever its other threads do.
    var hostHangsUntil: UInt64 = 0
    var hostHangsSince: UInt64 = 0
    /// What this process was told of the other nodes' clock floors.
    var heardFloors: [NodeID: HybridTimestamp] = [:]
    /// Nothing from other nodes arrives until then.
    var mailHeldUntil: UInt64 = 0
    /// Until then it may not hear all that others record.
    var troubledUntil: UInt64 = 0

    init(
        _ id: NodeID,
        _ places: Places,
        _ clock: MachineClock,
        _ witness: RecordWitness,
        appendBytes: Int?
    ) {
        self.id = id
        self.appendBytes = appendBytes
        self.places = places
        self.clock = clock
        disk = NodeDisk(places, witness)
        applied = Array(repeating: .zero, count: places.count)
    }

    var isUp: Bool { process != nil }

    /// Starts a process on what the disk holds.
    func start(
        _ cluster: ClusterRing,
        _ secrets: Chance,
        peers: [NodeID],
        awaySeconds: UInt64
    ) throws {
        life += 1
        heardFloors = [:]
        var settings = NodeSettings(serverName: "sim.example", partitions: places.map.count)
        settings.node = id
        settings.peers = peers
        settings.host.awayTicks = awaySeconds * 10
        // A minute has few messages between partitions: what is forgotten too early has to show in it.
        settings.host.acknowledgedTogether = 4
        settings.appendBytes = appendBytes ?? settings.appendBytes
        let process = try NodeProcess(on: self, cluster, settings, secrets)
        for place in 0..<places.count {
            applied[place] = process.node.applied(places.partitions[place])
        }
        self.process = process
    }

    /// The process is gone, and with it what it held.
    func end() {
        process?.end()
        process = nil
    }

    /// The power fails. Of what the disk was given and has not confirmed, some may be there.
    func crash(keeping kept: Int) throws {
        life += 1
        end()
        nextTurn = nil
        nextWatch = nil
        busyUntil = 0
        pausedUntil = 0
        hostHangsUntil = 0
        try disk.crash(keeping: kept)
    }
}

/// What the closures of a node leave for the simulation, which looks after each step.
struct NodeOutput: Sendable {
    struct Outcome: Sendable {
        var client: Int
        var attempt: UInt64
        var outcome: CommandOutcome
    }

    /// What a long poll was answered.
    struct Sync: Sendable {
        var client: Int
        var poll: UInt64
        var result: Result<[UInt8], MatrixError>
    }

    /// What became of a read that only wanted to be up to date.
    struct Read: Sendable {
        var partition: PartitionID
        /// Committed when it began.
        var known: LogIndex
        var isConfirmed: Bool
    }

    /// Something for a thread of the reading pool to do after a while.
    struct Timer: Sendable {
        var milliseconds: UInt64
        var job: NodeReading.Job
    }

    var messages: [(to: NodeID, message: PeerMessage)] = []
    var applied: [(partition: PartitionID, index: LogIndex)] = []
    var outcomes: [Outcome] = []
    var syncs: [Sync] = []
    var reads: [Read] = []
    var told: [DeviceAnswer] = []
    /// For the reading pool, as soon as it can.
    var jobs: [NodeReading.Job] = []
    var timers: [Timer] = []
    /// Whether and how it came to serve all partitions.
    var serving: Result<Void, any Error>?
    /// What would have ended the process.
    var failure: (any Error)?
}

/// A production node that takes its steps when the simulation says so.
final class NodeProcess {
    let node: Node<SimulatedStore>
    let stepped: SteppedNode<SimulatedStore>
    /// Nil until the node serves.
    private(set) var reading: NodeReading?
    private let feed: ChangeFeed
    private let output: Shared<NodeOutput>
    private var scrubbed = LogScrub()

    fileprivate init(
        on machine: SimulatedNode,
        _ cluster: ClusterRing,
        _ settings: NodeSettings,
        _ secrets: Chance
    ) throws {
        let output = Shared(NodeOutput())
        self.output = output
        let secrets = Shared(secrets)
        let feed = ChangeFeed { jobs in output.change { $0.jobs += jobs } }
        self.feed = feed
        let wall = machine.clock.time.wall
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
            writeMark: { _ in preconditionFailure("a founded node writes its mark in steps") },
            send: { messages in output.change { $0.messages += messages } },
            publish: { changes in
                for one in changes {
                    feed.publish(one.changes, partition: one.partition, applied: one.applied)
                    output.change { $0.applied.append((one.partition, one.applied)) }
                }
            },
            heard: { feed.hear($0, now: wall()) },
            failed: { error in output.change { $0.failure = error } }
        )
        self.node = node
        let disk = machine.disk
        stepped = try SteppedNode(
            node,
            mark: disk.mark,
            willBegin: { try disk.begin($0) },
            serving: { result in output.change { $0.serving = result } }
        )
    }

    /// The node serves all partitions: people may read here from now on.
    func beginReading(_ contact: ContactLimits) {
        reading = NodeReading(node, feed, contact, output)
    }

    /// What a node does all the time, and slowly.
    func scrub() throws {
        guard reading != nil else { return }
        _ = try node.scrub(&scrubbed, records: 1_000)
    }

    fileprivate func end() {
        stepped.abandon()
        reading?.end()
        // What is left to be done holds who would do it.
        _ = takeOutput()
    }

    func takeOutput() -> NodeOutput {
        output.change { output in
            defer { output = NodeOutput() }
            return output
        }
    }

    func read(_ partition: PartitionID, knowing known: LogIndex) {
        node.readBarrier([partition]) { [output] error in
            let read = NodeOutput.Read(
                partition: partition,
                known: known,
                isConfirmed: error == nil
            )
            output.change { $0.reads.append(read) }
        }
    }

    func submit(
        _ command: Command,
        to partition: PartitionID,
        for client: Int,
        attempt: UInt64
    ) {
        node.submit(command, to: partition) { [output] outcome in
            output.change {
                $0.outcomes.append(
                    NodeOutput.Outcome(client: client, attempt: attempt, outcome: outcome)
                )
            }
        }
    }
}

/// What closures of a node and the simulation both touch. There is one thread: nobody ever waits.
final class Shared<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    init(_ value: Value) { self.value = Mutex(value) }

    func change<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        value.withLock { body(&$0) }
    }
}
