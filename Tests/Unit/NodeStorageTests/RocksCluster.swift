import Encryption
import Foundation
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import NodeStorage
import NodeTestSupport
import Partitions
import Primitives
import Projections
import RocksKeyValue
import Synchronization
import TestLiterals

/// A three-node test cluster with real RocksDB databases, which each node opens as it would at
/// startup. The nodes are bootstrapped together and stepped in one thread on a simulated clock.
final class RocksCluster {
    struct Stuck: Error {}

    final class Machine {
        let directory: String
        var watermark: DurabilityWatermark?
        var databases: NodeDatabases?
        var node: SteppedNode<RocksKeyValueStore>?
        /// The corrupt data that the last startup found and discarded.
        var repairs: [NodeDatabases.DatabaseRepair] = []
        /// The error that stopped the node.
        var failure: (any Error)?

        init(_ directory: String) { self.directory = directory }

        func updateWatermark(_ entries: [WatermarkEntry]) {
            for entry in entries { watermark?.set(entry) }
        }
    }

    private final class World: Sendable {
        let nanoseconds = Atomic<UInt64>(1)
        let generator = Mutex(SeededGenerator(seed: 7))
        let messages = Mutex<[(to: NodeID, message: PeerMessage)]>([])
        let outcomes = Mutex<[Int: CommandOutcome]>([:])

        func random(_ count: Int) -> [UInt8] {
            generator.withLock { generator in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
            }
        }
    }

    static let map = PartitionMap(count: 2)
    static let all = map.groups

    let directory = NSTemporaryDirectory() + "cluster-\(UUID().uuidString)"
    private(set) var machines: [NodeID: Machine] = [:]
    /// Whether each node's configuration lists its peers.
    var namesPeers = false
    private let world = World()
    private let keyring: DataKeyring
    private let keyRing = ClusterKeyRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1
    ) { [UInt8](repeating: 9, count: $0) }

    init() throws {
        keyring = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [1: (0..<32).map { $0 }],
            current: 1,
            authenticates: true
        )
        let ids = (1...3).map { NodeID($0) }
        for id in ids {
            let machine = Machine("\(directory)/\(id)")
            machines[id] = machine
            try FileManager.default.createDirectory(
                atPath: machine.directory,
                withIntermediateDirectories: true
            )
            try found(machine, as: id, among: ids)
            try start(id.raw)
        }
        try settle()
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func found(_ machine: Machine, as node: NodeID, among all: [NodeID]) throws {
        var bootstrap = Bootstrap(
            ClusterID(bytes: keyRing.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000)
        )
        let store = try RocksKeyValueStore(logOptions(machine))
        for partition in Self.all {
            var log = try MessageLog.recover(partition, from: store, watermark: nil).log
            try bootstrap.begin(
                &log,
                as: ReplicaID(of: node),
                voters: all.map { ReplicaID(of: $0) }
            )
        }
        try store.write(bootstrap.rows, sync: true)
        try store.close()
        machine.watermark = DurabilityWatermark(bootEpoch: 1, entries: bootstrap.watermarks)
    }

    func logOptions(_ machine: Machine) -> RocksOptions {
        RocksOptions(
            path: machine.directory + "/log",
            families: LogFamilies.all.map { RocksFamily($0, compression: .none) },
            encryption: .keyring(keyring)
        )
    }

    private func stateOptions(_ machine: Machine) -> RocksOptions {
        RocksOptions(
            path: machine.directory + "/state",
            families: [RocksFamily(.state)],
            durability: .noWAL,
            encryption: .keyring(keyring)
        )
    }

    // MARK: Machines

    func machine(_ number: UInt32) -> Machine { machines[NodeID(number)]! }

    func start(_ number: UInt32) throws {
        let id = NodeID(number)
        let machine = machine(number)
        let found = machine.watermark
        machine.repairs = []
        machine.failure = nil
        let databases = try NodeDatabases(
            log: logOptions(machine),
            state: stateOptions(machine),
            watermark: found,
            hasPeers: namesPeers
        ) { machine.repairs.append($0) }
        machine.databases = databases
        var settings = NodeSettings(serverName: "t.example", partitions: Self.map.count)
        settings.node = id
        if namesPeers { settings.peers = machines.keys.filter { $0 != id }.sorted() }
        let world = self.world
        let node = Node(
            settings: settings,
            log: databases.log,
            state: databases.state,
            ring: keyRing,
            entropy: { world.random($0) },
            time: NodeTime(
                monotonic: {
                    MonotonicTime(nanoseconds: world.nanoseconds.load(ordering: .relaxed))
                },
                wall: {
                    let elapsed = world.nanoseconds.load(ordering: .relaxed) / 1_000_000
                    return WallTime(milliseconds: 1_700_000_000_000 + elapsed)
                }
            ),
            writeWatermark: { _ in },
            delegate: TestNodeDelegate(send: { messages in
                world.messages.withLock { $0 += messages }
            }),
            failed: { _ in }
        )
        machine.watermark = DurabilityWatermark(
            bootEpoch: DurabilityWatermark.bootEpoch(after: found),
            entries: found?.entries ?? []
        )
        machine.node = try SteppedNode(
            node,
            watermark: found,
            willBegin: { machine.updateWatermark($0) }
        )
    }

    /// Stops a node abruptly, as if its process were killed.
    func stop(_ number: UInt32) throws {
        let machine = machine(number)
        machine.node?.abandon()
        machine.node = nil
        try machine.databases?.log.close(flushing: false)
        try machine.databases?.state.close(flushing: false)
        machine.databases = nil
    }

    // MARK: Time

    /// Advances the simulated clock by 50 ms and runs every node once.
    func step() throws {
        world.nanoseconds.add(50_000_000, ordering: .relaxed)
        let messages = world.messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
        for envelope in messages { machines[envelope.to]?.node?.node.receive(envelope.message) }
        for id in machines.keys.sorted() {
            let machine = machines[id]!
            guard let node = machine.node, let log = machine.databases?.log else { continue }
            do {
                try node.pass()
                try node.passLiveness()
                while let write = node.nextWrite() {
                    if !write.rows.isEmpty { try log.write(write.rows, sync: write.mustSync) }
                    var watermarkEntries = node.wrote(write)
                    while !watermarkEntries.isEmpty {
                        machine.updateWatermark(watermarkEntries)
                        watermarkEntries = node.watermarkWritten()
                    }
                }
            } catch {
                try stop(id.raw)
                machine.failure = error
            }
        }
    }

    func run(until isDone: () throws -> Bool) throws {
        for _ in 0..<2_400 {
            if try isDone() { return }
            try step()
        }
        throw Stuck()
    }

    func run(for seconds: Int) throws { for _ in 0..<seconds * 20 { try step() } }

    /// Runs until all running nodes serve every partition and have applied the same entries.
    func settle() throws {
        try run {
            let nodes = machines.values.compactMap { $0.node?.node }
            return Self.all.allSatisfy { partition in
                let applied = Set(nodes.map { $0.applied(partition) })
                return applied.count == 1 && applied.first! > .zero
            } && nodes.allSatisfy(\.faults.isEmpty)
        }
    }

    // MARK: Work

    /// Writes `count` entries to each partition and waits until they are acknowledged.
    func write(_ count: Int, _ name: String, to partitions: [PartitionID] = all) throws {
        var attempts = 0
        var waiting: [Int: (Command, PartitionID)] = [:]
        for partition in partitions {
            for number in 0..<count {
                let alias: RoomAlias = "#\(name)-\(number)-\(String(repeating: "x", count: 120))"
                let action = ReserveAlias(alias: alias, roomID: "!r", creator: "@a", confirm: true)
                let command = Command(
                    id: CommandID(high: world.generator.withLock { $0.next() }, low: 0),
                    resultLifetime: Command.generatedIDLifetime,
                    action: .reserveAlias(action)
                )
                waiting[waiting.count] = (command, partition)
            }
        }
        world.outcomes.withLock { $0 = [:] }
        var steps = 0
        try run {
            let outcomes = world.outcomes.withLock { outcomes in
                defer { outcomes = [:] }
                return outcomes
            }
            for (number, outcome) in outcomes {
                switch outcome {
                case .completed: waiting[number] = nil
                case .rejected(let error): throw error
                case .unavailable, .outcomeUnknown:
                    if let one = waiting[number] { submit(number, one, &attempts) }
                }
            }
            // The node that received a command may have stopped, so commands are resubmitted every
            // 5 s.
            if steps.isMultiple(of: 100) {
                for (number, one) in waiting { submit(number, one, &attempts) }
            }
            steps += 1
            return waiting.isEmpty
        }
    }

    private func submit(_ number: Int, _ one: (Command, PartitionID), _ attempts: inout Int) {
        let up = machines.sorted { $0.key < $1.key }.compactMap { $0.value.node?.node }
        attempts += 1
        up[attempts % up.count].submit(one.0, to: one.1) { [world] outcome in
            world.outcomes.withLock { $0[number] = outcome }
        }
    }

    // MARK: Inspection

    /// Returns all log entries and rows of a node, without the key prefix, which differs between
    /// nodes.
    func content(_ number: UInt32) throws -> [[[UInt8]]] {
        let machine = machine(number)
        guard let databases = machine.databases else { throw machine.failure ?? Stuck() }
        let records = try databases.log.rows(in: LogFamilies.records)
        var found: [[[UInt8]]] = [records.flatMap { [$0.key, $0.value] }]
        for partition in Self.all {
            let generations = try RowGenerations(of: partition, in: databases.state)
            let space = RowSpace(partition, generations.generation(of: .current) ?? .first)
            found.append(
                try databases.state.rows(from: space.prefix, to: space.end, in: .state)
                    .flatMap { [Array($0.key.dropFirst(RowSpace.prefixBytes)), $0.value] }
            )
        }
        return found
    }

    /// Returns the number of corrupt entries that verifying all of a node's logs finds.
    func corruptEntryCount(_ number: UInt32) throws -> Int {
        let log = machine(number).databases!.log
        return try Self.all.reduce(0) { count, partition in
            let found = try MessageLog.recover(partition, from: log, watermark: nil).log
            return count + (try found.verify(corruptEntriesMax: .max).corruptEntries.count)
        }
    }

    // MARK: Fault injection

    /// Returns the path of the largest file of a kind in the `log` or `state` database.
    func largest(_ kind: String, in database: String, of number: UInt32) throws -> String {
        let directory = machine(number).directory + "/" + database
        let files = try FileManager.default.contentsOfDirectory(atPath: directory)
            .filter { $0.contains(kind) }
        func size(_ file: String) throws -> Int {
            try Data(contentsOf: URL(fileURLWithPath: directory + "/" + file)).count
        }
        return directory + "/" + (try files.max { try size($0) < size($1) })!
    }

    /// Flips a bit at the given fraction of the data that follows the file's header.
    func flip(_ path: String, at part: Double) throws {
        let size = try Data(contentsOf: URL(fileURLWithPath: path)).count
        try flip(path, byte: 4_096 + Int(Double(size - 4_096) * part))
    }

    func flip(_ path: String, byte place: Int) throws {
        let place = UInt64(place)
        let file = try FileHandle(forUpdating: URL(fileURLWithPath: path))
        try file.seek(toOffset: place)
        let byte = try file.read(upToCount: 1)![0]
        try file.seek(toOffset: place)
        try file.write(contentsOf: Data([byte ^ 0x10]))
        try file.close()
    }
}
