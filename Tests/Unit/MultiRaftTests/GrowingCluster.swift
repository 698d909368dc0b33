import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import Primitives
import Projections
import Raft
import Synchronization
import TestLiterals
import Testing

/// A single-threaded test cluster of production nodes. Its network drops messages that are sent to
/// a stopped machine.
final class GrowingCluster {
    typealias Store = MemoryKeyValueStore
    struct Stuck: Error {}

    final class Machine {
        var log = Machine.emptyLog()
        var state = Machine.emptyState()
        var watermark: DurabilityWatermark?
        var node: SteppedNode<Store>?
        var serving = Flag()
        /// The release with which the machine starts next.
        var release = Release.current

        static func emptyLog() -> Store {
            Store(families: LogFamilies.all + [.default], durability: .synced)
        }

        static func emptyState() -> Store {
            Store(families: [.state], durability: .noWAL(spontaneousFlushOneIn: 0, seed: 1))
        }

        func keep(_ entries: [WatermarkEntry]) {
            for entry in entries { watermark?.set(entry) }
        }
    }

    final class Flag: Sendable {
        private let isRaised = Atomic(false)
        var isUp: Bool { isRaised.load(ordering: .relaxed) }
        func raise() { isRaised.store(true, ordering: .relaxed) }
    }

    /// The state that all nodes share: a clock, a random number generator and the messages in
    /// flight.
    private final class World: Sendable {
        let nanoseconds = Atomic<UInt64>(1)
        let generator = Mutex(SeededGenerator(seed: 7))
        let messages = Mutex<[(from: NodeID, to: NodeID, message: PeerMessage)]>([])

        func random(_ count: Int) -> [UInt8] {
            generator.withLock { generator in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
            }
        }

        var now: MonotonicTime { MonotonicTime(nanoseconds: nanoseconds.load(ordering: .relaxed)) }
    }

    let partitions = 2
    private(set) var machines: [NodeID: Machine] = [:]
    private let world = World()
    private let ring = ClusterKeyRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1
    ) { [UInt8](repeating: 9, count: $0) }
    private var host = SchedulerSettings()
    /// Returns true if a message between two nodes should be dropped.
    var loses: (_ from: NodeID, _ to: NodeID) -> Bool = { _, _ in false }

    /// Bootstraps a cluster of one node.
    init(requiresFilesToVote: Bool = false, snapshots: SnapshotSettings = SnapshotSettings()) throws
    {
        host.snapshots = snapshots
        host.downTicks = 100
        host.requiresFilesToVote = requiresFilesToVote
        try start(1)
        try run { try $0.voters(.control, at: 1) == [1] }
    }

    var all: [PartitionID] { PartitionMap(count: partitions).groups }

    // MARK: Nodes and disks

    func start(_ number: UInt32) throws {
        let id = NodeID(number)
        var settings = NodeSettings(serverName: "t.example", partitions: partitions)
        settings.scheduler = host
        settings.node = id
        settings.peers = machines.keys.filter { $0 != id }.sorted()
        let machine = machines[id] ?? Machine()
        machines[id] = machine
        settings.release = machine.release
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
            writeWatermark: { _ in },
            delegate: TestNodeDelegate(
                send: { [world] messages in
                    world.messages.withLock { $0 += messages.map { (id, $0.to, $0.message) } }
                }
            ),
            failed: { Issue.record("node \(id) failed: \($0)") }
        )
        let found = machine.watermark
        let serving = Flag()
        machine.serving = serving
        machine.watermark = DurabilityWatermark(
            bootEpoch: DurabilityWatermark.bootEpoch(after: found),
            entries: found?.entries ?? []
        )
        machine.node = try SteppedNode(
            node,
            watermark: found,
            willBegin: { machine.keep($0) },
            serving: {
                if case .failure(let error) = $0 { Issue.record(error) }
                serving.raise()
            }
        )
    }

    /// Simulates a power failure on a machine.
    func stop(_ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.node = nil
        machine.log.crash()
        machine.state.crash()
    }

    /// Replaces a machine's disks with empty ones.
    func loseDisks(_ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.log = Machine.emptyLog()
        machine.state = Machine.emptyState()
        machine.watermark = nil
    }

    struct DiskCopy {
        fileprivate let log: Store.DiskImage
        fileprivate let state: Store.DiskImage
        fileprivate let watermark: DurabilityWatermark?
    }

    func copyDisks(_ number: UInt32) -> DiskCopy {
        let machine = machines[NodeID(number)]!
        return DiskCopy(
            log: machine.log.diskImage(),
            state: machine.state.diskImage(),
            watermark: machine.watermark
        )
    }

    /// Rolls a machine's disks back to an earlier copy.
    func putBack(_ copy: DiskCopy, _ number: UInt32) {
        let machine = machines[NodeID(number)]!
        machine.log.rollBack(to: copy.log)
        machine.state.rollBack(to: copy.state)
        machine.watermark = copy.watermark
    }

    func join(_ number: UInt32) throws {
        let description = NodeDescription(name: "n\(number)", address: "")
        try perform(.changeNode(ChangeNode(NodeID(number), .join(description))), in: .control)
        try start(number)
    }

    // MARK: Running

    /// Advances the simulation by 50 ms.
    func step() throws {
        world.nanoseconds.add(50_000_000, ordering: .relaxed)
        let messages = world.messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
        for envelope in messages where !loses(envelope.from, envelope.to) {
            machines[envelope.to]?.node?.node.receive(envelope.message)
        }
        for (_, machine) in machines.sorted(by: { $0.key < $1.key }) {
            guard let node = machine.node else { continue }
            try node.pass()
            try node.passLiveness()
            while let write = node.nextWrite() {
                if !write.rows.isEmpty { try machine.log.write(write.rows, sync: write.mustSync) }
                var watermarks = node.wrote(write)
                while !watermarks.isEmpty {
                    machine.keep(watermarks)
                    watermarks = node.watermarkWritten()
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
        let summary = all.map { partition in
            let members = machines.keys.sorted().map { id in
                "\(id): \((try? group(partition, at: id.raw)?.members.description) ?? "-")"
            }
            return "\(partition) at " + members.joined(separator: ", ")
        }
        Issue.record(
            "\(comment ?? "it never came"): \(summary.joined(separator: "; "))",
            sourceLocation: location
        )
        throw Stuck()
    }

    /// Submits a command to each running node in turn until it succeeds.
    func perform(_ action: Command.Action, in partition: PartitionID) throws {
        var attempts = 0
        let id = CommandID(high: world.generator.withLock { $0.next() }, low: 0)
        let command = Command(id: id, resultLifetime: Command.generatedIDLifetime, action: action)
        let up = machines.filter { $0.value.node != nil }.sorted { $0.key < $1.key }
        let result = OutcomeBox()
        up[0].value.node?.node.submit(command, to: partition) { result.put($0) }
        try run("\(action)") { _ in
            switch result.take() {
            case .completed?: return true
            case .rejected(let error)?: throw error
            case .unavailable?, .outcomeUnknown?:
                attempts += 1
                let next = up[attempts % up.count].value
                next.node?.node.submit(command, to: partition) { result.put($0) }
                return false
            case nil: return false
            }
        }
    }

    private final class OutcomeBox: Sendable {
        private let outcome = Mutex<CommandOutcome?>(nil)
        func put(_ new: CommandOutcome) { outcome.withLock { $0 = new } }
        func take() -> CommandOutcome? {
            outcome.withLock { outcome in
                defer { outcome = nil }
                return outcome
            }
        }
    }

    // MARK: Inspection

    /// Returns a partition's membership as a node has applied it, or nil if the node is stopped,
    /// has no data for the partition yet or does not serve it.
    func group(_ partition: PartitionID, at number: UInt32) throws -> ReplicaGroup? {
        guard let node = machines[NodeID(number)]?.node?.node else { return nil }
        guard !node.view().withheld.contains(partition) else { return nil }
        return try node.view().reader(partition).group.map { try ReplicaGroup(decoding: $0.group) }
    }

    func voters(_ partition: PartitionID, at number: UInt32) throws -> [UInt32] {
        let members = try group(partition, at: number)?.members
        return members.map { $0.isJoint ? [] : $0.voters.map(\.node.raw).sorted() } ?? []
    }

    /// Returns whether all running nodes are serving and have these voters and learners for every
    /// partition.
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

    /// Writes an alias to every partition.
    func write(_ name: RoomAlias) throws {
        for partition in all {
            let alias = ReserveAlias(alias: name, roomID: "!r", creator: "@a", confirm: true)
            try perform(.reserveAlias(alias), in: partition)
        }
    }

    /// Returns whether a node's state store contains the alias in every partition.
    func holds(_ name: RoomAlias, at number: UInt32) throws -> Bool {
        guard let node = machines[NodeID(number)]?.node?.node else { return false }
        let view = node.view()
        return try all.allSatisfy {
            try !view.withheld.contains($0) && view.reader($0).alias(name) != nil
        }
    }
}
