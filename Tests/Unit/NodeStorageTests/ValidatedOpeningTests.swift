import Foundation
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Primitives
import RocksKeyValue
import Testing

/// Tests that log validation changes no file and distinguishes corruption from interrupted writes.
@Suite("Validating the log at startup never modifies it")
struct ValidatedOpeningTests {
    /// A reversible fault in the log of a crashed node.
    enum FileFault: CaseIterable {
        case flippedBit, flippedLength, cutOff, missingFile, missingCurrent
    }

    @Test(
        "A log that was rejected twice has every entry once the fault is undone",
        arguments: FileFault.allCases
    )
    func faultUndone(_ fault: FileFault) throws {
        let log = try WrittenLog(writes: 200)
        let wal = try log.writeAheadFile()
        let whole = try log.content(of: wal)
        let name = fault == .missingCurrent ? "CURRENT" : wal
        let aside = log.folder + "/aside"
        switch fault {
        case .flippedBit: try log.flip(wal, at: 4_096 + (whole.count - 4_096) * 3 / 10)
        // Flip a bit in the length of the second block's first fragment.
        case .flippedLength: try log.flip(wal, at: 4_096 + 32_768 + 5)
        case .cutOff: try log.overwrite(wal, with: Array(whole[..<(whole.count / 2)]))
        case .missingFile, .missingCurrent:
            try FileManager.default.moveItem(atPath: log.path + "/" + name, toPath: aside)
        }
        let before = try log.files()
        for _ in 0..<2 {
            #expect(throws: (any Error).self) { _ = try log.database.open() }
            #expect(try log.files() == before)
        }

        switch fault {
        case .flippedBit, .flippedLength, .cutOff: try log.overwrite(wal, with: whole)
        case .missingFile, .missingCurrent:
            try FileManager.default.moveItem(atPath: aside, toPath: log.path + "/" + name)
        }
        let store = try log.database.open()
        #expect(try log.intact(in: store) == [100, 100])
        try store.close()
    }

    @Test("Opening the log read-only changes no file")
    func readOnlyOpen() throws {
        let log = try WrittenLog(writes: 50)
        let before = try log.files()
        let store = try log.database.openReadOnly()
        #expect(try log.intact(in: store) == [25, 25])
        #expect(try store.view().rows(in: LogFamilies.records).count == 50)
        #expect(throws: StoreError.self) { try store.write(WriteBatch(), sync: true) }
        try store.close(flushing: false)
        #expect(try log.files() == before)
    }

    @Test("A corrupt CURRENT file is reported by its own name, not by the file that it points to")
    func corruptCurrent() throws {
        let log = try WrittenLog(writes: 2)
        try log.flip("CURRENT", at: 4_096 + "MANIFEST-0000".utf8.count)
        let error = #expect(throws: StoreError.self) { _ = try log.database.openReadOnly() }
        #expect(error?.message.contains("/CURRENT") == true)
    }

    @Test("An entry that does not match its digest does not prevent the database from opening")
    func corruptEntry() throws {
        let log = try WrittenLog(writes: 20)
        var key = ByteWriter()
        key.u16(WrittenLog.partitions[0].raw)
        key.u64(10)
        var batch = WriteBatch()
        batch.put(key.bytes, [0xFF], in: LogFamilies.records)
        var store = try log.database.open()
        try store.write(batch, sync: true)
        try store.close()
        store = try log.database.open()
        #expect(try log.intact(in: store) == [9, 10])
        try store.close()
    }

    /// The data that a power failure may leave after the last synced write.
    enum Tail: CaseIterable {
        case zeros, noise, another, half
    }

    @Test("A torn unsynced write is not treated as corruption", arguments: Tail.allCases)
    func tornTail(_ tail: Tail) throws {
        let log = try WrittenLog(writes: 50)
        let wal = try log.writeAheadFile()
        let whole = try log.content(of: wal)
        switch tail {
        case .zeros: try log.overwrite(wal, with: whole + [UInt8](repeating: 0, count: 5_000))
        case .noise:
            let noise = (0..<40_000).map { _ in UInt8.random(in: 0...255) }
            try log.overwrite(wal, with: whole + noise)
        case .another: try log.overwrite(wal, with: whole + whole[4_096..<4_500])
        case .half:
            // Add half of one more write than the durability watermark records.
            let watermark = log.watermark
            try log.write(1)
            log.resetWatermark(watermark)
            let wal = try log.writeAheadFile()
            let whole = try log.content(of: wal)
            try log.overwrite(wal, with: whole.dropLast(300))
        }
        let store = try log.database.open()
        #expect(try log.intact(in: store) == [25, 25])
        try store.close()
    }

    @Test("A database whose creation was interrupted is completed when it is opened")
    func interruptedCreation() throws {
        let log = try WrittenLog(writes: 0)
        try FileManager.default.removeItem(atPath: log.path)
        var options = log.options
        options.families.removeAll { $0.family.id > 1 }
        try RocksKeyValueStore(options).close()
        try log.write(10)
        #expect(try log.intact(in: try log.database.openReadOnly()) == [5, 5])
    }
}
