import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// Three nodes in one thread, each a host over its own disks. What they say to each other goes as bytes,
/// and may be lost, doubled, late and out of order, as the seed has it.
struct TestCluster {
    struct Member {
        let id: NodeID
        let disks: Disks
        var turn: HostTurn
        var inputs: [HostInput] = []
        /// The clock of its gateway, and who waits there.
        var seen = HybridTimestamp.zero
        var open: Set<UInt64> = []
        var milliseconds: UInt64
        var starts: UInt64 = 1
    }

    /// Of a hundred messages, so many are lost, come twice, come a round later.
    struct Network {
        var lost: UInt64 = 0
        var doubled: UInt64 = 0
        var late: UInt64 = 0
    }

    let map = PartitionMap(count: 3)
    private(set) var members: [Member] = []
    var network = Network()
    /// Every answer that a gateway got.
    private(set) var answers: [UInt64: [CommandOutcome]] = [:]
    private(set) var refusedClocks: [RefusedClock] = []
    /// Who types, as each node was told by others.
    private(set) var heard: [NodeID: [PeerTyping]] = [:]
    /// What went from node to node, without what consensus says.
    private(set) var requests = 0
    private var random: SeededGenerator
    private var underWay: [(to: NodeID, bytes: [UInt8])] = []
    private var nextToken: UInt64 = 1
    private var rounds = 0

    var partitions: [PartitionID] { [.control, .keys] + map.all }

    private static let begin: UInt64 = 1_700_000_000_000
    private let settings: HostSettings

    /// Founds a cluster whose partitions lead on different nodes.
    init(seed: UInt64, settings: HostSettings = HostSettings()) throws {
        random = SeededGenerator(seed: seed)
        self.settings = settings
        for number in 1...3 as ClosedRange<UInt32> {
            let disks = Disks()
            try found(NodeID(number), on: disks)
            let host = try turn(over: disks, start: 1)
            members.append(
                Member(
                    id: NodeID(number),
                    disks: disks,
                    turn: host,
                    // No two machines agree on the time.
                    milliseconds: Self.begin + 100 * UInt64(number)
                )
            )
        }
        for (place, partition) in partitions.enumerated() {
            members[place % 3].turn.campaign(partition)
        }
        try run { cluster in cluster.partitions.allSatisfy { cluster.leader(of: $0) != nil } }
    }

    private func found(_ id: NodeID, on disks: Disks) throws {
        var founding = Founding(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(milliseconds: Self.begin)
        )
        let voters = (1...3 as ClosedRange<UInt64>).map { ReplicaID($0) }
        for partition in partitions {
            var log = try MessageLog.recover(partition, from: disks.log, mark: nil).log
            try founding.begin(&log, as: ReplicaID(of: id), voters: voters)
        }
        try disks.log.write(founding.rows, sync: true)
    }

    /// A host over what its disks hold.
    private mutating func turn(over disks: Disks, start: UInt64) throws -> HostTurn {
        let ring = ClusterRing.create(
            root: SecretKey([UInt8](repeating: 7, count: 32)),
            milliseconds: 1
        ) { [UInt8](repeating: 9, count: $0) }
        let maker = ReplicaMaker(
            map: map,
            rows: disks.state,
            keys: KeyDirectory(store: disks.state, ring: ring),
            server: ServerName(trusted: TestHost.name)
        )
        var turn = HostTurn(
            settings: settings,
            floor: try ClockFloor.stored(in: disks.log),
            numbers: AnswerTokens(incarnation: start).ofHost
        )
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, mark: nil).log
            let seed = (0..<4).flatMap { _ in
                withUnsafeBytes(of: random.next()) { Array($0) }
            }
            turn.add(try maker.replica(of: log, seed: seed))
        }
        return turn
    }

    /// The power fails on a node and comes back. Whoever waited there knows nothing.
    mutating func restart(_ node: NodeID) throws {
        let place = Int(node.raw) - 1
        for token in members[place].open.sorted() { answers[token] = [.outcomeUnknown] }
        members[place].open = []
        members[place].inputs = []
        members[place].starts += 1
        members[place].disks.crash()
        members[place].turn = try turn(
            over: members[place].disks,
            start: members[place].starts
        )
        try pass(place)
    }

    // MARK: Time

    /// Turns until something holds.
    mutating func run(until isDone: (inout Self) throws -> Bool) throws {
        for _ in 0..<20_000 {
            if try isDone(&self) { return }
            try round()
        }
        throw TestHost.Stuck()
    }

    /// 25 ms: each node has a turn, unless it is held up, and the network does what it does.
    mutating func round() throws {
        rounds += 1
        for place in members.indices {
            members[place].milliseconds += 25
            if rounds % 4 == 0 { members[place].inputs.append(.tick) }
            if random.next() % 8 > 0 { try pass(place) }
        }
        let sent = underWay.shuffled(using: &random)
        underWay = []
        for (to, bytes) in sent {
            let fate = random.next() % 100
            if fate < network.lost { continue }
            if fate < network.lost + network.late {
                underWay.append((to, bytes))
                continue
            }
            if random.next() % 100 < network.doubled { underWay.append((to, bytes)) }
            guard let input = HostInput.peer(try PeerMessage(bytes[...])) else { continue }
            members[Int(to.raw) - 1].inputs.append(input)
        }
    }

    private mutating func pass(_ place: Int) throws {
        let inputs = members[place].inputs
        members[place].inputs = []
        let output = try members[place].turn.run(
            inputs,
            now: WallTime(milliseconds: members[place].milliseconds)
        )
        if let log = output.log {
            try members[place].disks.log.write(log.rows, sync: log.mustSync)
            members[place].inputs.append(.logSynced(batch: log.id))
        }
        if !output.state.isEmpty {
            try members[place].disks.state.write(output.state, sync: false)
        }
        for (to, message) in output.peers { underWay.append((to, message.encoded)) }
        requests += output.peerMessages.count
        refusedClocks += output.refusedClocks
        heard[members[place].id, default: []] += output.typing
        members[place].seen = max(members[place].seen, output.clock)
        for answer in output.answers {
            switch answer {
            case .command(let token, let outcome): note(outcome, for: token, at: place)
            case .read(let token, let index):
                let outcome: CommandOutcome =
                    index.map { .answered(.done, $0) } ?? .unavailable("nobody can say")
                note(outcome, for: token, at: place)
            }
        }
    }

    private mutating func note(_ outcome: CommandOutcome, for token: UInt64, at place: Int) {
        answers[token, default: []].append(outcome)
        members[place].open.remove(token)
    }

    // MARK: Clients

    mutating func submit(
        _ command: Command,
        to partition: PartitionID,
        at node: NodeID
    ) -> UInt64 {
        put(at: node) { .command(partition, command, after: $0, token: $1) }
    }

    /// Gives a node something that is answered under the token returned.
    mutating func put(
        at node: NodeID,
        _ input: (_ after: HybridTimestamp, _ token: UInt64) -> HostInput
    ) -> UInt64 {
        defer { nextToken += 1 }
        let place = Int(node.raw) - 1
        members[place].inputs.append(input(members[place].seen, nextToken))
        members[place].open.insert(nextToken)
        return nextToken
    }

    // MARK: Looking

    func rows(of node: NodeID) -> NodeRows {
        NodeRows(map: map, store: members[Int(node.raw) - 1].disks.state)
    }

    /// The node where a partition leads and decides, if one does.
    mutating func leader(of partition: PartitionID) -> NodeID? {
        members.indices.first { members[$0].turn.isReady(partition) }.map { members[$0].id }
    }

    /// Has the leader of a partition hand it to another node.
    mutating func moveLeader(of partition: PartitionID, to node: NodeID) {
        guard let leader = leader(of: partition) else { return }
        members[Int(leader.raw) - 1].turn.with(partition) {
            $0.raft.transferLeadership(to: ReplicaID(of: node))
        }
    }

    /// Whether every message between partitions was folded, every partition has keys, and all nodes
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
            guard keys >= HostSettings().keysLow else { return false }
        }
        let first = try members[0].disks.state.rows(in: .state)
        return try members.dropFirst().allSatisfy { member in
            let others = try member.disks.state.rows(in: .state)
            return others.elementsEqual(first) { $0 == $1 }
        }
    }
}
