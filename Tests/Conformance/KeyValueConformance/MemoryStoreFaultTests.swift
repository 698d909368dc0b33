import KeyValue
import Primitives
import Testing

/// Tests of the disk faults that `MemoryKeyValueStore` can inject.
@Suite("Fault injection in the in-memory store")
struct MemoryStoreFaultTests {
    private let store = MemoryKeyValueStore(families: families)

    private func code(_ body: () throws -> Void) throws -> StoreError.Code? {
        do {
            try body()
            return nil
        } catch let error as StoreError {
            return error.code
        }
    }

    private func put(_ key: String, sync: Bool = true) throws {
        try store.write(.putting(key, "1", in: rooms), sync: sync)
    }

    @Test("After a power failure at any operation, all operations fail until a restart")
    func power() throws {
        for successCount in 0...6 {
            let store = MemoryKeyValueStore(families: families)
            store.failPower(afterOperations: successCount)
            var done = 0
            for number in 0..<4 {
                let failure = try code {
                    try store.write(.putting("\(number)", "1", in: rooms), sync: true)
                    done += 1
                    _ = try store.get(bytes("0"), in: rooms)
                }
                #expect((failure == .ioError) == (2 * number + 1 >= successCount))
            }
            // The write in flight may have reached the disk; later writes have not.
            let isCutWrite = successCount % 2 == 0
            #expect(store.unsyncedBatches == (isCutWrite ? 1 : 0))
            store.crash(.init(unsyncedKept: 5))
            #expect(try store.texts(in: rooms).count == done + (isCutWrite ? 1 : 0))
        }
    }

    @Test("A full disk rejects writes but allows reads")
    func fullDisk() throws {
        try put("a")
        store.fillDisk()
        for _ in 0..<2 { #expect(try code { try put("b") } == .noSpace) }
        #expect(try code { try store.flush(wait: true) } == .noSpace)
        #expect(try code { try store.checkpoint(to: "copy") } == .noSpace)
        #expect(try store.texts(in: rooms) == ["a=1"])
        #expect(try code { try store.close() } == .noSpace)
        store.reopen()
        try put("c")
        #expect(try store.texts(in: rooms) == ["a=1", "c=1"])
    }

    @Test("Injected read errors also affect views, while writes still succeed")
    func failingReads() throws {
        try put("a")
        let view = store.view()
        store.fail(.reads, with: StoreError(.ioError, "a bad sector"), after: 1)
        #expect(try view.get(bytes("a"), in: rooms) == bytes("1"))
        #expect(try code { _ = try view.get(bytes("a"), in: rooms) } == .ioError)
        #expect(try code { _ = try store.texts(in: rooms) } == .ioError)
        #expect(try code { try store.verifyChecksums() } == .ioError)
        try put("b")
        store.crash()
        #expect(try store.texts(in: rooms) == ["a=1", "b=1"])
    }

    @Test("The store does not detect a bit that flipped before the checksum was computed")
    func flippedBit() throws {
        try put("a")
        #expect(try store.flip(bit: 1, of: bytes("a"), in: rooms))
        #expect(try !store.flip(bit: 8, of: bytes("a"), in: rooms))
        #expect(try !store.flip(bit: 0, of: bytes("b"), in: rooms))
        store.crash()
        #expect(try store.texts(in: rooms) == ["a=3"])
        try store.verifyChecksums()
    }

    @Test("Discarding a corrupt range removes its rows and makes scans succeed again")
    func leavingOut() throws {
        for key in ["a", "b", "c", "d", "e"] { try put(key) }
        try store.corrupt(from: bytes("b"), to: bytes("e"), in: rooms)
        try put("c")
        #expect(try code { _ = try store.texts(in: rooms) } == .corruption)
        #expect(try store.texts(from: "e", in: rooms) == ["e=1"])
        #expect(try store.dropCorruptBlocks(in: rooms) == ["b", "d"].map(bytes))
        #expect(try store.texts(in: rooms) == ["a=1", "c=1", "e=1"])
        store.crash()
        #expect(try store.texts(in: rooms) == ["a=1", "c=1", "e=1"])
    }

    @Test("A store can be rolled back to the same disk image repeatedly")
    func rolledBack() throws {
        try put("a")
        try put("b", sync: false)
        let image = store.diskImage()
        try put("c")
        for kept in [0, 1] {
            store.rollBack(to: image, .init(unsyncedKept: kept))
            #expect(try store.texts(in: rooms) == Array(["a=1", "b=1"][...kept]))
            try put("d")
        }
    }

    @Test("Losing the disk leaves an empty store without checkpoints")
    func lostDisk() throws {
        try put("a")
        try store.checkpoint(to: "copy")
        store.loseDisk()
        #expect(try store.texts(in: rooms) == [])
        #expect(try code { _ = try store.openCheckpoint("copy") } == .notFound)
        try put("b")
        #expect(try store.texts(in: rooms) == ["b=1"])
    }

    @Test("Random key selection is deterministic for a seed and eventually covers every row")
    func anyKey() throws {
        var generator = SeededGenerator(seed: 1)
        #expect(try store.anyKey(in: rooms, using: &generator) == nil)
        for number in 0..<300 { try put("\(1000 + number)", sync: false) }
        var sameSeed = generator
        var found: Set<[UInt8]> = []
        for _ in 0..<5_000 {
            let key = try #require(try store.anyKey(in: rooms, using: &generator))
            #expect(try store.anyKey(in: rooms, using: &sameSeed) == key)
            found.insert(key)
        }
        #expect(found.count == 300)
    }

    @Test("Replaying a long write-ahead log restores the rows, with or without a torn last write")
    func longLog() throws {
        let value = String(repeating: "v", count: 10_000)
        for number in 0..<300 {
            try store.write(.putting("\(1000 + number)", value, in: rooms), sync: true)
        }
        try put("unsynced", sync: false)
        store.crash(.init(tearsLastSynced: true))
        #expect(try store.rows(in: rooms).map(\.key) == (0..<299).map { bytes("\(1000 + $0)") })
        store.crash()
        #expect(try store.rows(in: rooms).count == 299)
    }
}
