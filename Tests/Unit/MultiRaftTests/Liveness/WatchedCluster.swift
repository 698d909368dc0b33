import Encryption
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import TestLiterals

/// A single-threaded cluster of production nodes whose network, disks and clocks the test controls.
final class WatchedCluster {
    typealias Store = MemoryKeyValueStore

    /// A buffer for the messages that a node sends.
    final class Outgoing: Sendable {
        private let messages = Mutex<[(to: NodeID, message: PeerMessage)]>([])
        func add(_ more: [(to: NodeID, message: PeerMessage)]) { messages.withLock { $0 += more } }
        func take() -> [(to: NodeID, message: PeerMessage)] {
            messages.withLock { all in
                defer { all = [] }
                return all
            }
        }
    }

    final class Clock: Sendable {
        private let passed = Mutex<(monotonic: UInt64, ahead: Int64)>((1, 0))
        func pass(_ nanoseconds: UInt64) { passed.withLock { $0.monotonic += nanoseconds } }
        func setAhead(milliseconds: Int64) { passed.withLock { $0.ahead = milliseconds } }
        var monotonic: MonotonicTime {
            MonotonicTime(nanoseconds: passed.withLock { $0.monotonic })
        }
        var wall: WallTime {
            let milliseconds = passed.withLock {
                UInt64(WatchedCluster.firstDate + Int64($0.monotonic / 1_000_000) + $0.ahead)
            }
            return WallTime(milliseconds: milliseconds)
        }
    }

    final class Machine {
        let id: NodeID
        let log = Store(families: LogFamilies.all + [.default], durability: .synced)
        let state = Store(families: [.state], durability: .noWAL())
        let clock = Clock()
        var watermark = DurabilityWatermark(bootEpoch: 0)
        var node: Node<Store>?
        var stepped: SteppedNode<Store>?
        var outgoing = Outgoing()
        var write: StorageWrite?
        var diskHangs = false
        var isPaused = false
        /// Whether the scheduler is blocked while the process keeps running.
        var isBusy = false

        init(_ id: NodeID) { self.id = id }
    }

    private static let firstDate: Int64 = 1_700_000_000_000
    static let step: UInt64 = 5_000_000

    let machines: [Machine]
    let partitions = [PartitionID.keys, .control, PartitionID(1), PartitionID(2), .audit]
    /// The directed links that drop all messages.
    var cuts: Set<[Int]> = []
    /// The message loss rate, in per cent.
    var loss: UInt64 = 0
    /// The one-way delay of every link, in addition to up to 10 ms of jitter.
    var delayMilliseconds: UInt64 = 0
    /// No message arrives before this time, as on TCP connections that wait for a retransmission.
    var stalledUntilMilliseconds: UInt64 = 0
    /// Returns true for messages that are dropped regardless of their sender.
    var isLost: (PeerMessage) -> Bool = { _ in false }
    /// The numbers of messages sent, by kind.
    private(set) var raftMessages = 0
    private(set) var heartbeats = 0
    private(set) var milliseconds: UInt64 = 0
    var random: SeededGenerator
    private var inFlight: [(due: UInt64, to: Int, message: PeerMessage)] = []
    private let ring = ClusterKeyRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1_700_000_000_000,
        random: { [UInt8](repeating: 9, count: $0) }
    )

    init(_ count: Int = 3, seed: UInt64 = 1) throws {
        random = SeededGenerator(seed: seed)
        machines = (1...count).map { Machine(NodeID(UInt32($0))) }
        let voters = machines.map { ReplicaID(of: $0.id) }
        for machine in machines {
            var bootstrap = Bootstrap(
                ClusterID(bytes: ring.clusterID),
                clock: HybridTimestamp(milliseconds: UInt64(Self.firstDate))
            )
            for partition in partitions.sorted() {
                var log = try MessageLog.recover(partition, from: machine.log, watermark: nil).log
                try bootstrap.begin(&log, as: ReplicaID(of: machine.id), voters: voters)
            }
            try machine.log.write(bootstrap.rows, sync: true)
            machine.watermark = DurabilityWatermark(bootEpoch: 0, entries: bootstrap.watermarks)
        }
        for nodeIndex in machines.indices { try start(nodeIndex) }
    }

    // MARK: Starting and crashing

    func start(_ nodeIndex: Int) throws {
        let machine = machines[nodeIndex]
        let outgoing = Outgoing()
        machine.outgoing = outgoing
        let secrets = Mutex(SeededGenerator(seed: random.next()))
        let clock = machine.clock
        let node = Node<Store>(
            settings: NodeSettings(serverName: "test.example", partitions: partitions.count - 3),
            log: machine.log,
            state: machine.state,
            ring: ring,
            entropy: { count in
                secrets.withLock { secrets in
                    (0..<count).map { _ in UInt8(truncatingIfNeeded: secrets.next()) }
                }
            },
            time: NodeTime(monotonic: { clock.monotonic }, wall: { clock.wall }),
            writeWatermark: { _ in },
            delegate: TestNodeDelegate(send: { outgoing.add($0) }),
            failed: { _ in }
        )
        machine.node = node
        machine.stepped = try SteppedNode(
            node,
            watermark: machine.watermark,
            willBegin: { found in
                machine.watermark.bootEpoch += 1
                for entry in found { machine.watermark.set(entry) }
            }
        )
    }

    func crash(_ nodeIndex: Int) {
        let machine = machines[nodeIndex]
        machine.node = nil
        machine.stepped = nil
        machine.write = nil
        machine.isPaused = false
        machine.isBusy = false
        machine.log.crash()
        machine.state.crash()
        machine.log.reopen()
        machine.state.reopen()
    }

    // MARK: Running

    func run(milliseconds: UInt64, _ each: () throws -> Void = {}) throws {
        for _ in 0..<(milliseconds * 1_000_000 / Self.step) {
            try pass()
            try each()
        }
    }

    /// Runs until a condition holds. Returns the elapsed time in milliseconds, or nil on timeout.
    func run(atMost milliseconds: UInt64, until isDone: () -> Bool) throws -> UInt64? {
        let start = self.milliseconds
        while self.milliseconds < start + milliseconds {
            if isDone() { return self.milliseconds - start }
            try pass()
        }
        return nil
    }

    private func pass() throws {
        milliseconds += Self.step / 1_000_000
        for machine in machines { machine.clock.pass(Self.step) }
        if milliseconds >= stalledUntilMilliseconds {
            let arriving = inFlight.filter { $0.due <= milliseconds }
            inFlight.removeAll { $0.due <= milliseconds }
            for (_, to, message) in arriving { machines[to].node?.receive(message) }
        }
        for nodeIndex in machines.indices where !machines[nodeIndex].isPaused {
            try step(nodeIndex)
        }
    }

    private func step(_ nodeIndex: Int) throws {
        let machine = machines[nodeIndex]
        guard let stepped = machine.stepped else { return }
        let now = machine.clock.monotonic
        if stepped.livenessDue <= now { try stepped.passLiveness() }
        if !machine.isBusy, stepped.due <= now { try stepped.pass() }
        try work(machine, stepped)
        for (to, message) in machine.outgoing.take() { send(message, from: nodeIndex, to: to) }
    }

    /// Performs a machine's disk I/O. Each write takes one step.
    private func work(_ machine: Machine, _ stepped: SteppedNode<Store>) throws {
        guard !machine.diskHangs else { return }
        if let write = machine.write {
            try machine.log.write(write.rows, sync: write.mustSync)
            var watermarks = stepped.wrote(write)
            while !watermarks.isEmpty {
                for entry in watermarks { machine.watermark.set(entry) }
                watermarks = stepped.watermarkWritten()
            }
        }
        machine.write = stepped.nextWrite()
    }

    private func send(_ message: PeerMessage, from: Int, to: NodeID) {
        switch message {
        case .raft: raftMessages += 1
        case .heartbeat: heartbeats += 1
        default: break
        }
        let target = Int(to.raw) - 1
        guard !cuts.contains([from, target]), random.next() % 100 >= loss, !isLost(message)
        else { return }
        let due = milliseconds + delayMilliseconds + 1 + random.next() % 10
        inFlight.append((due, target, message))
    }

    // MARK: Inspection

    func status(_ nodeIndex: Int, _ partition: PartitionID) -> PartitionStatus? {
        machines[nodeIndex].stepped?.partitionStatuses().first { $0.partition == partition }
    }

    /// Returns the index of the machine that leads a partition in the highest term.
    func leader(of partition: PartitionID) -> Int? {
        machines.indices
            .compactMap { nodeIndex in status(nodeIndex, partition).map { (nodeIndex, $0) } }
            .filter { $0.1.isLeader }
            .max { $0.1.term < $1.1.term }?.0
    }

    func hasLeaders(among nodeIndexes: [Int]) -> Bool {
        partitions.allSatisfy { partition in
            guard let leader = leader(of: partition), nodeIndexes.contains(leader) else {
                return false
            }
            return nodeIndexes.allSatisfy {
                status($0, partition)?.leader == status(leader, partition)?.leader
            }
        }
    }

    /// Submits a read receipt to the partition's current leader in order to append an entry.
    func record(_ number: UInt64, in partition: PartitionID) {
        guard let leader = leader(of: partition) else { return }
        let receipt = Receipt(
            userID: "@user\(number):test.example",
            type: "m.read",
            thread: "",
            eventID: "$event\(number)",
            position: number,
            timestamp: 5
        )
        machines[leader].node?.submit(
            ReceiptsSet(roomID: "!room:test.example", receipts: [receipt]),
            to: partition
        ) { _ in }
    }
}
