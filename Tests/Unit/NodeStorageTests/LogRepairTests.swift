import Foundation
import MessageLog
import NodeStorage
import Primitives
import RocksKeyValue
import Synchronization
import Testing

/// Tests log repair at startup after crashes between repair steps and after bit flips in memory.
@Suite("Repair of a replicated log at startup")
struct LogRepairTests {
    private func corruptEntries(
        _ log: WrittenLog,
        in store: RocksKeyValueStore
    ) throws -> [[LogIndex]] {
        try WrittenLog.partitions.map { partition in
            let watermark = log.watermark.expectation(for: partition)
            return try MessageLog.recover(partition, from: store, watermark: watermark).log
                .corruptIndexes
        }
    }

    @Test(
        "A crash between any two repair steps does not change the result",
        arguments: [".log", ".sst"]
    )
    func crashes(_ kind: String) throws {
        let log = try WrittenLog(writes: 200)
        if kind == ".sst" { try log.write(2) }
        let file = try #require(
            try log.files().filter { $0.key.hasSuffix(kind) }.max {
                $0.value.count < $1.value.count
            }
        )
        try log.flip(file.key, at: 4_096 + (file.value.count - 4_096) * 3 / 10)
        let crashImages = Mutex(0)
        let folder = log.folder
        var database = log.database
        database.hasPeers = true
        database.betweenSteps = {
            let number = crashImages.withLock { crashImages in
                crashImages += 1
                return crashImages
            }
            do {
                try FileManager.default.copyItem(
                    atPath: folder,
                    toPath: "\(folder)-photo\(number)"
                )
            } catch { Issue.record(error) }
        }
        let store = try database.open()
        let expected = try corruptEntries(log, in: store)
        #expect(expected.contains { !$0.isEmpty })
        let intact = try log.intact(in: store)
        try store.close()
        let count = crashImages.withLock { $0 }
        #expect(count >= 5)
        for number in 1...count {
            let crashImage = "\(folder)-photo\(number)"
            defer { try? FileManager.default.removeItem(atPath: crashImage) }
            var options = log.options
            options.path = crashImage + "/log"
            var again = LogDatabase(options: options, rows: log.rows, watermark: log.watermark)
            again.hasPeers = true
            let store = try again.open()
            #expect(try corruptEntries(log, in: store) == expected, "crash \(number)")
            #expect(try log.intact(in: store) == intact, "crash \(number)")
            try store.verifyChecksums()
            try store.close()
        }
    }

    @Test(
        "Corrupt entries far from the end of the log are remembered across restarts until they are repaired"
    )
    func remembered() throws {
        let log = try WrittenLog(writes: 2_400, recordBytes: 20)
        try log.write(2)
        let table = try #require(try log.files().first { $0.key.hasSuffix(".sst") }).key
        try log.flip(table, at: 4_096 + 100)
        var database = log.database
        database.hasPeers = true
        var store = try database.open()
        let expected = try corruptEntries(log, in: store)
        #expect(expected.contains { !$0.isEmpty })
        for _ in 0..<2 {
            try store.close()
            store = try database.open()
            #expect(try corruptEntries(log, in: store) == expected)
        }
        try store.close()
    }

    @Test("A bit flip that occurred only in memory does not stop a log of any size from opening")
    func transientCorruption() throws {
        let log = try WrittenLog(writes: 120)
        // Reopening the log moves the earlier entries into a table file.
        try log.write(2)
        let suspicionFile = URL(fileURLWithPath: log.path + "-suspect")
        try Data("block checksum mismatch".utf8).write(to: suspicionFile)
        var database = log.database
        database.scanBytesMax = 0
        let store = try database.open()
        #expect(try log.intact(in: store) == [61, 61])
        try store.close()
        #expect(!FileManager.default.fileExists(atPath: suspicionFile.path))
    }
}
