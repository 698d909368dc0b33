import Foundation
import KeyValue
import RocksKeyValue
import Testing

/// Tests that the RocksDB store rejects files with a wrong key, a wrong store ID or corrupt
/// contents, with a specific error and without changing them.
@Suite("Wrong keys and modified database files")
struct KeyErrorDetectionTests {
    @Test("A wrong key is rejected without changing any file, and the correct key still works")
    func wrongKey() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try Self.fill(scratch, try keyring())
        let before = try scratch.files()
        #expect(try code { _ = try scratch.open(keyring(keySeed: 1)) } == .wrongKey)
        #expect(try code { _ = try scratch.open(keyring(store: 8)) } == .wrongKey)
        #expect(try code { _ = try scratch.open(keyring(epochs: [2])) } == .unknownEpoch)
        #expect(try scratch.files() == before)
        let store = try scratch.open(keyring(epochs: [1, 2]))
        #expect(try store.keys() == ["a", "b"])
        try store.close()
    }

    @Test("A correct key for one epoch does not validate a key that fails for several files")
    func otherEpoch() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try Self.fill(scratch, try keyring())
        try Self.fill(scratch, try keyring())
        try scratch.open(keyring(epochs: [1, 2], current: 2)).close()
        let keys = try keyring(epochs: [2], current: 2)
        #expect(try code { _ = try scratch.open(keys) } == .unknownEpoch)
        try keys.add(epoch: 1, key: dataKey(99))
        let outcome = try code {
            let store = try scratch.open(keys)
            defer { try? store.close() }
            try store.verifyChecksums()
        }
        #expect(outcome == .wrongKey)
    }

    @Test("A changed header is corruption even if no other file uses its key")
    func onlyFileOfKey() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try Self.fill(scratch, try keyring())
        let keys = try keyring(epochs: [1, 2], current: 2)
        try scratch.open(keys).close()
        let table = try #require(try scratch.files().first { $0.key.hasSuffix(".sst") })
        // The last byte of the epoch is at offset 15.
        for (name, content) in try scratch.files()
        where name != table.key && content.count > 15 && content[15] == 1 {
            try FileManager.default.removeItem(atPath: scratch("db/" + name))
        }
        for position in [0, 9, 12, 15, 20, 40, 70, 100] {
            var content = table.value
            content[position] ^= 0x40
            try writeFile(scratch("db/" + table.key), content)
            let outcome = try code {
                let store = try scratch.open(keys)
                defer { try? store.close() }
                try store.verifyChecksums()
            }
            #expect(outcome == .corruption, "byte \(position)")
        }
    }

    @Test("An encrypted store rejects plaintext files, and a plain store rejects encrypted files")
    func plaintext() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let plain = try RocksKeyValueStore(scratch.options(.plain, name: "plain"))
        try plain.write(WriteBatch([("a", "1")]), sync: true)
        try plain.close()
        let before = try scratch.files("plain")
        #expect(try code { _ = try scratch.open(keyring(), name: "plain") } == .plaintext)
        #expect(try scratch.files("plain") == before)

        try Self.fill(scratch, try keyring())
        #expect(
            try code { _ = try RocksKeyValueStore(scratch.options(.plain)) } == .corruption
        )
        try writeFile(scratch("db") + "/000999.sst", bytes("left over from somewhere"))
        #expect(try code { _ = try scratch.open(keyring()) } == .plaintext)
    }

    @Test(
        "Any changed header byte is detected, as corruption if another file proves the key correct",
        arguments: [true, false]
    )
    func flippedHeader(hasIntactFile: Bool) throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let keys = try keyring()
        try Self.fill(scratch, keys)
        let path = scratch("db") + "/CURRENT"
        let whole = try readFile(path)
        let others = hasIntactFile ? [:] : try scratch.files().filter { $0.key != "CURRENT" }
        for name in others.keys {
            try FileManager.default.removeItem(atPath: scratch("db/" + name))
        }
        for position in 0..<128 {
            var content = whole
            content[position] ^= 0x01
            try writeFile(path, content)
            let expected: StoreError.Code =
                switch position {
                case _ where hasIntactFile: .corruption
                case 0..<8: .plaintext
                case 12..<16: .unknownEpoch
                default: .wrongKey
                }
            #expect(try code { _ = try scratch.open(keys) } == expected, "byte \(position)")
        }
        try writeFile(path, whole)
        for (name, content) in others { try writeFile(scratch("db/" + name), content) }
        let store = try scratch.open(keys)
        #expect(try store.keys() == ["a", "b"])
        try store.close()
    }

    @Test(
        "A corrupt IDENTITY file does not prevent opening and is rewritten",
        arguments: [100..<101, 0..<4_096]
    )
    func corruptIdentity(_ range: Range<Int>) throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try Self.fill(scratch, try keyring())
        var content = try readFile(scratch("db/IDENTITY"))
        for position in range { content[position] = range.count == 1 ? ~content[position] : 0 }
        try writeFile(scratch("db/IDENTITY"), content)
        let store = try scratch.open(keyring())
        #expect(try store.keys() == ["a", "b"])
        try store.close()
        #expect(try readFile(scratch("db/IDENTITY")) != content, "the file is rewritten")
    }

    @Test("An unused write-ahead log file stays empty")
    func emptyFile() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        for _ in 0..<3 { try scratch.open(keyring()).close() }
        let sizes = try scratch.files().filter { $0.key.hasSuffix(".log") }.map(\.value.count)
        #expect(Set(sizes) == [0])
    }

    @Test("Reading a modified table file fails instead of returning wrong data")
    func flippedTable() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let keys = try keyring()
        try Self.fill(scratch, keys)
        let table = try #require(try scratch.files().first { $0.key.hasSuffix(".sst") })
        let size = table.value.count
        for position in [3, 15, 20, 127, 128, 2000, 4095, 4096, 4100, size - 1, size / 2] {
            var content = table.value
            content[position] ^= 0x40
            try scratch.copy("db", to: "bad")
            try writeFile(scratch("bad") + "/" + table.key, content)
            let outcome = try code {
                let store = try scratch.open(keys, name: "bad")
                defer { try? store.close() }
                try store.verifyChecksums()
                for key in ["a", "b"] {
                    #expect(try store.get(bytes(key), in: rooms) == bytes("1"))
                }
            }
            // The zero padding of a header carries no information.
            let isPadding = (128..<4_096).contains(position)
            #expect(outcome == (isPadding ? nil : .corruption), "byte \(position)")
            try FileManager.default.removeItem(atPath: scratch("bad"))
        }
    }

    @Test("Checksum verification detects a modified table file and two swapped table files")
    func scrub() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let keys = try keyring()
        let store = try scratch.open(keys)
        for value in ["1", "2"] {
            try store.write(WriteBatch([("a", value), ("b", value)]), sync: true)
            try store.flush(wait: true)
        }
        try store.verifyChecksums()
        let tables = try scratch.files().filter { $0.key.hasSuffix(".sst") }.sorted {
            $0.key < $1.key
        }
        let (first, second) = (try #require(tables.first), try #require(tables.last))
        for position in stride(from: 4096, to: first.value.count, by: 53) {
            var content = first.value
            content[position] ^= 0x04
            try overwrite(scratch("db/" + first.key), content)
            #expect(try code { try store.verifyChecksums() } == .corruption, "byte \(position)")
        }
        try overwrite(scratch("db/" + first.key), first.value)
        try store.verifyChecksums()
        try store.close()

        try writeFile(scratch("db/" + first.key), second.value)
        try writeFile(scratch("db/" + second.key), first.value)
        let outcome = try code {
            let store = try scratch.open(keys)
            defer { try? store.close() }
            try store.verifyChecksums()
        }
        #expect(outcome == .corruption)
    }

    @Test("A table file from another store is rejected, even with the same key")
    func fileOfOtherStore() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try Self.fill(scratch, try keyring())
        let other = try scratch.open(keyring(store: 9), name: "other")
        try other.write(WriteBatch([("x", "2")]), sync: true)
        try other.writeTable(at: scratch("x.sst"), in: rooms, rows: [("x", "3")])
        try other.close()
        let store = try scratch.open(keyring())
        #expect(try code { try store.ingest([scratch("x.sst")], in: rooms) } == .wrongKey)
        #expect(try store.keys() == ["a", "b"])
        try store.close()
    }

    @Test("A data key ring rejects conflicting, invalid and excess epochs")
    func keyringRules() throws {
        let ring = try keyring(epochs: [1, 2], current: 1)
        #expect(try code { try ring.add(epoch: 1, key: dataKey(99)) } == .invalid)
        try ring.add(epoch: 1, key: dataKey(1))
        #expect(try code { try ring.setCurrent(3) } == .unknownEpoch)
        #expect(try code { try ring.remove(epoch: 1) } == .invalid)
        #expect(try code { try ring.add(epoch: 4, key: [1, 2, 3]) } == .invalid)
        try ring.remove(epoch: 2)
        #expect(try code { try ring.setCurrent(2) } == .unknownEpoch)
        #expect(ring.current == 1)
        for epoch in 10..<(10 + 255) as Range<UInt32> {
            try ring.add(epoch: epoch, key: dataKey(5))
        }
        #expect(try code { try ring.add(epoch: 999, key: dataKey(5)) } == .invalid)
    }

    /// Creates a database with two rows in a table file and an empty write-ahead log.
    private static func fill(_ scratch: Scratch, _ keys: DataKeyring) throws {
        let store = try scratch.open(keys)
        try store.write(WriteBatch([("a", "1"), ("b", "1")]), sync: true)
        try store.flush(wait: true)
        try store.close()
    }
}

/// Overwrites a file in place, as an attacker would, so that open readers see the change.
private func overwrite(_ path: String, _ content: [UInt8]) throws {
    let file = try #require(FileHandle(forUpdatingAtPath: path))
    try file.write(contentsOf: content)
    try file.close()
}

extension RocksKeyValueStore {
    func writeTable(
        at path: String,
        in family: ColumnFamily,
        rows: [(String, String)]
    ) throws(StoreError) {
        var rest = rows[...]
        try writeTable(at: path, in: family) { () throws(StoreError) in
            rest.popFirst().map { (key: bytes($0.0), value: bytes($0.1)) }
        }
    }
}
