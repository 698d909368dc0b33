import Encryption
import Homeserver
import Primitives
import Projections
import Testing

extension MediaStoreRow {
    static var golden: Self {
        var row = Self(id: 7, timeline: 1, target: "/m", cacheBytes: 300)
        (row.revision, row.access) = (2, [9])
        row.cursors[PartitionID(3)] = Cursor(
            history: 4,
            offloaded: LogIndex(5),
            purged: LogIndex(6)
        )
        return row
    }
    static let goldenHex = "070102" + "022f6d" + "0109" + "ac02" + "01" + "010003040506"
}

@Suite("The state of the media store")
struct MediaStoreRowTests {
    private let partition = PartitionID(3)

    @Test("A removal keeps concurrent progress, and no cursor advances after it")
    func compareAndSet() throws {
        var leader = try Leader(seed: 1)
        var (advanced, removing) = (MediaStoreRow.golden, MediaStoreRow.golden)
        advanced.cursors[partition]?.offloaded = LogIndex(9)
        (removing.phase, removing.revision) = (.removing, 3)
        let steps: [(MediaStoreRow?, MediaStoreRow?, Bool)] = [
            (nil, .golden, true), (nil, .golden, false), (.golden, advanced, true),
            (.golden, .golden, false), (.golden, removing, true), (advanced, .golden, false),
            (advanced, nil, false),
        ]
        for (old, new, isAccepted) in steps {
            let result = try leader.run(.setMediaStore(SetMediaStore(from: old, to: new)))
            #expect((result.rejection == nil) == isAccepted)
        }
        removing.cursors = advanced.cursors
        #expect(try leader.reader.mediaStore() == removing)
    }

    @Test("Nothing is offloaded after log indexes were reused, or while objects are deleted")
    func voidCursor() {
        var row = MediaStoreRow.golden
        #expect(row.cursor(of: partition, history: 4).offloaded == LogIndex(5))
        #expect(row.cursor(of: partition, history: 8) == .init(history: 8))
        // The restart of a partition keeps the cursor of the preceding history up to the cut.
        let restart = PartitionRestart(number: 1, cut: LogIndex(3), index: LogIndex(4), time: .zero)
        let floor = numbersFloor(at: restart.index)
        #expect(row.cursor(of: partition, history: floor, restarts: [restart]).offloaded == .zero)
        var first = row
        first.cursors[partition]?.history = restart.previousOutboxFloor
        let carried = first.cursor(of: partition, history: floor, restarts: [restart])
        #expect(carried.offloaded == restart.cut && carried.history == floor)
        row.phase = .deleting
        #expect(row.cursor(of: partition, history: 4).offloaded == .zero)
    }

    @Test("Neither a batch nor a cursor ends inside a log entry")
    func batch() {
        let entries: [(UInt64, UInt64?)] = [(1, 5), (2, nil), (3, 6), (3, 7), (4, 8)]
        let changes = entries.map { BlobChange(index: LogIndex($0), blob: .zero, size: $1) }
        let batch = OffloadBatch(changes, bytesMax: 10)
        #expect(batch.changes.count == 4)
        #expect(batch.end { $0.size != nil } == LogIndex(3))
        #expect(batch.end { $0.size != 7 } == LogIndex(2))
        #expect(batch.end { $0.size != 5 } == nil)
    }
}
