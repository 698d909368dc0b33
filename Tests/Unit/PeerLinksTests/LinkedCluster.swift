import Encryption
import Foundation
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import PeerLinks
import Platform
import Primitives
import Projections
import RocksKeyValue
import Synchronization
import TestLiterals
import Testing

/// A cluster of three nodes that run as in `warblerd`, with real threads, databases and clocks, and
/// peer links over loopback.
final class LinkedCluster: Sendable {
    static let map = PartitionMap(count: 6)
    static let all = map.groups

    private let directory = NSTemporaryDirectory() + "linked-\(UUID().uuidString)"
    private let ring = ClusterKeyRing.create(
        root: SecretKey([UInt8](repeating: 7, count: 32)),
        milliseconds: 1,
        random: { randomBytes($0) }
    )
    let machines: [LinkedMachine]

    /// Runs a scenario on serving nodes and stops them afterwards, even if it throws.
    static func run(_ scenario: (LinkedCluster) async throws -> Void) async throws {
        let cluster = try LinkedCluster()
        defer { try? FileManager.default.removeItem(atPath: cluster.directory) }
        do {
            for machine in cluster.machines { try await machine.listen() }
            cluster.introduce()
            try await withThrowingTaskGroup { group in
                for machine in cluster.machines { group.addTask { try await machine.start() } }
                try await group.waitForAll()
            }
            try await scenario(cluster)
        } catch {
            for machine in cluster.machines { await machine.stop() }
            throw error
        }
        for machine in cluster.machines { await machine.stop() }
    }

    private init() throws {
        let ids = (1...3).map { NodeID($0) }
        var machines: [LinkedMachine] = []
        for id in ids {
            machines.append(
                try LinkedMachine(id, among: ids, directory: "\(directory)/\(id)", ring: ring)
            )
        }
        self.machines = machines
    }

    /// Gives every running node the identities and addresses of its peers.
    func introduce() {
        let peers = machines.map(\.peer)
        for machine in machines { machine.links?.setPeers(peers) }
    }

    /// Writes entries to every partition, spread across the running nodes, and waits until all are
    /// acknowledged.
    func write(_ count: Int, _ name: String) async throws {
        let up = machines.compactMap(\.node)
        try await withThrowingTaskGroup { group in
            for (offset, partition) in Self.all.enumerated() {
                for number in 0..<count {
                    group.addTask {
                        try await Self.write(
                            "#\(name)-\(number)",
                            partition,
                            up,
                            first: offset + number
                        )
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private static func write(
        _ alias: RoomAlias,
        _ partition: PartitionID,
        _ up: [Node<RocksKeyValueStore>],
        first: Int
    ) async throws {
        let action = ReserveAlias(alias: alias, roomID: "!r", creator: "@a", confirm: true)
        let command = Command(
            id: up[0].mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: .reserveAlias(action)
        )
        // Retries use the same command ID, so a command that already succeeded returns its original
        // result.
        for attempt in first... {
            switch await up[attempt % up.count].submit(command, to: partition) {
            case .completed: return
            case .rejected(let error): throw error
            case .unavailable, .outcomeUnknown: try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    /// Waits until all running nodes have applied the same entries.
    func settle() async throws {
        let up = machines.compactMap(\.node)
        while !Self.all.allSatisfy({ partition in Set(up.map { $0.applied(partition) }).count == 1 }
        ) {
            try await Task.sleep(for: .milliseconds(20))
        }
    }
}

/// One machine of a `LinkedCluster`. It holds the state that persists across restarts of its node.
final class LinkedMachine: Sendable {
    private struct Process: Sendable {
        var node: Node<RocksKeyValueStore>?
        var links: PeerLinks?
        var stores: [RocksKeyValueStore] = []
        var watermark: DurabilityWatermark?
        var address = PeerAddress.ownLoopback
    }

    let id: NodeID
    private let directory: String
    private let ring: ClusterKeyRing
    private let keyring: DataKeyring
    private let process = Mutex(Process())

    var node: Node<RocksKeyValueStore>? { process.withLock { $0.node } }
    var links: PeerLinks? { process.withLock { $0.links } }
    private var key: NodeKey { NodeKey(LinkedNode.secret(id.raw)) }
    var peer: Peer { Peer(id, key.peerKey, at: process.withLock { $0.address }) }

    init(_ id: NodeID, among all: [NodeID], directory: String, ring: ClusterKeyRing) throws {
        self.id = id
        self.directory = directory
        self.ring = ring
        keyring = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [1: (0..<32).map { $0 }],
            current: 1,
            authenticates: true
        )
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        var bootstrap = Bootstrap(
            ClusterID(bytes: ring.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000)
        )
        let store = try openLog()
        for partition in LinkedCluster.all {
            var log = try MessageLog.recover(partition, from: store, watermark: nil).log
            try bootstrap.begin(&log, as: ReplicaID(of: id), voters: all.map { ReplicaID(of: $0) })
        }
        try store.write(bootstrap.rows, sync: true)
        try store.close()
        let watermark = DurabilityWatermark(bootEpoch: 1, entries: bootstrap.watermarks)
        process.withLock { $0.watermark = watermark }
    }

    private func openLog() throws -> RocksKeyValueStore {
        try RocksKeyValueStore(
            RocksOptions(
                path: directory + "/log",
                families: LogFamilies.all.map { RocksFamily($0, compression: .none) },
                encryption: .keyring(keyring)
            )
        )
    }

    private func openState() throws -> RocksKeyValueStore {
        try RocksKeyValueStore(
            RocksOptions(
                path: directory + "/state",
                families: [RocksFamily(.state)],
                durability: .noWAL,
                encryption: .keyring(keyring)
            )
        )
    }

    /// Opens the databases and the peer listener.
    func listen() async throws {
        let links = try PeerLinks(
            of: id,
            in: ClusterID(bytes: ring.clusterID),
            key: key,
            receive: { [weak self] message, _, arrival in
                self?.node?.receive(message, arrival: arrival)
            },
            event: { event in
                if case .dropped(let from, let reason) = event {
                    Issue.record("dropped from \(from): \(reason)")
                }
            }
        )
        var settings = NodeSettings(
            serverName: "t.example",
            partitions: LinkedCluster.map.count
        )
        settings.node = id
        let (log, state) = (try openLog(), try openState())
        let node = Node(
            settings: settings,
            log: log,
            state: state,
            ring: ring,
            entropy: { randomBytes($0) },
            writeWatermark: { [weak self] entries in self?.keep(entries) },
            delegate: TestNodeDelegate(send: { links.send($0) }),
            failed: { Issue.record("a node failed: \($0)") }
        )
        process.withLock { process in
            process.links = links
            process.node = node
            process.stores = [log, state]
        }
        let address = try await links.start(listeningOn: peer.address!)
        process.withLock { $0.address = address }
    }

    private func keep(_ entries: [WatermarkEntry]) {
        process.withLock { process in for entry in entries { process.watermark?.set(entry) } }
    }

    /// Starts the node and returns once it is serving, which requires a quorum.
    func start() async throws {
        guard let node else { return }
        let found = process.withLock { process in
            defer {
                process.watermark = DurabilityWatermark(
                    bootEpoch: DurabilityWatermark.bootEpoch(after: process.watermark),
                    entries: process.watermark?.entries ?? []
                )
            }
            return process.watermark
        }
        try await withCheckedThrowingContinuation { continuation in
            let thread = DedicatedThread {
                continuation.resume(
                    with: Result {
                        _ = try node.start(watermark: found, willBegin: { self.keep($0) }) { _ in }
                    }
                )
            }
            thread.start()
            thread.detach()
        }
    }

    func stop() async {
        let process = process.withLock { process in
            defer {
                process.node = nil
                process.links = nil
                process.stores = []
            }
            return process
        }
        await process.links?.stop()
        process.node?.stop()
        for store in process.stores { try? store.close(flushing: false) }
    }
}

private func randomBytes(_ count: Int) -> [UInt8] {
    var generator = SystemRandomNumberGenerator()
    return (0..<count).map { _ in UInt8.random(in: 0...255, using: &generator) }
}
