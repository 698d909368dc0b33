import Foundation
import KeyValue
import Primitives
import RocksKeyValue
import Testing

/// Tests of `RecordFile`, which reads RocksDB's record format and skips corrupt parts.
@Suite("Reading corrupt RocksDB record files")
struct RecordFileTests {
    private static let blockBytes = 32_768

    /// Returns records with distinct contents, in all sizes that matter for block boundaries.
    private static func records(_ count: Int = 60) -> [[UInt8]] {
        let sizes = [0, 1, 600, 32_754, 32_761, 32_762, 40_000, 100, 7, 90_000, 3_000]
        return (0..<count).map { number in
            (0..<sizes[number % sizes.count]).map { UInt8(truncatingIfNeeded: $0 &* 31 ^ number) }
        }
    }

    @Test("Records survive an encoding round trip")
    func roundTrip() {
        let records = Self.records()
        let file = RecordFile(reading: RecordFile.encode(records))
        #expect(file.records == records)
        #expect(file.corruptAt == nil)
        #expect(RecordFile(reading: []).records.isEmpty)
    }

    @Test("A file written by RocksDB is read and re-encoded byte for byte")
    func asRocksDBWrites() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let store = try RocksKeyValueStore(scratch.options(.plain))
        for number in 0..<50 {
            let value = String(repeating: "v", count: number * 200)
            try store.write(WriteBatch([("key-\(number)", value)]), sync: true)
        }
        try store.close(flushing: false)
        let files = try scratch.files().filter { $0.key.hasSuffix(".log") && !$0.value.isEmpty }
        #expect(files.count == 1)
        for content in files.values {
            let file = RecordFile(reading: content)
            #expect(file.records.count == 50)
            #expect(file.corruptAt == nil)
            #expect(RecordFile.encode(file.records) == content)
        }
    }

    @Test("A truncated file yields the records before the cut and is not reported as corrupt")
    func cutOff() {
        let records = Self.records(9)
        let whole = RecordFile.encode(records)
        for length in stride(from: 0, to: whole.count, by: 997) {
            let file = RecordFile(reading: Array(whole[..<length]))
            #expect(file.records == Array(records[..<file.records.count]), "at \(length)")
            #expect(file.corruptAt == nil, "at \(length)")
        }
    }

    @Test("No flipped bit in a short file is mistaken for an interrupted write")
    func flippedBitIsNoticed() {
        let whole = RecordFile.encode([[1, 2, 3], Array(repeating: 9, count: 40), [4, 5]])
        for bit in 0..<(whole.count * 8) {
            var content = whole
            content[bit / 8] ^= 1 << UInt8(bit % 8)
            let file = RecordFile(reading: content)
            #expect(file.corruptAt != nil || file.unreadableAt != nil, "bit \(bit)")
        }
    }

    @Test("A flipped bit loses at most the records that overlap its block")
    func flippedBit() {
        let records = (0..<150).map { number in
            (0..<(300 + number * 3)).map { UInt8(truncatingIfNeeded: $0 ^ number) }
        }
        let whole = RecordFile.encode(records)
        /// Returns the range of blocks that a record occupies.
        func blocks(_ number: Int) -> ClosedRange<Int> {
            let begin = RecordFile.encode(Array(records[..<number])).count
            let end = RecordFile.encode(Array(records[...number])).count - 1
            return (begin / Self.blockBytes)...(end / Self.blockBytes)
        }
        var generator = SeededGenerator(seed: 7)
        var lossCounts: [Int] = []
        for _ in 0..<40 {
            let offset = Int.random(in: whole.indices, using: &generator)
            var content = whole
            content[offset] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
            let file = RecordFile(reading: content)
            let left = Set(file.records)
            let lost = records.indices.filter { !left.contains(records[$0]) }
            #expect(file.records.count + lost.count == records.count, "byte \(offset)")
            #expect(
                [lost.first, lost.last].compactMap { $0 }.allSatisfy {
                    blocks($0).contains(offset / Self.blockBytes)
                }
            )
            #expect(lost.isEmpty || lost.last == 149 || file.corruptAt != nil, "byte \(offset)")
            lossCounts.append(lost.count)
        }
        // In the median case, a flipped bit loses at most one record.
        #expect(lossCounts.sorted()[20] <= 1)
    }
}
