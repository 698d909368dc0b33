import Foundation
import KeyValue
import RocksKeyValue
import Testing

@Suite("Authenticated database files")
struct AuthenticatedFileTests {
    /// A change that leaves every CRC-32C valid, because it is the generator polynomial.
    private static let invisibleChange: [UInt8] = [0xF1, 0x76, 0xEC, 0x05, 0x01]
    private static let value = String(repeating: "v", count: 20_000)

    /// Creates a database with the row `table` in a table and the row `log` in a write-ahead file.
    private func fill(_ scratch: Scratch, _ keys: DataKeyring) throws {
        let store = try scratch.open(keys)
        try store.write(WriteBatch([("table", Self.value)]), sync: true)
        try store.flush(wait: true)
        try store.write(WriteBatch([("log", Self.value)]), sync: true)
        try store.close(flushing: false)
    }

    @Test(
        "A change that keeps RocksDB's checksums valid is returned only by version 1",
        arguments: [false, true]
    )
    func forgery(authenticates: Bool) throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let keys = try keyring(authenticates: authenticates)
        try fill(scratch, keys)
        for (name, var content) in try scratch.files()
        where content.count > 20_000 && name.hasSuffix(".log") {
            for (offset, byte) in Self.invisibleChange.enumerated() {
                content[6_000 + offset] ^= byte
            }
            try writeFile(scratch("db/" + name), content)
        }
        let store = try scratch.open(keys)
        let found = try store.get(bytes("log"), in: rooms)
        #expect(found != bytes(Self.value) && (found == nil) == authenticates)
        try store.close()
    }

    @Test("A table that is modified while it is open fails authentication at the next read")
    func openTable() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try fill(scratch, keyring())
        let table = try #require(try scratch.files().first { $0.key.hasSuffix(".sst") })
        let store = try scratch.open(keyring())
        let file = try #require(FileHandle(forWritingAtPath: scratch("db/" + table.key)))
        try file.seek(toOffset: 4_200)
        try file.write(contentsOf: [~table.value[4_200]])
        let error = #expect(throws: StoreError.self) { try store.get(bytes("table"), in: rooms) }
        #expect(error?.message.contains("failed authentication") == true)
        try store.close()
    }

    @Test("No flipped bit in the last edit of a MANIFEST is mistaken for an interrupted write")
    func manifest() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try fill(scratch, keyring())
        let manifest = try #require(try scratch.files().first { $0.key.hasPrefix("MANIFEST") })
        let options = scratch.options(.keyring(try keyring()))
        for position in manifest.value.indices.suffix(300) {
            var content = manifest.value
            content[position] ^= 0x40
            try writeFile(scratch("db/" + manifest.key), content)
            let outcome = try code { try RocksKeyValueStore.openForInspection(at: options).close() }
            #expect(outcome == .corruption, "byte \(position)")
        }
    }

    @Test("A conversion keeps all rows, can be repeated, and ends the use of version 1")
    func conversion() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let (old, new) = (try keyring(authenticates: false), try keyring(epochs: [1, 2]))
        try fill(scratch, old)
        let log = try #require(
            try scratch.files().filter { $0.key.hasSuffix(".log") }.max { $0.key < $1.key }
        )
        try new.authenticateFiles(in: scratch("db"))
        #expect(try code { _ = try scratch.open(old) } == .wrongKey)
        try writeFile(scratch("db/" + log.key), log.value)
        #expect(try code { _ = try scratch.open(new) } == .wrongKey)
        try new.authenticateFiles(in: scratch("db"))
        let store = try scratch.open(new)
        try store.verifyChecksums()
        #expect(try store.keys() == ["log", "table"])
        try store.close()
    }

    @Test("An open database writes through no link that has the name of a future file")
    func plantedLinks() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        let store = try scratch.open(keyring())
        try writeFile(scratch("victim"), [1])
        for number in 1...99 {
            let name = scratch("db/" + String(String(1_000_000 + number).dropFirst()))
            _ = symlink(scratch("victim"), name + ".sst")
            _ = symlink(scratch("victim"), name + ".log")
        }
        try store.write(WriteBatch([("table", Self.value)]), sync: true)
        try store.flush(wait: true)
        try store.close()
        #expect(FileManager.default.contents(atPath: scratch("victim")) == Data([1]))
    }

    @Test("Removing a database through a link leaves the target of the link")
    func removalOfLink() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        try fill(scratch, keyring())
        let before = try scratch.files()
        try #require(symlink(scratch("db"), scratch("link")) == 0)
        #expect(throws: StoreError.self) { try DatabaseCopy.empty(scratch("link")) }
        try DatabaseCopy.remove(scratch("link"))
        #expect(try scratch.files() == before)
    }
}
