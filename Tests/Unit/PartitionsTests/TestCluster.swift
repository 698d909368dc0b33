import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// A single-threaded cluster of three Raft schedulers, each with its own disks. Messages are
/// encoded to bytes and may be lost, duplicated, delayed or reordered, depending on the seed.
struct TestCluster {
    struct Member {
        let id: NodeID
        let disks: Disks
        var scheduler: ReplicaScheduler
        var inputs: [SchedulerInput] = []
        /// The clock of the node's gateway. `open` holds the tokens of its pending requests.
        var seen = HybridTimestamp.zero
        var open: Set<UInt64> = []
        var milliseconds: UInt64
        var starts: UInt64 = 1
    }

    /// The percentages of messages that are lost, duplicated and delayed by one round.
    struct Network {
        var lost: UInt64 = 0
        var duplicated: UInt64 = 0
        var late: UInt64 = 0
    }

    let map = PartitionMap(count: 3)
    private(set) var members: [Member] = []
    var network = Network()
    /// Every outcome that a gateway has received, by token.
    private(set) var outcomes: [UInt64: [CommandOutcome]] = [:]
    private(set) var refusedClocks: [RefusedClock] = []
    /// The typing notifications that each node has received from its peers.
    private(set) var receivedTyping: [NodeID: [PeerTyping]] = [:]
    /// The number of messages sent between nodes, excluding Raft messages.
    private(set) var requests = 0
    private var random: SeededGenerator
    private var inFlight: [(to: NodeID, bytes: [UInt8])] = []
    private var nextToken: UInt64 = 1
    private var rounds = 0

    var partitions: [PartitionID] { [.control, .keys] + map.all }

    private static let begin: UInt64 = 1_700_000_000_000
    private let settings: SchedulerSettings

    /// Bootstraps a cluster whose partitions have their leaders on different nodes.
    init(seed: UInt64, settings: SchedulerSettings = SchedulerSettings()) throws {
        random = SeededGenerator(seed: seed)
        self.settings = settings
        for number in 1...3 as ClosedRange<UInt32> {
            let disks = Disks()
            try bootstrap(NodeID(number), on: disks)
            let host = try scheduler(over: disks, start: 1)
            members.append(
                Member(
                    id: NodeID(number),
                    disks: disks,
                    scheduler: host,
                    // Give each machine a different clock.
                    milliseconds: Self.begin + 100 * UInt64(number)
                )
            )
        }
        for (offset, partition) in partitions.enumerated() {
            members[offset % 3].scheduler.campaign(partition)
        }
        try run { cluster in cluster.partitions.allSatisfy { cluster.leader(of: $0) != nil } }
    }

    private func bootstrap(_ id: NodeID, on disks: Disks) throws {
        var initial = Bootstrap(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(milliseconds: Self.begin)
        )
        let voters = (1...3 as ClosedRange<UInt64>).map { ReplicaID($0) }
        for partition in partitions {
            var log = try MessageLog.recover(partition, from: disks.log, watermark: nil).log
            try initial.begin(&log, as: ReplicaID(of: id), voters: voters)
        }
        try disks.log.write(initial.rows, sync: true)
    }

    /// Creates a scheduler from the contents of a node's disks.
    private mutating func scheduler(over disks: Disks, start: UInt64) throws -> ReplicaScheduler {
        let ring = ClusterKeyRing.create(
            root: SecretKey([UInt8](repeating: 7, count: 32)),
            milliseconds: 1
        ) { [UInt8](repeating: 9, count: $0) }
        let factory = ReplicaFactory(
            map: map,
            rows: disks.state,
            keys: KeyDirectory(store: disks.state, ring: ring),
            server: ServerName(trusted: TestScheduler.name)
        )
        var scheduler = ReplicaScheduler(
            settings: settings,
            floor: try ClockFloor.stored(in: disks.log),
            numbers: ResponseTokens(bootEpoch: start).forScheduler
        )
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, watermark: nil).log
            let seed = (0..<4).flatMap { _ in
                withUnsafeBytes(of: random.next()) { Array($0) }
            }
            scheduler.add(try factory.replica(of: log, seed: seed))
        }
        return scheduler
    }

    /// Simulates a power failure and restart. The node's pending requests end with an unknown
    /// outcome.
    mutating func restart(_ node: NodeID) throws {
        let offset = Int(node.raw) - 1
        for token in members[offset].open.sorted() { outcomes[token] = [.outcomeUnknown] }
        members[offset].open = []
        members[offset].inputs = []
        members[offset].starts += 1
        members[offset].disks.crash()
        members[offset].scheduler = try scheduler(
            over: members[offset].disks,
            start: members[offset].starts
        )
        try pass(offset)
    }

    // MARK: Running

    /// Runs rounds until a condition holds.
    mutating func run(until isDone: (inout Self) throws -> Bool) throws {
        for _ in 0..<20_000 {
            if try isDone(&self) { return }
            try round()
        }
        throw TestScheduler.Stuck()
    }

    /// Advances time by 25 ms. Each node runs one iteration unless it is randomly stalled, and then
    /// the network delivers messages.
    mutating func round() throws {
        rounds += 1
        for offset in members.indices {
            members[offset].milliseconds += 25
            if rounds % 4 == 0 { members[offset].inputs.append(.tick) }
            if random.next() % 8 > 0 { try pass(offset) }
        }
        let sent = inFlight.shuffled(using: &random)
        inFlight = []
        for (to, bytes) in sent {
            let fate = random.next() % 100
            if fate < network.lost { continue }
            if fate < network.lost + network.late {
                inFlight.append((to, bytes))
                continue
            }
            if random.next() % 100 < network.duplicated { inFlight.append((to, bytes)) }
            let message = try PeerMessage(bytes[...], services: [])
            guard let input = SchedulerInput.peer(message) else { continue }
            members[Int(to.raw) - 1].inputs.append(input)
        }
    }

    private mutating func pass(_ offset: Int) throws {
        let inputs = members[offset].inputs
        members[offset].inputs = []
        let output = try members[offset].scheduler.run(
            inputs,
            now: WallTime(milliseconds: members[offset].milliseconds)
        )
        if let log = output.log {
            try members[offset].disks.log.write(log.rows, sync: log.mustSync)
            members[offset].inputs.append(.logSynced(batch: log.id))
        }
        if !output.state.isEmpty {
            try members[offset].disks.state.write(output.state, sync: false)
        }
        for (to, message) in output.peers { inFlight.append((to, message.encoded)) }
        requests += output.peerMessages.count
        refusedClocks += output.refusedClocks
        receivedTyping[members[offset].id, default: []] += output.typing
        members[offset].seen = max(members[offset].seen, output.clock)
        for response in output.responses {
            switch response {
            case .command(let token, let outcome): note(outcome, for: token, at: offset)
            case .read(let token, let index):
                let outcome: CommandOutcome =
                    index.map { .completed(.done, $0) } ?? .unavailable("nobody can say")
                note(outcome, for: token, at: offset)
            }
        }
    }

    private mutating func note(_ outcome: CommandOutcome, for token: UInt64, at offset: Int) {
        outcomes[token, default: []].append(outcome)
        members[offset].open.remove(token)
    }

    // MARK: Commands

    mutating func submit(
        _ command: Command,
        to partition: PartitionID,
        at node: NodeID
    ) -> UInt64 {
        put(at: node) { .command(partition, command, after: $0, token: $1) }
    }

    /// Submits an input to a node and returns the token under which its outcome is recorded.
    mutating func put(
        at node: NodeID,
        _ input: (_ after: HybridTimestamp, _ token: UInt64) -> SchedulerInput
    ) -> UInt64 {
        defer { nextToken += 1 }
        let offset = Int(node.raw) - 1
        members[offset].inputs.append(input(members[offset].seen, nextToken))
        members[offset].open.insert(nextToken)
        return nextToken
    }

    // MARK: Inspection

    func rows(of node: NodeID) -> NodeRows {
        NodeRows(map: map, store: members[Int(node.raw) - 1].disks.state)
    }

    /// Returns the node that leads a partition and is ready to decide commands, if any.
    mutating func leader(of partition: PartitionID) -> NodeID? {
        members.indices.first { members[$0].scheduler.isReady(partition) }.map { members[$0].id }
    }

    /// Transfers the leadership of a partition to another node.
    mutating func moveLeader(of partition: PartitionID, to node: NodeID) {
        guard let leader = leader(of: partition) else { return }
        members[Int(leader.raw) - 1].scheduler.with(partition) {
            $0.raft.transferLeadership(to: ReplicaID(of: node))
        }
    }

    /// Returns whether all outbox messages are applied, every data partition has keys and all nodes
    /// have the same rows.
    func isSettled() throws -> Bool {
        let rows = rows(of: NodeID(1))
        for source in partitions {
            let from = rows.reader(source)
            for target in partitions {
                let sent = try from.counter(from.keys.outboxNext(target))
                let to = rows.reader(target)
                guard try to.counter(to.keys.inboxSequence(source)) == sent else { return false }
            }
            guard map.all.contains(source) else { continue }
            let keys = try from.keyBlock().ranges.reduce(0) { $0 + $1.count }
            guard keys >= SchedulerSettings().keysLow else { return false }
        }
        let first = try members[0].disks.state.rows(in: .state)
        return try members.dropFirst().allSatisfy { member in
            let others = try member.disks.state.rows(in: .state)
            return others.elementsEqual(first) { $0 == $1 }
        }
    }
}
