import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of the key layout specified in `Specs/Formats/Keyspace.md`.
@Suite("Row key layout")
struct RowSpaceTests {
    @Test(
        "A row key consists of the partition, the generation, the table and a table-specific suffix"
    )
    func keys() {
        let keys = StateKeys(RowSpace(PartitionID(0x0102), Generation(3)))
        #expect(hexadecimal(keys.applied.bytes) == "01020301")
        #expect(hexadecimal(keys.roomByID("!r").bytes) == "010203102172")
        #expect(
            hexadecimal(keys.timeline(5, StreamPosition(6)).bytes)
                == "0102031200000000000000050000000000000006"
        )
        #expect(hexadecimal(keys.device("@a", "D").bytes) == "0102032140610001" + "44")
        #expect(
            hexadecimal(keys.stateHistory(7, type: "t\0").bytes)
                == "0102031500000000000000077400ff0001"
        )
        #expect(
            hexadecimal(StateKeys(.first(of: .keys)).wrappedKey(1).bytes)
                == "ffff01400000000000000001"
        )
    }

    @Test(
        "The list of a partition's generations is stored under its own key and matches its golden bytes"
    )
    func generationsRow() throws {
        var generations = RowGenerations()
        #expect(generations.begin(RowLayout(1)) == .first)
        #expect(generations.begin(RowLayout(0x0203)) == Generation(2))
        #expect(hexadecimal(RowGenerations.key(of: PartitionID(9))) == "00090000")
        #expect(hexadecimal(generations.encoded) == "0102" + "0100000001" + "0200000203")
        #expect(try RowGenerations(generations.encoded) == generations)
    }

    @Test("Generation numbers wrap around and skip numbers that are in use")
    func numbers() {
        var generations = RowGenerations()
        for layout in 1...254 { _ = generations.begin(RowLayout(UInt32(layout))) }
        #expect(generations.begin(RowLayout(255)) == Generation(255))
        for number in 1...254 as ClosedRange<UInt8> { generations.remove(Generation(number)) }
        #expect(generations.layouts.count == 1)
        #expect(generations.begin(RowLayout(256)) == .first)
        #expect(generations.generation(of: RowLayout(255)) == Generation(255))
        #expect(generations.generation(of: RowLayout(7)) == nil)
    }

    @Test("One key range covers all rows of a partition and no rows of another")
    func ranges() throws {
        let store = MemoryKeyValueStore(families: [.state], durability: .noWAL())
        var batch = WriteBatch()
        let partitions = [PartitionID.control, PartitionID(0x00FF), PartitionID(0x0100), .keys]
        for partition in partitions {
            batch.put(RowGenerations.key(of: partition), [], in: .state)
            for generation in [Generation.first, Generation(255)] {
                let keys = StateKeys(RowSpace(partition, generation))
                batch.put(keys.applied.bytes, [], in: .state)
                batch.put(keys.roomByID("\u{10FFFF}").bytes, [], in: .state)
            }
        }
        try store.write(batch, sync: false)
        for partition in partitions {
            let whole = RowSpace.everything(of: partition)
            let rows = try store.rows(from: whole.lower, to: whole.upper, in: .state)
            #expect(rows.count == 5)
            #expect(rows.allSatisfy { RowSpace(ofKey: $0.key)?.partition == partition })
            let space = RowSpace(partition, Generation(255))
            #expect(try store.rows(from: space.prefix, to: space.end, in: .state).count == 2)
        }
    }
}
