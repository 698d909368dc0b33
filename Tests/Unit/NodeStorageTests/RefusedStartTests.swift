import KeyValue
import NodeStorage
import RocksKeyValue
import Testing

/// Tests that startup rejects a corrupt log without changing it or scanning all of it.
@Suite("Startup rejects a corrupt log quickly, with a reason and without changes")
struct RefusedStartTests {
    @Test("Without a durability watermark, a corrupt log is rejected and left unchanged")
    func noWatermark() throws {
        let log = try WrittenLog(writes: 200)
        let wal = try log.writeAheadFile()
        let offset = 4_096 + (try log.content(of: wal).count - 4_096) * 3 / 10
        try log.flip(wal, at: offset)
        let before = try log.files()
        let withoutWatermark = LogDatabase(options: log.options, rows: log.rows, watermark: nil)
        let corruption = try #require(throws: LogCorruption.self) {
            _ = try withoutWatermark.open()
        }
        #expect(corruption.files.map(\.file) == [wal])
        #expect(try log.files() == before)

        try log.flip(wal, at: offset)
        let store = try log.database.open()
        #expect(try log.intact(in: store) == [100, 100])
        try store.close()
    }

    @Test("Corruption of the last write is reported")
    func lastWrite() throws {
        let log = try WrittenLog(writes: 50)
        let wal = try log.writeAheadFile()
        let offset = try log.content(of: wal).count - 100
        try log.flip(wal, at: offset)
        let corruption = try #require(throws: LogCorruption.self) { _ = try log.database.open() }
        #expect(corruption.findings.count == 1)
        let named = try #require(corruption.files.first)
        #expect(named.file == wal)
        #expect(try (offset - 700...offset).contains(#require(named.byte)))
    }

    @Test("Startup does not scan the whole of a large log that has a corrupt table file")
    func largeLog() throws {
        let log = try WrittenLog(writes: 120)
        // Reopening the log moves the earlier entries into a table file.
        try log.write(2)
        let table = try #require(try log.files().first { $0.key.hasSuffix(".sst") }).key
        try log.flip(table, at: 4_096 + 100)
        let before = try log.files()
        var database = log.database
        database.scanBytesMax = 0
        let corruption = try #require(throws: LogTableCorruption.self) { _ = try database.open() }
        #expect(corruption.error.message.contains(table))
        #expect(try log.files() == before)
    }
}
