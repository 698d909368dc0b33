#if TEST_FEATURE_LEVEL
import Encryption
import Foundation
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import NodeTestSupport
import Partitions
import Primitives
import Projections
import RocksKeyValue
import TestLiterals
import Testing

/// Tests that a release with a new row layout rebuilds the state store that the previous release
/// left.
@Suite("Changes of row layout")
struct LayoutTests {
    /// One node's log, state store, keys and watermark, on any store implementation.
    private struct NodeStorage<Store: KeyValueStore> {
        let log: Store
        let state: Store
        let memory: MemoryNode

        func start(_ release: Release) throws -> Node<Store> {
            var settings = NodeSettings(serverName: "test.example", partitions: 4)
            settings.release = release
            // Write rows in many batches so that a crash can occur between any two.
            settings.scheduler.passRowBytes = 1
            let node = Node(
                settings: settings,
                log: log,
                state: state,
                ring: memory.ring,
                entropy: { randomBytes($0) },
                writeWatermark: { [mark = memory.watermark] in mark.keep($0) },
                delegate: TestNodeDelegate(),
                failed: { Issue.record("the node failed: \($0)") }
            )
            #expect(try node.start(watermark: memory.watermark.found) { _ in }.isEmpty)
            return node
        }

        func rows(_ generation: Generation, of partition: PartitionID) throws -> Int {
            let space = RowSpace(partition, generation)
            return try state.rows(from: space.prefix, to: space.end, in: .state).count
        }
    }

    /// Creates a room with messages and flushes its rows to disk.
    private func fill<Store>(
        _ storage: NodeStorage<Store>
    ) async throws -> (room: RoomID, timeline: [StoredEvent]) {
        let node = try storage.start(.current)
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<40 { _ = await node.send("message \(number)", by: alice, in: room) }
        try node.flush()
        return (room, try node.timeline(of: room))
    }

    private func checkRebuild<Store>(_ storage: NodeStorage<Store>) async throws {
        let (room, timeline) = try await fill(storage)
        let node = try storage.start(.next)
        defer { node.stop() }
        let partition = node.map.partition(of: room)
        #expect(node.replay.entries > 40, "all of the log, as if there were no rows")
        #expect(node.view().reader(partition).keys.space == RowSpace(partition, Generation(2)))
        #expect(try node.timeline(of: room) == timeline)
        #expect(try storage.rows(.first, of: partition) > 40, "until finalization")
        #expect(try node.dropOldRows() == 1, "only the key partition")
        let finalize = SetFeatureLevel(level: .test, confirmedBy: [node.number])
        _ = await node.run(.setFeatureLevel(finalize), in: .control)
        #expect(try node.dropOldRows() == 6)
        for each in node.map.groups {
            #expect(try storage.rows(.first, of: each) == 0)
            #expect(try RowGenerations(of: each, in: storage.state).layouts.count == 1)
        }
        #expect(try node.dropOldRows() == 0)
        #expect(try node.timeline(of: room) == timeline)
        let bob = try await node.createAccount("@bob:test.example")
        _ = try await node.createRoom(by: bob)
    }

    @Test(
        "In memory, rows of an older layout are rebuilt and dropped after finalization"
    )
    func memory() async throws {
        let memory = MemoryNode()
        try await checkRebuild(NodeStorage(log: memory.log, state: memory.state, memory: memory))
    }

    @Test(
        "On RocksDB, rows of an older layout are rebuilt and dropped after finalization"
    )
    func rocks() async throws {
        let directory = NSTemporaryDirectory() + "layout-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let log = try RocksKeyValueStore(
            RocksOptions(
                path: directory + "/log",
                families: LogFamilies.all.map { RocksFamily($0) },
                durability: .synced,
                encryption: .plain
            )
        )
        let state = try RocksKeyValueStore(
            RocksOptions(
                path: directory + "/state",
                families: [RocksFamily(.state)],
                durability: .noWAL,
                encryption: .plain
            )
        )
        try await checkRebuild(NodeStorage(log: log, state: state, memory: MemoryNode()))
        try log.close()
        try state.close()
    }

    @Test(
        "A crash during a rebuild loses only unflushed rows and none of the old layout",
        arguments: UInt64(1)...8
    )
    func crash(seed: UInt64) async throws {
        let state = MemoryKeyValueStore(
            families: [.state],
            durability: .noWAL(spontaneousFlushOneIn: 6, seed: seed)
        )
        let memory = MemoryNode()
        let storage = NodeStorage(log: memory.log, state: state, memory: memory)
        let (room, timeline) = try await fill(storage)
        func restart(_ release: Release, flushes: Bool = false) throws -> UInt64 {
            memory.log.crash()
            state.crash()
            let node = try storage.start(release)
            defer { node.stop() }
            #expect(try node.timeline(of: room) == timeline)
            if flushes { try node.flush() }
            return node.replay.entries
        }
        #expect(try restart(.next) > 40)
        // The rebuild resumes from whatever a flush saved, which may be nothing.
        _ = try restart(.next, flushes: true)
        #expect(try restart(.next) < 40)
        // A downgrade to the previous release finds its rows untouched.
        #expect(try restart(.current) < 40)
        #expect(try restart(.next) < 40)
    }
}
#endif
