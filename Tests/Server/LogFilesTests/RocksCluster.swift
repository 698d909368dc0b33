import Encryption
import Foundation
import Homeserver
import KeyValue
import Keyspace
import LogFiles
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import RocksKeyValue
import Synchronization
import TestLiterals

/// Three nodes that were founded together, each on databases of its own as a start opens them, stepped in
/// one thread on a time that the test makes up.
final class RocksCluster {
    struct Stuck: Error {}

    final class Machine {
        let folder: String
        var mark: Mark?
        var databases: NodeDatabases?
        var node: SteppedNode<RocksKeyValueStore>?
        /// What its last start found damaged, and went on without.
        var mended: [NodeDatabases.Mended] = []
        /// What ended its process.
        var failure: (any Error)?

        init(_ folder: String) { self.folder = folder }

        func keep(_ entries: [MarkEntry]) { for entry in entries { mark?.set(entry) } }
    }

    private final class World: Sendable {
        let nanoseconds = Atomic<UInt64>(1)
        let chance = Mutex(SeededGenerator(seed: 7))
        let letters = Mutex<[(to: NodeID, message: PeerMessage)]>([])
        let answers = Mutex<[Int: CommandOutcome]>([:])

        func random(_ count: Int) -> [UInt8] {
            chance.withLock { chance in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
            }
        }
    }

    static let map = PartitionMap(count: 2)
    static let all = map.groups

    let folder = NSTemporaryDirectory() + "cluster-\(UUID().uuidString)"
    private(set) var machines: [NodeID: Machine] = [:]
    /// Whether their configurations name the others.
    var namesPeers = false
    private let world = World()
    private let keyring: DataKeyring
    private let ring = ClusterRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1
    ) { [UInt8](repeating: 9, count: $0) }

    init() throws {
        keyring = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [1: (0..<32).map { $0 }],
            current: 1
        )
        let ids = (1...3).map { NodeID($0) }
        for id in ids {
            let machine = Machine("\(folder)/\(id)")
            machines[id] = machine
            try FileManager.default.createDirectory(
                atPath: machine.folder,
                withIntermediateDirectories: true
            )
            try found(machine, as: id, among: ids)
            try start(id.raw)
        }
        try settle()
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func found(_ machine: Machine, as node: NodeID, among all: [NodeID]) throws {
        var founding = Founding(
            ClusterID(bytes: ring.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000)
        )
        let store = try RocksKeyValueStore(logOptions(machine))
        for partition in Self.all {
            var log = try MessageLog.recover(partition, from: store, mark: nil).log
            try founding.begin(
                &log,
                as: ReplicaID(of: node),
                voters: all.map { ReplicaID(of: $0) }
            )
        }
        try store.write(founding.rows, sync: true)
        try store.close()
        machine.mark = Mark(incarnation: 1, entries: founding.marks)
    }

    func logOptions(_ machine: Machine) -> RocksOptions {
        RocksOptions(
            path: machine.folder + "/log",
            families: LogFamilies.all.map { RocksFamily($0, compression: .none) },
            encryption: .keyring(keyring)
        )
    }

    private func stateOptions(_ machine: Machine) -> RocksOptions {
        RocksOptions(
            path: machine.folder + "/state",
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
        let found = machine.mark
        machine.mended = []
        machine.failure = nil
        let databases = try NodeDatabases(
            log: logOptions(machine),
            state: stateOptions(machine),
            mark: found,
            hasPeers: namesPeers
        ) { machine.mended.append($0) }
        machine.databases = databases
        var settings = NodeSettings(serverName: "t.example", partitions: Self.map.count)
        settings.node = id
        if namesPeers { settings.peers = machines.keys.filter { $0 != id }.sorted() }
        let world = self.world
        let node = Node(
            settings: settings,
            log: databases.log,
            state: databases.state,
            ring: ring,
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
            writeMark: { _ in },
            send: { letters in world.letters.withLock { $0 += letters } },
            publish: { _ in },
            failed: { _ in }
        )
        machine.mark = Mark(
            incarnation: Mark.incarnation(after: found),
            entries: found?.entries ?? []
        )
        machine.node = try SteppedNode(node, mark: found, willBegin: { machine.keep($0) })
    }

    /// The process is gone, from one moment to the next.
    func stop(_ number: UInt32) throws {
        let machine = machine(number)
        machine.node?.abandon()
        machine.node = nil
        try machine.databases?.log.close(flushing: false)
        try machine.databases?.state.close(flushing: false)
        machine.databases = nil
    }

    // MARK: Time

    /// 50 ms pass.
    func step() throws {
        world.nanoseconds.add(50_000_000, ordering: .relaxed)
        let letters = world.letters.withLock { letters in
            defer { letters = [] }
            return letters
        }
        for letter in letters { machines[letter.to]?.node?.node.receive(letter.message) }
        for id in machines.keys.sorted() {
            let machine = machines[id]!
            guard let node = machine.node, let log = machine.databases?.log else { continue }
            do {
                try node.pass()
                try node.passLiveness()
                while let write = node.nextWrite() {
                    if !write.rows.isEmpty { try log.write(write.rows, sync: write.mustSync) }
                    var marks = node.wrote(write)
                    while !marks.isEmpty {
                        machine.keep(marks)
                        marks = node.marked()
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

    /// Until all that run serve everything, and are equally far.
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

    /// Puts so many records into each partition, and has them acknowledged.
    func write(_ count: Int, _ name: String, to partitions: [PartitionID] = all) throws {
        var asked = 0
        var waiting: [Int: (Command, PartitionID)] = [:]
        for partition in partitions {
            for number in 0..<count {
                let alias: RoomAlias = "#\(name)-\(number)-\(String(repeating: "x", count: 120))"
                let action = ReserveAlias(alias: alias, roomID: "!r", creator: "@a", confirm: true)
                let command = Command(
                    id: CommandID(high: world.chance.withLock { $0.next() }, low: 0),
                    answerLifetime: Command.mintedLifetime,
                    action: .reserveAlias(action)
                )
                waiting[waiting.count] = (command, partition)
            }
        }
        world.answers.withLock { $0 = [:] }
        var steps = 0
        try run {
            let answers = world.answers.withLock { answers in
                defer { answers = [:] }
                return answers
            }
            for (number, outcome) in answers {
                switch outcome {
                case .answered: waiting[number] = nil
                case .rejected(let error): throw error
                case .unavailable, .outcomeUnknown:
                    if let one = waiting[number] { ask(number, one, &asked) }
                }
            }
            // Whoever was asked may be gone: the others are asked again after 5 s.
            if steps.isMultiple(of: 100) {
                for (number, one) in waiting { ask(number, one, &asked) }
            }
            steps += 1
            return waiting.isEmpty
        }
    }

    private func ask(_ number: Int, _ one: (Command, PartitionID), _ asked: inout Int) {
        let up = machines.sorted { $0.key < $1.key }.compactMap { $0.value.node?.node }
        asked += 1
        up[asked % up.count].submit(one.0, to: one.1) { [world] outcome in
            world.answers.withLock { $0[number] = outcome }
        }
    }

    // MARK: Looking

    /// Every record and row of a node, but for what is its own: where its rows lie.
    func content(_ number: UInt32) throws -> [[[UInt8]]] {
        let machine = machine(number)
        guard let databases = machine.databases else { throw machine.failure ?? Stuck() }
        var found: [[[UInt8]]] = []
        for family in [LogFamilies.records, LogFamilies.passing] {
            found.append(try databases.log.rows(in: family).flatMap { [$0.key, $0.value] })
        }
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

    /// Damaged records that a check of all logs names.
    func holes(_ number: UInt32) throws -> Int {
        let log = machine(number).databases!.log
        return try Self.all.reduce(0) { count, partition in
            let found = try MessageLog.recover(partition, from: log, mark: nil).log
            return count + (try found.verify(holesMax: .max).holes.count)
        }
    }

    // MARK: Damage

    /// The largest file of a kind, in `log` or `state`.
    func largest(_ kind: String, in database: String, of number: UInt32) throws -> String {
        let folder = machine(number).folder + "/" + database
        let files = try FileManager.default.contentsOfDirectory(atPath: folder)
            .filter { $0.contains(kind) }
        func size(_ file: String) throws -> Int {
            try Data(contentsOf: URL(fileURLWithPath: folder + "/" + file)).count
        }
        return folder + "/" + (try files.max { try size($0) < size($1) })!
    }

    /// A bit flips, so far into what is stored behind the file's header.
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
