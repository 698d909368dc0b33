import BackupFormat
import Encryption
import MessageLog
import Primitives
import Projections
import RaftSnapshots
import Testing

/// Tests that snapshot items survive a round trip and are rejected when truncated.
@Suite("Snapshot items")
struct SnapshotItemTests {
    private static let manifest = SnapshotManifest(
        level: .first,
        serverName: "example.org",
        partitions: 8,
        mode: "encrypted",
        cluster: ClusterID(high: 1, low: 2),
        timelineNumber: 3,
        history: 0,
        clock: HybridTimestamp(milliseconds: 4, counter: 5),
        lastNode: NodeID(6),
        keyLogEnd: LogIndex(7),
        nextKeyID: 300,
        wrapEpoch: 9
    )

    private static var snapshot: RaftSnapshot {
        let tail = LogTail(index: LogIndex(6), term: Term(2), clock: .zero, chain: .zero)
        var snapshot = RaftSnapshot(partition: PartitionID(3), layout: .current, tail: tail)
        snapshot.chunks = [Digest(of: [UInt8]([1])), Digest(of: [UInt8]([2]))]
        return snapshot
    }

    private static func entry(_ index: UInt64) -> LogEntry {
        LogEntry(
            term: Term(2),
            index: LogIndex(index),
            clock: HybridTimestamp(index),
            body: [1, 2, 3]
        )
    }

    @Test("Every snapshot item survives a round trip and is rejected when truncated")
    func items() throws {
        let secret = SecretKey([UInt8](repeating: 9, count: 32))
        let live = SnapshotKey.Live(kind: .user, epoch: 1, secret: secret)
        let items: [SnapshotItem] = [
            .manifest(Self.manifest),
            .keys([SnapshotKey(id: 1, live: live), SnapshotKey(id: 5, live: nil)]),
            .records(PartitionID(3), [Self.entry(7), Self.entry(8)]),
            .end(records: 2, clock: HybridTimestamp(3)),
            .blob(Digest([UInt8](repeating: 7, count: 32)), isLast: true, [1, 2]),
            .raftSnapshot(Self.snapshot),
            .raftSnapshotChunk(PartitionID(3), number: 300, [1, 2]),
        ]
        for item in items {
            let bytes = item.encoded
            #expect(try SnapshotItem(bytes).encoded == bytes)
            for count in bytes.indices {
                #expect(throws: DecodeError.self) { try SnapshotItem(Array(bytes[..<count])) }
            }
        }
        guard case .records(let partition, let entries) = try SnapshotItem(items[2].encoded) else {
            Issue.record("another item")
            return
        }
        #expect(partition == PartitionID(3) && entries == [Self.entry(7), Self.entry(8)])
        guard case .manifest(let manifest) = try SnapshotItem(items[0].encoded) else {
            Issue.record("another item")
            return
        }
        #expect(manifest == Self.manifest)
    }

    @Test("Log entries are accepted only directly after a complete and intact Raft snapshot")
    func order() {
        let partition = PartitionID(3)
        let start = SnapshotItem.raftSnapshot(Self.snapshot)
        let first = SnapshotItem.raftSnapshotChunk(partition, number: 0, [1])
        let second = SnapshotItem.raftSnapshotChunk(partition, number: 1, [2])
        func entries(from index: UInt64) -> SnapshotItem {
            .records(partition, [Self.entry(index)])
        }
        func accepts(_ items: SnapshotItem...) -> Bool {
            var order = ItemOrderValidator(partitions: 8)
            return items.allSatisfy { order.take($0) }
        }
        #expect(accepts(start, first, second, entries(from: 7), entries(from: 8)))
        #expect(!accepts(start, first, second, entries(from: 8)))
        #expect(!accepts(start, first, entries(from: 7)))
        #expect(!accepts(start, entries(from: 1)))
        #expect(!accepts(start, second))
        #expect(!accepts(start, .raftSnapshotChunk(partition, number: 0, [9])))
        #expect(!accepts(entries(from: 1), start))
        #expect(!accepts(first))
    }
}
