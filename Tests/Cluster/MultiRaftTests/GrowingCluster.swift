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
import Synchronization
import TestLiterals
import Testing

/// Production nodes in one thread, with a network that loses what is sent to a machine that is off.
final class GrowingCluster {
    typealias Store = MemoryKeyValueStore
    struct Stuck: Error {}

    final class Machine {
        var log = Machine.emptyLog()
        var state = Machine.emptyState()
        var mark: Mark?
        var node: SteppedNode<Store>?
        var serving = Flag()

        static func emptyLog() -> Store {
            Store(families: LogFamilies.all + [.default], durability: .synced)
        }

        static func emptyState() -> Store {
            Store(families: [.state], durability: .noWAL(spontaneousFlushOneIn: 0, seed: 1))
        }

        func keep(_ entries: [MarkEntry]) {
            for entry in entries { mark?.set(entry) }
        }
    }

    final class Flag: Sendable {
        private let isRaised = Atomic(false)
        var isUp: Bool { isRaised.load(ordering: .relaxed) }
        func raise() { isRaised.store(true, ordering: .relaxed) }
    }

    /// What nodes share: a clock, chance, and letters under way.
    private final class World: Sendable {
        let nanoseconds = Atomic<UInt64>(1)
        let chance = Mutex(SeededGenerator(seed: 7))
        let letters = Mutex<[(from: NodeID, to: NodeID, message: PeerMessage)]>([])

        func random(_ count: Int) -> [UInt8] {
            chance.withLock { chance in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
            }
        }

        var now: MonotonicTime { MonotonicTime(nanoseconds: nanoseconds.load(ordering: .relaxed)) }
    }

    let partitions = 2
    private(set) var machines: [NodeID: Machine] = [:]
    private let world = World()
    private let ring = ClusterRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1
    ) { [UInt8](repeating: 9, count: $0) }
    private var host = HostSettings()
    /// True loses a message on its way.
    var loses: (_ from: NodeID, _ to: NodeID) -> Bool = { _, _ in false }

    /// One node founds the cluster.
    init() throws {
        host.awayTicks = 100
        try start(1)
        try run { try $0.voters(.control, at: 1) == [1] }
    }

    var all: [PartitionID] { PartitionMap(count: partitions).groups }

    // MARK: Machines

    func start(_ number: UInt32) throws {
        let id = NodeID(number)
        var settings = NodeSettings(serverName: "t.example", partitions: partitions)
        settings.host = host
        settings.node = id
        settings.peers = machines.keys.filter { $0 != id }.sorted()
        let machine = machines[id] ?? Machine()
        machines[id] = machine
        let node = Node(
            settings: settings,
            log: machine.log,
            state: machine.state,
            ring: ring,
            entropy: { [world] in world.random($0) },
            time: NodeTime(
                monotonic: { [world] in world.now },
                wall: { [world] in
                    WallTime(milliseconds: 1_700_000_000_000 + world.now.milliseconds)
                }
            ),
            writeMark: { _ in },
            send: { [world] letters in
                world.letters.withLock { $0 += letters.map { (id, $0.to, $0.message) } }
            },
            publish: { _ in },
            failed: { Issue.record("node \(id) failed: \($0)") }
        )
        let found = machine.mark
        let serving = Flag()
        machine.serving = serving
        machine.mark = Mark(
            incarnation: Mark.incarnation(after: found),
            entries: found?.entries ?? []
        )
        machine.node = try SteppedNode(
            node,
            mark: found,
            willBegin: { machine.keep($0) },
            serving: {
                if case .failure(let error) = $0 { Issue.record(error) }
                serving.raise()
            }
        )
    }

    /// The power fails.
    func stop(_ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.node = nil
        machine.log.crash()
        machine.state.crash()
    }

    /// It comes back with new disks.
    func loseDisks(_ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.log = Machine.emptyLog()
        machine.state = Machine.emptyState()
        machine.mark = nil
    }

    struct DiskCopy {
        fileprivate let log: Store.DiskImage
        fileprivate let state: Store.DiskImage
        fileprivate let mark: Mark?
    }

    func copyDisks(_ number: UInt32) -> DiskCopy {
        let machine = machines[NodeID(number)]!
        return DiskCopy(
            log: machine.log.diskImage(),
            state: machine.state.diskImage(),
            mark: machine.mark
        )
    }

    /// It comes back with disks as they were.
    func putBack(_ copy: DiskCopy, _ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.log.rollBack(to: copy.log)
        machine.state.rollBack(to: copy.state)
        machine.mark = copy.mark
    }

    func join(_ number: UInt32) throws {
        let description = NodeDescription(name: "n\(number)", address: "")
        try perform(.changeNode(ChangeNode(NodeID(number), .join(description))), in: .control)
        try start(number)
    }

    // MARK: Time

    /// 50 ms pass.
    func step() throws {
        world.nanoseconds.add(50_000_000, ordering: .relaxed)
        let letters = world.letters.withLock { letters in
            defer { letters = [] }
            return letters
        }
        for letter in letters where !loses(letter.from, letter.to) {
            machines[letter.to]?.node?.node.receive(letter.message)
        }
        for (_, machine) in machines.sorted(by: { $0.key < $1.key }) {
            guard let node = machine.node else { continue }
            try node.pass()
            try node.passLiveness()
            while let write = node.nextWrite() {
                if !write.rows.isEmpty { try machine.log.write(write.rows, sync: write.mustSync) }
                var marks = node.wrote(write)
                while !marks.isEmpty {
                    machine.keep(marks)
                    marks = node.marked()
                }
            }
        }
    }

    func run(for seconds: Int) throws { for _ in 0..<seconds * 20 { try step() } }

    func run(
        _ comment: Comment? = nil,
        _ location: SourceLocation = #_sourceLocation,
        until isDone: (GrowingCluster) throws -> Bool
    ) throws {
        for _ in 0..<2_400 {
            if try isDone(self) { return }
            try step()
        }
        let picture = all.map { partition in
            let members = machines.keys.sorted().map { id in
                "\(id): \((try? group(partition, at: id.raw)?.members.description) ?? "-")"
            }
            return "\(partition) at " + members.joined(separator: ", ")
        }
        Issue.record(
            "\(comment ?? "it never came"): \(picture.joined(separator: "; "))",
            sourceLocation: location
        )
        throw Stuck()
    }

    /// Asks one node after another until one of them has done it.
    func perform(_ action: Command.Action, in partition: PartitionID) throws {
        var asked = 0
        let id = CommandID(high: world.chance.withLock { $0.next() }, low: 0)
        let command = Command(id: id, answerLifetime: Command.mintedLifetime, action: action)
        let up = machines.filter { $0.value.node != nil }.sorted { $0.key < $1.key }
        let answer = Answer()
        up[0].value.node?.node.submit(command, to: partition) { answer.put($0) }
        try run("\(action)") { _ in
            switch answer.take() {
            case .answered?: return true
            case .rejected(let error)?: throw error
            case .unavailable?, .outcomeUnknown?:
                asked += 1
                let next = up[asked % up.count].value
                next.node?.node.submit(command, to: partition) { answer.put($0) }
                return false
            case nil: return false
            }
        }
    }

    private final class Answer: Sendable {
        private let outcome = Mutex<CommandOutcome?>(nil)
        func put(_ new: CommandOutcome) { outcome.withLock { $0 = new } }
        func take() -> CommandOutcome? {
            outcome.withLock { outcome in
                defer { outcome = nil }
                return outcome
            }
        }
    }

    // MARK: Looking

    /// Who holds a partition, as far as a node has applied it. Nil where the node is off, has nothing of
    /// it yet, or does not serve it.
    func group(_ partition: PartitionID, at number: UInt32) throws -> ReplicaGroup? {
        guard let node = machines[NodeID(number)]?.node?.node else { return nil }
        guard !node.view().withheld.contains(partition) else { return nil }
        return try node.view().reader(partition).group.map { try ReplicaGroup(decoding: $0.group) }
    }

    func voters(_ partition: PartitionID, at number: UInt32) throws -> [UInt32] {
        let members = try group(partition, at: number)?.members
        return members.map { $0.isJoint ? [] : $0.voters.map(\.node.raw).sorted() } ?? []
    }

    /// Whether all nodes that are on serve, and know these voters and learners of every partition.
    func isHeld(by voters: [UInt32], learners: [UInt32] = []) throws -> Bool {
        for (id, machine) in machines where machine.node != nil {
            guard machine.serving.isUp else { return false }
            for partition in all {
                guard let members = try group(partition, at: id.raw)?.members, !members.isJoint,
                    members.voters.map(\.node.raw).sorted() == voters,
                    members.learners.map(\.node.raw).sorted() == learners
                else { return false }
            }
        }
        return true
    }

    /// Writes something into every partition.
    func write(_ name: RoomAlias) throws {
        for partition in all {
            let alias = ReserveAlias(alias: name, roomID: "!r", creator: "@a", confirm: true)
            try perform(.reserveAlias(alias), in: partition)
        }
    }

    /// Whether a node's rows have what was written.
    func holds(_ name: RoomAlias, at number: UInt32) throws -> Bool {
        guard let node = machines[NodeID(number)]?.node?.node else { return false }
        let view = node.view()
        return try all.allSatisfy {
            try !view.withheld.contains($0) && view.reader($0).alias(name) != nil
        }
    }
}
