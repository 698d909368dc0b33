import Foundation
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Primitives
import RocksKeyValue
import Testing

/// Tests that a corrupt log either opens without data loss or is reported as corrupt.
@Suite("Corrupt log files")
struct CorruptFilesTests {
    /// The number of rows with a 500-byte body that fit into a block, plus one that begins before
    /// the block.
    private static let recordsPerWriteBlock = 32_768 / 600 + 1
    /// A frame fails authentication as a whole, and it can overlap two blocks.
    private static let recordsPerTableFrame = 2 * (8_192 / 600 + 2)

    @Test(
        "The entries hit by a bit flip are reported, and accepting their loss keeps all other entries"
    )
    func acceptedLoss() throws {
        let log = try WrittenLog(writes: 200)
        let wal = try log.writeAheadFile()
        let offset = 4_096 + (try log.content(of: wal).count - 4_096) * 3 / 10
        try log.flip(wal, at: offset)
        let before = try log.files()

        let corruption = try #require(throws: LogCorruption.self) { _ = try log.database.open() }
        #expect(corruption.files.map(\.file) == [wal])
        let named = try #require(corruption.files.first?.byte)
        #expect(named <= offset && offset - named < 32_768)
        let corruptEntries = corruption.findings.flatMap { finding -> [LogIndex] in
            if case .corruptEntries(let indexes) = finding.result { indexes } else { [] }
        }
        #expect((1...Self.recordsPerWriteBlock).contains(corruptEntries.count))

        let watermark = log.watermark
        let kept = log.folder + "/log-before-loss"
        #expect(try log.acceptLosses(keepingLogAt: kept) == corruptEntries.count)
        var store = try log.database.open()
        #expect(try log.intact(in: store).reduce(0, +) == 200 - corruptEntries.count)
        try store.close()

        // The original log was kept unchanged: with the bit flipped back, it contains every entry.
        #expect(try log.files(at: kept) == before)
        try FileManager.default.removeItem(atPath: log.path)
        try FileManager.default.moveItem(atPath: kept, toPath: log.path)
        try log.flip(wal, at: offset)
        log.resetWatermark(watermark)
        store = try log.database.open()
        #expect(try log.intact(in: store) == [100, 100])
        try store.close()
    }

    @Test("A corrupt write that later writes superseded loses no data, and the log opens")
    func supersededWrite() throws {
        let log = try WrittenLog(writes: 2)
        let offsets = try log.write(20, terms: 40)
        let wal = try log.writeAheadFile()
        try log.flip(wal, at: offsets[20] + 20)

        var reported: [String] = []
        let store = try log.database.open { repaired in
            reported = repaired.corruptFiles.map(\.file) + [repaired.original ?? ""]
        }
        #expect(reported.first == wal)
        #expect(reported.last?.hasPrefix(log.path + "-damaged-") == true)
        #expect(try log.intact(in: store) == [11, 11])
        try store.close()
    }

    @Test("A corrupt table block is reported however old its entries are")
    func oldRecords() throws {
        let log = try WrittenLog(writes: 2_400, recordBytes: 20)
        // Reopening the log moves the earlier entries into a table file.
        try log.write(2)
        let table = try #require(try log.files().first { $0.key.hasSuffix(".sst") }).key
        try log.flip(table, at: 4_096 + 100)
        let before = try log.files()
        let corruption = try #require(throws: LogCorruption.self) { _ = try log.database.open() }
        #expect(corruption.files.map(\.file) == [table])
        #expect(corruption.findings.map(\.partition) == [PartitionID(1)])
        #expect(try log.files() == before)
    }

    @Test("Corruption after a table's data blocks is reported with the name of that table file")
    func tableEnd() throws {
        let log = try WrittenLog(writes: 240)
        try log.write(2)
        let table = try #require(try log.files().first { $0.key.hasSuffix(".sst") })
        var named = 0
        // This range covers the table's index, properties and footer.
        for offset in stride(from: table.value.count - 1, to: table.value.count - 1_200, by: -41) {
            try log.flip(table.key, at: offset)
            do throws(StoreError) { try log.database.openReadOnly().close(flushing: false) } catch {
                #expect(error.message.contains(table.key), "byte \(offset): \(error)")
                named += 1
            }
            try log.flip(table.key, at: offset)
        }
        #expect(named > 0)
    }

    @Test("After any single bit flip, the log either opens with no loss or is rejected unchanged")
    func anyFlip() throws {
        let log = try WrittenLog(writes: 120)
        try log.write(120)
        let whole = try log.files()
        var generator = SeededGenerator(seed: 11)
        for (name, content) in whole.sorted(by: { $0.key < $1.key }) where !content.isEmpty {
            for _ in 0..<4 {
                // Half of the flips are after the header.
                let lower = Bool.random(using: &generator) ? 0 : min(4_096, content.count - 1)
                let offset = Int.random(in: lower..<content.count, using: &generator)
                try log.flip(name, at: offset)
                try check(log, name, offset)
                try log.restore(whole)
            }
        }
    }

    private func check(_ log: WrittenLog, _ name: String, _ offset: Int) throws {
        let context = "\(name), byte \(offset)"
        let before = try log.files()
        let bound = name.hasSuffix(".log") ? Self.recordsPerWriteBlock : Self.recordsPerTableFrame
        do {
            // The salvaged copy reads every entry and skips the corrupt parts.
            let copy = try log.database.salvage()
            let intact = try log.intact(in: copy.store).reduce(0, +)
            #expect(intact >= 240 - bound, "\(context): \(240 - intact) lost")
        } catch let error as StoreError {
            // Corruption in a header, an index or the MANIFEST cannot be skipped.
            #expect(error.message.contains(name), "\(context) is not named: \(error)")
        }
        #expect(try log.files() == before, "\(context) changed something")
        do {
            var isRepaired = false
            let store = try log.database.open { _ in isRepaired = true }
            if isRepaired { #expect(try log.intact(in: store).reduce(0, +) == 240, "\(context)") }
            try store.close()
        } catch {
            #expect(try log.files() == before, "\(context): refused, and something changed")
        }
    }
}
