import Foundation
import KeyValue
import RocksKeyValue
import Testing

/// Tests of the RocksDB store on a small file system that fills up.
@Suite(
    "A full disk stops writes but loses no acknowledged data",
    .serialized,
    .enabled(if: SmallDisk.isPossible, "Cannot mount a file system. Run the tests as root.")
)
struct FullDiskTests {
    @Test(
        "After the disk fills, every write operation fails until the store is reopened",
        arguments: [true, false]
    )
    func full(_ hasLog: Bool) throws {
        let disk = try SmallDisk(megabytes: 6)
        defer { disk.remove() }
        let mountPath = disk.path
        let path = mountPath + "/db"
        var options = RocksOptions(
            path: path,
            families: [RocksFamily(rooms, compression: .none)],
            durability: hasLog ? .synced : .noWAL,
            encryption: .keyring(try keyring())
        )
        options.writeBufferBytes = 1 << 20
        // Even replaying the write-ahead log needs free space, which the ballast file reserves.
        let ballast = mountPath + "/ballast"
        try writeFile(ballast, [UInt8](repeating: 0, count: 2 << 20))
        var store = try RocksKeyValueStore(options)
        var written = 0
        func batch(_ number: Int) -> WriteBatch {
            var batch = WriteBatch()
            batch.put(bytes("\(1000 + number)"), [UInt8](repeating: 3, count: 50_000), in: rooms)
            return batch
        }
        let outcome = try code {
            while written < 1000 {
                try store.write(batch(written), sync: true)
                written += 1
            }
        }
        #expect(outcome == .noSpace)
        #expect(try code { try store.write(WriteBatch([("a", "1")]), sync: true) } == .noSpace)
        #expect(try code { try store.flush(wait: true) } == .noSpace)
        #expect(try code { try store.checkpoint(to: path + "-copy") } == .noSpace)
        #expect(
            try code {
                try store.compactRange(from: [], to: [], in: rooms, bottommost: true)
            } == .noSpace
        )
        #expect(try store.keys().count >= written, "it still reads")
        #expect(try code { try store.close() } == .noSpace)

        try FileManager.default.removeItem(atPath: ballast)
        store = try RocksKeyValueStore(options)
        let found = try store.keys()
        #expect(found == (0..<found.count).map { "\(1000 + $0)" })
        if hasLog { #expect(found.count >= written) }
        try store.close()
    }

    /// Runs `body` with three overlapping tables of 4 MiB each, and too little space to merge them.
    /// Deleting the file `ballast` makes room.
    private func withCrowdedStore(
        log: (@Sendable (RocksOptions.LogLevel, String) -> Void)? = nil,
        _ body: (RocksKeyValueStore, _ directory: String) throws -> Void
    ) throws {
        let disk = try SmallDisk(megabytes: 64)
        defer { disk.remove() }
        try writeFile(disk.path + "/ballast", [UInt8](repeating: 0, count: 42 << 20))
        var options = RocksOptions(
            path: disk.path + "/db",
            families: [RocksFamily(rooms, compression: .none)],
            durability: .noWAL,
            encryption: .keyring(try keyring())
        )
        options.logLevel = .info
        options.infoLog = log
        let store = try RocksKeyValueStore(options)
        for table in 0..<3 { try addTable(table, to: store, valueBytes: 64 << 10) }
        try body(store, disk.path)
        #expect(try store.statistics().backgroundErrors == 0)
        try store.close()
    }

    private func addRows(_ table: Int, to store: RocksKeyValueStore, valueBytes: Int) throws {
        var batch = WriteBatch()
        for row in 0..<64 {
            batch.put(bytes("\(row)-\(table)"), [UInt8](repeating: 3, count: valueBytes), in: rooms)
        }
        try store.write(batch, sync: false)
    }

    private func addTable(_ table: Int, to store: RocksKeyValueStore, valueBytes: Int = 1) throws {
        try addRows(table, to: store, valueBytes: valueBytes)
        try store.flush(wait: true)
    }

    private func compact(_ store: RocksKeyValueStore) throws -> StoreError.Code? {
        try code { try store.compactRange(from: [], to: [], in: rooms, bottommost: true) }
    }

    @Test("A manual compaction is canceled before it uses the space that a flush needs")
    func manualCompaction() throws {
        try withCrowdedStore { store, directory in
            let other = try RocksKeyValueStore(
                RocksOptions(
                    path: directory + "/other",
                    families: [RocksFamily(rooms)],
                    durability: .noWAL,
                    encryption: .keyring(try keyring())
                )
            )
            try addRows(0, to: other, valueBytes: 128 << 10)
            #expect(try compact(store) == .busy)
            try other.flush(wait: true)
            try other.close()

            try FileManager.default.removeItem(atPath: directory + "/ballast")
            #expect(try compact(store) == nil)
            #expect(try store.keys().count == 3 * 64)
        }
    }

    @Test("A compaction that frees space runs although its input exceeds the free space")
    func freeingCompaction() throws {
        try withCrowdedStore { store, _ in
            for table in 0..<3 { try addRows(table, to: store, valueBytes: 1) }
            #expect(try compact(store) == nil)
            #expect(try store.statistics().liveTableBytes < 1 << 20)
        }
    }

    @Test("An automatic compaction waits for space, and writes continue meanwhile")
    func automaticCompaction() throws {
        let (paused, finished) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        try withCrowdedStore { _, line in
            if line.contains("disable_auto_compactions: true") { paused.signal() }
            if line.contains("compacted to:"), line.contains(" OK,") { finished.signal() }
        } _: { store, directory in
            try addTable(3, to: store)
            try #require(paused.wait(timeout: .now() + 60) == .success)
            // By default, RocksDB stops writes at 36 tables.
            for table in 4..<40 { try addTable(table, to: store) }
            #expect(finished.wait(timeout: .now()) == .timedOut)

            try FileManager.default.removeItem(atPath: directory + "/ballast")
            #expect(finished.wait(timeout: .now() + 60) == .success)
            #expect(try store.keys().count == 40 * 64)
        }
    }
}
