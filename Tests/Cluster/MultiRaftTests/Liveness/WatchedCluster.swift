import Encryption
import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import TestLiterals

import MultiRaft

/// Production nodes in one thread: what they say to each other, their disks and their clocks are the test's.
final class WatchedCluster {
    typealias Store = MemoryKeyValueStore

    /// What a node's closures leave for the cluster.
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
        var mark = Mark(incarnation: 0)
        var node: Node<Store>?
        var stepped: SteppedNode<Store>?
        var outgoing = Outgoing()
        var write: StorageWrite?
        var diskHangs = false
        var isPaused = false
        /// The host takes no turn, and the process lives.
        var isBusy = false

        init(_ id: NodeID) { self.id = id }
    }

    private static let firstDate: Int64 = 1_700_000_000_000
    static let step: UInt64 = 5_000_000

    let machines: [Machine]
    let partitions = [PartitionID.keys, .control, PartitionID(1), PartitionID(2), .audit]
    /// Directed links that carry nothing.
    var cuts: Set<[Int]> = []
    /// In percent.
    var loss: UInt64 = 0
    /// Messages that never arrive, whoever sends them.
    var isLost: (PeerMessage) -> Bool = { _ in false }
    /// Everything that left a node, by what it was.
    private(set) var raftMessages = 0
    private(set) var pulses = 0
    private(set) var milliseconds: UInt64 = 0
    var random: SeededGenerator
    private var onTheWay: [(due: UInt64, to: Int, message: PeerMessage)] = []
    private let ring = ClusterRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1_700_000_000_000,
        random: { [UInt8](repeating: 9, count: $0) }
    )

    init(_ count: Int = 3, seed: UInt64 = 1) throws {
        random = SeededGenerator(seed: seed)
        machines = (1...count).map { Machine(NodeID(UInt32($0))) }
        let voters = machines.map { ReplicaID(of: $0.id) }
        for machine in machines {
            var founding = Founding(
                ClusterID(bytes: ring.clusterID),
                clock: HybridTimestamp(milliseconds: UInt64(Self.firstDate))
            )
            for partition in partitions.sorted() {
                var log = try MessageLog.recover(partition, from: machine.log, mark: nil).log
                try founding.begin(&log, as: ReplicaID(of: machine.id), voters: voters)
            }
            try machine.log.write(founding.rows, sync: true)
            machine.mark = Mark(incarnation: 0, entries: founding.marks)
        }
        for place in machines.indices { try start(place) }
    }

    // MARK: Life

    func start(_ place: Int) throws {
        let machine = machines[place]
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
            writeMark: { _ in },
            send: { outgoing.add($0) },
            publish: { _ in },
            failed: { _ in }
        )
        machine.node = node
        machine.stepped = try SteppedNode(
            node,
            mark: machine.mark,
            willBegin: { found in
                machine.mark.incarnation += 1
                for entry in found { machine.mark.set(entry) }
            }
        )
    }

    func crash(_ place: Int) {
        let machine = machines[place]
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

    // MARK: Time

    func run(milliseconds: UInt64, _ each: () throws -> Void = {}) throws {
        for _ in 0..<(milliseconds * 1_000_000 / Self.step) {
            try pass()
            try each()
        }
    }

    /// Runs until something holds. Returns how long that took; nil if it never did.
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
        let arriving = onTheWay.filter { $0.due <= milliseconds }
        onTheWay.removeAll { $0.due <= milliseconds }
        for (_, to, message) in arriving { machines[to].node?.receive(message) }
        for place in machines.indices where !machines[place].isPaused { try step(place) }
    }

    private func step(_ place: Int) throws {
        let machine = machines[place]
        guard let stepped = machine.stepped else { return }
        let now = machine.clock.monotonic
        if stepped.livenessDue <= now { try stepped.passLiveness() }
        if !machine.isBusy, stepped.due <= now { try stepped.pass() }
        try work(machine, stepped)
        for (to, message) in machine.outgoing.take() { send(message, from: place, to: to) }
    }

    /// The disk takes one step for each write.
    private func work(_ machine: Machine, _ stepped: SteppedNode<Store>) throws {
        guard !machine.diskHangs else { return }
        if let write = machine.write {
            try machine.log.write(write.rows, sync: write.mustSync)
            var marks = stepped.wrote(write)
            while !marks.isEmpty {
                for entry in marks { machine.mark.set(entry) }
                marks = stepped.marked()
            }
        }
        machine.write = stepped.nextWrite()
    }

    private func send(_ message: PeerMessage, from: Int, to: NodeID) {
        switch message {
        case .raft: raftMessages += 1
        case .pulse: pulses += 1
        default: break
        }
        let target = Int(to.raw) - 1
        guard !cuts.contains([from, target]), random.next() % 100 >= loss, !isLost(message)
        else { return }
        onTheWay.append((milliseconds + 1 + random.next() % 10, target, message))
    }

    // MARK: Looking

    func picture(_ place: Int, _ partition: PartitionID) -> PartitionPicture? {
        machines[place].stepped?.pictures().first { $0.partition == partition }
    }

    /// Who leads a partition in the highest term that anybody leads in.
    func leader(of partition: PartitionID) -> Int? {
        machines.indices
            .compactMap { place in picture(place, partition).map { (place, $0) } }
            .filter { $0.1.isLeader }
            .max { $0.1.term < $1.1.term }?.0
    }

    func hasLeaders(among places: [Int]) -> Bool {
        partitions.allSatisfy { partition in
            guard let leader = leader(of: partition), places.contains(leader) else { return false }
            return places.allSatisfy {
                picture($0, partition)?.leader == picture(leader, partition)?.leader
            }
        }
    }

    /// Something to record, sent to whoever is taken for the leader.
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
