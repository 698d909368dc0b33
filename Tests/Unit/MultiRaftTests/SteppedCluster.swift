import Encryption
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import Primitives
import Projections
import Synchronization

/// A cluster of nodes that were bootstrapped together and run in one thread on simulated time.
/// Messages arrive in order unless the test drops them.
final class SteppedCluster {
    typealias Stepped = SteppedNode<MemoryKeyValueStore>
    typealias Envelope = (from: NodeID, to: NodeID, message: PeerMessage)

    /// The error thrown when an awaited condition never becomes true.
    struct Stuck: Error {}

    /// An additional component that runs on each node and is stepped with it.
    struct Companion {
        /// Returns the node's own copy of the key ring, as stored in its files.
        let ring: (NodeID) -> ClusterKeyRing
        let started: (Node<MemoryKeyValueStore>, NodeID) -> Void
        /// Performs one step and returns whether there was any work.
        let step: (NodeID) throws -> Bool
    }

    private final class Clock: Sendable {
        let nanoseconds = Atomic<UInt64>(1_000_000_000)

        var now: MonotonicTime { MonotonicTime(nanoseconds: nanoseconds.load(ordering: .relaxed)) }
    }
    private final class Network: Sendable {
        let messages = Mutex<[Envelope]>([])
    }

    private final class OutcomeBox: Sendable {
        private let kept = Mutex<CommandOutcome?>(nil)
        var outcome: CommandOutcome? { kept.withLock { $0 } }
        func keep(_ outcome: CommandOutcome) { kept.withLock { $0 = outcome } }
    }

    let map: PartitionMap
    private(set) var memories: [NodeID: MemoryNode] = [:]
    private(set) var nodes: [NodeID: Stepped] = [:]
    private let clock = Clock()
    private let network = Network()
    private let ring: ClusterKeyRing
    private let companion: Companion?
    private let release: Release
    private let initialLevel: FeatureLevel?
    /// Returns false to drop a message.
    var delivers: (Envelope) -> Bool = { _ in true }

    init(
        nodes count: Int,
        partitions: Int = 2,
        release: Release = .current,
        level: FeatureLevel? = nil,
        firstNode: MemoryNode = MemoryNode(),
        with companion: Companion? = nil
    ) throws {
        map = PartitionMap(count: partitions)
        self.companion = companion
        self.release = release
        initialLevel = level
        ring = firstNode.ring
        let ids = (1...UInt32(count)).map { NodeID($0) }
        for id in ids {
            let memory = id == ids[0] ? firstNode : MemoryNode()
            try bootstrap(memory, as: id, among: ids)
            memories[id] = memory
            try start(id)
        }
    }

    private func bootstrap(_ memory: MemoryNode, as node: NodeID, among all: [NodeID]) throws {
        var initial = Bootstrap(
            ClusterID(bytes: ring.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000),
            level: initialLevel
        )
        for partition in map.groups {
            var log = try MessageLog.recover(partition, from: memory.log, watermark: nil).log
            try initial.begin(
                &log,
                as: ReplicaID(of: node),
                voters: all.map { ReplicaID(of: $0) }
            )
        }
        try memory.log.write(initial.rows, sync: true)
        memory.watermark.keep(initial.watermarks)
    }

    /// Starts a node from the contents of its disks.
    func start(_ id: NodeID) throws {
        let memory = memories[id]!
        let clock = self.clock
        let network = self.network
        var settings = NodeSettings(serverName: "test.example", partitions: map.count)
        settings.release = release
        let node = Node(
            settings: settings,
            log: memory.log,
            state: memory.state,
            ring: companion?.ring(id) ?? ring,
            entropy: { randomBytes($0) },
            time: NodeTime(
                monotonic: { clock.now },
                wall: {
                    WallTime(milliseconds: 1_700_000_000_000 + clock.now.milliseconds)
                }
            ),
            writeWatermark: { _ in },
            delegate: TestNodeDelegate(
                send: { messages in
                    network.messages.withLock { $0 += messages.map { (id, $0.to, $0.message) } }
                }
            ),
            failed: { _ in }
        )
        companion?.started(node, id)
        nodes[id] = try SteppedNode(node, watermark: memory.watermark.found)
    }

    /// Simulates a power failure on one node.
    func crash(_ id: NodeID) {
        nodes[id] = nil
        memories[id]!.crash()
    }

    // MARK: Running

    /// Runs all nodes and delivers their messages until no more work is possible without advancing
    /// time.
    private func settle() throws {
        var isBusy = true
        while isBusy {
            isBusy = false
            for id in nodes.keys.sorted() {
                let node = nodes[id]!
                if node.due <= clock.now {
                    try node.pass()
                    isBusy = true
                }
                while let write = node.nextWrite() {
                    try memories[id]!.log.write(write.rows, sync: write.mustSync)
                    var watermarks = node.wrote(write)
                    while !watermarks.isEmpty {
                        memories[id]!.watermark.keep(watermarks)
                        watermarks = node.watermarkWritten()
                    }
                    isBusy = true
                }
                if let companion, try companion.step(id) { isBusy = true }
            }
            let messages = network.messages.withLock { messages in
                defer { messages = [] }
                return messages
            }
            for envelope in messages where delivers(envelope) {
                nodes[envelope.to]?.node.receive(envelope.message)
                isBusy = true
            }
        }
    }

    /// Advances time until a condition holds, for at most one simulated minute.
    func run(until isDone: () throws -> Bool) throws {
        for _ in 0..<6_000 {
            try settle()
            if try isDone() { return }
            clock.nanoseconds.wrappingAdd(10_000_000, ordering: .relaxed)
        }
        throw Stuck()
    }

    /// Submits a command to each node in turn until one returns a definite outcome.
    func perform(_ command: Command, in partition: PartitionID) throws -> CommandOutcome {
        var outcome: CommandOutcome?
        try run {
            for id in nodes.keys.sorted() where outcome == nil {
                let box = OutcomeBox()
                nodes[id]!.node.submit(command, to: partition) { box.keep($0) }
                try run { box.outcome != nil }
                switch box.outcome {
                case .completed(let text, let index): outcome = .completed(text, index)
                case .rejected(let error): outcome = .rejected(error)
                case .unavailable, .outcomeUnknown, nil: break
                }
            }
            return outcome != nil
        }
        return outcome!
    }
}
