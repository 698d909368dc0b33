import ClusterService
import Encryption
import GatewayTestSupport
import KeyFiles
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import NodeTestSupport
import Partitions
import Platform
import Primitives
import Projections
import RocksKeyValue
import Testing

@Suite("Jobs that follow the clocks of a cluster", .timeLimit(.minutes(5)))
struct ClockJobTests {
    private let ids = [NodeID(1), NodeID(2), NodeID(3)]
    private let nodes = Shared<[NodeID: RocksNode]>([:])
    private let stores = Shared<[RocksKeyValueStore]>([])
    /// The milliseconds by which the clock of node 1 is ahead.
    private let skew = Shared<UInt64>(0)

    /// Starts one of three nodes that exchange messages in memory. Blocks until there is a quorum.
    private func start(_ id: NodeID, in files: NodeFiles) throws {
        let keyring = try DataKeyring(
            storeID: randomBytes(16),
            keys: [1: randomBytes(32)],
            current: 1,
            authenticates: true
        )
        func open(_ name: String, _ families: [ColumnFamily]) throws -> RocksKeyValueStore {
            let options = RocksOptions(
                path: "\(files.directory)/\(name)-\(id.raw)",
                families: families.map { RocksFamily($0) },
                encryption: .keyring(keyring)
            )
            let store = try RocksKeyValueStore(options)
            stores.withLock { $0.append(store) }
            return store
        }
        let ring = files.clusterRing.ring
        let store = try open("log", LogFamilies.all)
        var bootstrap = Bootstrap(
            ClusterID(bytes: ring.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000),
            level: .latest
        )
        for partition in PartitionMap(count: 2).groups {
            var log = try MessageLog.recover(partition, from: store, watermark: nil).log
            try bootstrap.begin(&log, as: ReplicaID(of: id), voters: ids.map { ReplicaID(of: $0) })
        }
        try store.write(bootstrap.rows, sync: true)
        let node = RocksNode(
            settings: NodeSettings(serverName: TestServer.name, partitions: 2),
            log: store,
            state: try open("state", [.state]),
            ring: ring,
            entropy: Entropy.bytes,
            time: NodeTime(
                monotonic: { .now },
                wall: { WallTime.now.adding(milliseconds: id == ids[0] ? skew.withLock { $0 } : 0) }
            ),
            writeWatermark: { _ in },
            delegate: TestNodeDelegate(
                send: { envelopes in
                    let peers = nodes.withLock { $0 }
                    for envelope in envelopes { peers[envelope.to]?.receive(envelope.message) }
                }
            ),
            failed: { Issue.record($0) }
        )
        nodes.withLock { $0[id] = node }
        let watermark = DurabilityWatermark(bootEpoch: 0, entries: bootstrap.watermarks)
        _ = try node.start(watermark: watermark) { _ in }
    }

    @Test("A member of a cluster stores its closed timestamp, and logs that its clock is ahead")
    func clocks() async throws {
        try await TestNode.run { test in
            defer {
                for node in nodes.withLock({ $0 }).values { node.stop() }
                nodes.withLock { $0 = [:] }
                for store in stores.withLock({ $0 }) { try? store.close() }
            }
            try await withThrowingDiscardingTaskGroup { group in
                for id in ids {
                    group.addTask { try await onThread { try start(id, in: test.files) } }
                }
            }
            let started = nodes.withLock { $0 }
            let node = try #require(started[ids[0]])
            let jobs = await onThread { test.makeMaintenance(of: node).start() }
            let seal = test.files.keyRings.seal
            try await test.repeatUntil {
                try await jobs.succeeds("closed-timestamp")
                    && ClosedTimestampFile.read(seal) > .zero
            }
            for partition in node.map.groups {
                #expect(ClosedTimestampFile.read(seal) < node.closedTimestamp(partition))
            }

            skew.withLock { $0 = 60_000 }
            try await test.repeatUntil {
                try await jobs.succeeds("clock-skew")
                    && test.log.count(of: "clock skew detected") > 0
            }
        }
    }
}
