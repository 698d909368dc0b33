import Encryption
import Foundation
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections
import RocksKeyValue
import TestLiterals
import Testing

import MultiRaft

/// A release that folds other rows of the same facts finds those of the release before.
@Suite("Rows of another layout")
struct LayoutTests {
    private static let older = RowLayout(1)
    private static let newer = RowLayout(2)

    /// One node's log, rows, keys and mark, whatever keeps them.
    private struct Home<Store: KeyValueStore> {
        let log: Store
        let state: Store
        let memory: MemoryNode

        func start(_ layout: RowLayout) throws -> Node<Store> {
            var settings = NodeSettings(serverName: "test.example", partitions: 4)
            settings.layout = layout
            // Rows are written in many batches, so that a crash may fall between any two.
            settings.host.passRowBytes = 1
            let node = Node(
                settings: settings,
                log: log,
                state: state,
                ring: memory.ring,
                entropy: { randomBytes($0) },
                writeMark: { [mark = memory.mark] in mark.keep($0) },
                publish: { _ in },
                failed: { Issue.record("the node failed: \($0)") }
            )
            #expect(try node.start(mark: memory.mark.found) { _ in }.isEmpty)
            return node
        }

        func rows(_ generation: Generation, of partition: PartitionID) throws -> Int {
            let space = RowSpace(partition, generation)
            return try state.rows(from: space.prefix, to: space.end, in: .state).count
        }
    }

    /// A room with some messages, on rows that are on disk.
    private func fill<Store>(
        _ home: Home<Store>,
        _ layout: RowLayout
    ) async throws -> (room: RoomID, timeline: [StoredEvent]) {
        let node = try home.start(layout)
        defer { node.stop() }
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<40 { _ = await node.send("message \(number)", by: alice, in: room) }
        try node.flush()
        return (room, try node.timeline(of: room))
    }

    private func foldAnew<Store>(_ home: Home<Store>) async throws {
        let (room, timeline) = try await fill(home, Self.older)
        let node = try home.start(Self.newer)
        defer { node.stop() }
        let partition = node.map.partition(of: room)
        #expect(node.replay.entries > 40, "all of the log, as if there were no rows")
        #expect(node.view().reader(partition).keys.space == RowSpace(partition, Generation(2)))
        #expect(try node.timeline(of: room) == timeline)
        #expect(try home.rows(.first, of: partition) > 40, "until the new ones are on disk")
        #expect(try node.dropOldRows() == 7)
        for each in node.map.groups {
            #expect(try home.rows(.first, of: each) == 0)
            #expect(try RowGenerations(of: each, in: home.state).layouts.count == 1)
        }
        #expect(try node.dropOldRows() == 0)
        #expect(try node.timeline(of: room) == timeline)
        let bob = try await node.createAccount("@bob:test.example")
        _ = try await node.createRoom(by: bob)
    }

    @Test("In memory, rows of an older layout are folded anew, and go once that is on disk")
    func memory() async throws {
        let memory = MemoryNode()
        try await foldAnew(Home(log: memory.log, state: memory.state, memory: memory))
    }

    @Test("On RocksDB, rows of an older layout are folded anew, and go once that is on disk")
    func rocks() async throws {
        let folder = NSTemporaryDirectory() + "layout-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: folder,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let log = try RocksKeyValueStore(
            RocksOptions(
                path: folder + "/log",
                families: LogFamilies.all.map { RocksFamily($0) },
                durability: .synced,
                encryption: .plain
            )
        )
        let state = try RocksKeyValueStore(
            RocksOptions(
                path: folder + "/state",
                families: [RocksFamily(.state)],
                durability: .noWAL,
                encryption: .plain
            )
        )
        try await foldAnew(Home(log: log, state: state, memory: MemoryNode()))
        try log.close()
        try state.close()
    }

    @Test(
        "A crash while rows are folded anew costs what was not flushed, and no old row",
        arguments: UInt64(1)...8
    )
    func crash(seed: UInt64) async throws {
        let state = MemoryKeyValueStore(
            families: [.state],
            durability: .noWAL(spontaneousFlushOneIn: 6, seed: seed)
        )
        let memory = MemoryNode()
        let home = Home(log: memory.log, state: state, memory: memory)
        let (room, timeline) = try await fill(home, Self.older)
        func restart(_ layout: RowLayout, flushes: Bool = false) throws -> UInt64 {
            memory.log.crash()
            state.crash()
            let node = try home.start(layout)
            defer { node.stop() }
            #expect(try node.timeline(of: room) == timeline)
            if flushes { try node.flush() }
            return node.replay.entries
        }
        #expect(try restart(Self.newer) > 40)
        // Whatever a flush saved of it, or nothing.
        _ = try restart(Self.newer, flushes: true)
        #expect(try restart(Self.newer) < 40)
        // Back to the release before: its rows were not touched.
        #expect(try restart(Self.older) < 40)
        #expect(try restart(Self.newer) < 40)
    }
}
