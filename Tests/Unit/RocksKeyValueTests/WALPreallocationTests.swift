import Foundation
import KeyValue
import RocksKeyValue
import Testing

/// Tests that preallocated space in write-ahead log files is never mistaken for data, or vice
/// versa.
@Suite("Write-ahead log preallocation")
final class WALPreallocationTests {
    private static let endMarker = bytes("WBLEND1.")

    private let scratch: Scratch
    private let keys: DataKeyring
    private let store: RocksKeyValueStore
    private var written = 0

    init() throws {
        scratch = try Scratch()
        keys = try keyring()
        var options = scratch.options(.keyring(keys))
        options.writeBufferBytes = 8 << 20
        store = try RocksKeyValueStore(options)
    }

    deinit {
        try? store.close()
        scratch.remove()
    }

    private func write(bytes count: Int = 10) throws {
        written += 1
        let row = ("key-\(written)", String(repeating: "v", count: count))
        try store.write(WriteBatch([row]), sync: true)
    }

    private func log() throws -> (name: String, content: [UInt8]) {
        let names = try FileManager.default.contentsOfDirectory(atPath: scratch("db"))
        let name = try #require(names.filter { $0.hasSuffix(".log") }.max())
        return (name, try readFile(scratch("db") + "/" + name))
    }

    /// Returns the offset of the end marker.
    private func end(of content: [UInt8]) throws -> Int {
        try #require(Data(content).range(of: Data(Self.endMarker))).lowerBound
    }

    /// Returns the number of rows that survive a crash now, after applying `change` to the
    /// write-ahead log file.
    private func rowsAfterCrash(
        _ recovery: RocksOptions.WALRecovery,
        _ change: (inout [UInt8]) throws -> Void = { _ in }
    ) throws -> Int {
        try scratch.copy("db", to: "left")
        defer { try? FileManager.default.removeItem(atPath: scratch("left")) }
        var (name, content) = try log()
        try change(&content)
        try writeFile(scratch("left") + "/" + name, content)
        var options = scratch.options(.keyring(keys), name: "left")
        options.walRecovery = recovery
        let left = try RocksKeyValueStore(options)
        defer { try? left.close() }
        return try left.keys().count
    }

    @Test("Small writes do not change the file length, and closing releases the preallocated space")
    func length() throws {
        try write()
        let first = try log().content.count
        for _ in 0..<50 { try write() }
        let open = try log().content
        #expect(open.count == first)
        try store.close(flushing: false)
        #expect(try log().content == Array(open[..<end(of: open)]))
    }

    @Test("After writes of any size, a crash recovers exactly those writes")
    func sizes() throws {
        for count in [10, 30_000, 100_000, 200_000, 300_000, 10, 33_000, 250_000, 1] {
            try write(bytes: count)
            #expect(try rowsAfterCrash(.absolute) == written, "after \(count) bytes")
        }
    }

    @Test(
        "A write that ends near the end of the preallocated space survives a crash",
        arguments: [-25, -24, -23, -8, -1, 0, 1]
    )
    func edge(beyond: Int) throws {
        // These writes leave about 20,000 bytes of the first preallocation.
        for _ in 0..<13 { try write(bytes: 20_000) }
        let content = try log().content
        let goal = content.count + beyond
        // A write takes a few bytes more than its value, plus overhead for each block that it
        // spans.
        try write(bytes: goal - (try end(of: content)) - 1_000)
        let before = try end(of: log().content)
        try write(bytes: 200)
        let after = try end(of: log().content)
        try write(bytes: goal - after - (after - before - 200))
        #expect(try end(of: log().content) == goal)
        #expect(try rowsAfterCrash(.absolute) == written)
    }

    @Test("A write whose ciphertext ends in a zero byte is recovered, even without the end marker")
    func endsInZero() throws {
        func lastByte() throws -> UInt8 {
            let content = try log().content
            return content[try end(of: content) - 1]
        }
        repeat { try write() } while try lastByte() != 0
        #expect(try rowsAfterCrash(.absolute) == written)
        let rows = try rowsAfterCrash(.pointInTime) { content in
            let end = try end(of: content)
            for offset in end..<end + Self.endMarker.count { content[offset] = 0 }
        }
        #expect(rows == written)
    }

    @Test("A torn last write or a flipped bit in the preallocated space loses no other write")
    func torn() throws {
        for _ in 0..<5 { try write() }
        let before = try log().content
        let begin = try end(of: before)
        try write(bytes: 10_000)
        for lost in [
            begin..<begin + 512, begin + 3..<begin + 11_000, begin + 5_000..<begin + 5_512,
        ] {
            let rows = try rowsAfterCrash(.pointInTime) { $0[lost] = before[lost] }
            #expect(rows == 5, "without \(lost)")
        }
        #expect(try rowsAfterCrash(.pointInTime) { $0[$0.count - 99] ^= 1 } == 6)
    }
}
