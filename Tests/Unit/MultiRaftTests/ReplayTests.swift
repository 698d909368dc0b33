import Homeserver
import KeyValue
import MultiRaft
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of replay at startup. Replayed changes stay in memory for one pass before they reach the
/// state store, and no command may be decided in between.
@Suite("Starting with a state store that is behind the log")
struct ReplayTests {
    @Test("No key is allocated twice after a replay")
    func keysOnce() async throws {
        let memory = MemoryNode()
        var node = try memory.start(partitions: 1)
        var keys: [UInt64] = [try await node.createAccount("@alice:test.example").keyID]
        try node.flush()
        for number in 0..<3 { keys += try await used(node, "before\(number)") }
        node.stop()
        memory.crash()
        node = try memory.start(partitions: 1)
        defer { node.stop() }
        for number in 0..<3 { keys += try await used(node, "after\(number)") }
        #expect(keys.count == 13)
        #expect(Set(keys).count == keys.count, "\(keys)")
    }

    /// Creates an account and a room, and returns their key IDs.
    private func used(_ node: Node<MemoryKeyValueStore>, _ name: String) async throws -> [UInt64] {
        let member = try await node.createAccount("@\(name):test.example")
        let room = try await node.createRoom(by: member)
        let row = try #require(try node.view().reader(node.map.partition(of: room)).room(room))
        return [member.keyID, row.keyID]
    }

    @Test("No message between partitions is applied twice after a replay", arguments: [1, 4])
    func messagesOnce(partitions: Int) async throws {
        let memory = MemoryNode()
        var node = try memory.start(partitions: partitions)
        let alice = try await node.createAccount("@alice:test.example")
        try node.flush()
        for _ in 0..<5 { _ = try await node.createRoom(by: alice) }
        let all = node.map.all + [.keys]
        try await node.readBarrier(all)
        let before = all.map { node.applied($0) }
        node.stop()
        memory.crash()
        node = try memory.start(partitions: partitions)
        defer { node.stop() }
        try await node.readBarrier(all)
        // Only the first entry of the new term was added.
        #expect(all.map { node.applied($0) } == before.map(\.next))
    }

    @Test(
        "Entries replayed at one start are not replayed at the next, even after an immediate crash"
    )
    func replayedOnce() async throws {
        let memory = MemoryNode()
        var node = try memory.start(partitions: 1)
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<300 { _ = await node.send("message \(number)", by: alice, in: room) }
        node.stop()
        memory.crash()
        node = try memory.start(partitions: 1)
        #expect(node.replay.entries > 300)
        node.stop()
        memory.crash()
        node = try memory.start(partitions: 1)
        defer { node.stop() }
        #expect(node.replay.entries < 10)
        #expect(try node.timeline(of: room).count == 303)
    }

    @Test("A long replay, which runs before the scheduler starts, produces the same rows")
    func longReplay() async throws {
        let memory = MemoryNode()
        var node = try memory.start(partitions: 2)
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<1_100 { _ = await node.send("message \(number)", by: alice, in: room) }
        let before = try node.timeline(of: room)
        node.stop()
        memory.crash()
        node = try memory.start(partitions: 2)
        defer { node.stop() }
        #expect(node.replay.entries > 1_000 && node.replay.remaining == 0)
        #expect(try node.timeline(of: room) == before)
        _ = await node.send("after", by: alice, in: room)
        #expect(try node.timeline(of: room).count == before.count + 1)
    }

    @Test("A replay in many passes produces the same rows")
    func manyPasses() async throws {
        let memory = MemoryNode()
        var node = try memory.start()
        let alice = try await node.createAccount("@alice:test.example")
        let room = try await node.createRoom(by: alice)
        for number in 0..<200 { _ = await node.send("message \(number)", by: alice, in: room) }
        let before = try node.timeline(of: room)
        node.stop()
        memory.crash()
        var host = SchedulerSettings()
        host.passRowBytes = 1
        node = try memory.start(host: host)
        defer { node.stop() }
        #expect(try node.timeline(of: room) == before)
        #expect(before.count == 203)
    }
}
