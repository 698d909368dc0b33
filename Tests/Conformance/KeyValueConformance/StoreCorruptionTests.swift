import KeyValue
import Primitives
import Testing

/// Tests that every key-value store reports a flipped bit as corruption instead of returning wrong
/// data.
@Suite("Corruption detection in key-value stores")
struct StoreCorruptionTests {
    private static let rows = 12
    private static let corruptRow = 5
    private static func key(_ row: Int) -> [UInt8] { bytes("k\(10 + row)") }

    /// Creates a store in which each row fills its own block and one block is corrupt.
    private func corruptStore(
        _ kind: StoreKind
    ) throws -> (under: StoreUnderTest, values: [[UInt8]]) {
        var generator = SeededGenerator(seed: 7)
        let values = (0..<Self.rows).map { _ in
            (0..<20_000).map { _ in UInt8.random(in: .min ... .max, using: &generator) }
        }
        let under = try StoreUnderTest(kind)
        var batch = WriteBatch()
        for (row, value) in values.enumerated() { batch.put(Self.key(row), value, in: rooms) }
        try under.store.write(batch, sync: true)
        try under.store.flush(wait: true)
        try under.corrupt(row: Self.corruptRow, of: Self.rows, key: Self.key(Self.corruptRow))
        return (under, values)
    }

    /// Scans all rows and returns the keys read before the scan failed, with the error code.
    private func scanned(
        _ reader: any KeyValueReader,
        reverse: Bool = false
    ) -> (keys: [[UInt8]], code: StoreError.Code?) {
        var keys: [[UInt8]] = []
        do throws(StoreError) {
            try reader.scan(from: [], to: [], in: rooms, reverse: reverse) { key, _ in
                keys.append(Array(key))
                return true
            }
            return (keys, nil)
        } catch {
            return (keys, error.code)
        }
    }

    @Test("Reading a corrupt row fails, while all other rows remain readable")
    func byKey() throws {
        for kind in StoreKind.allCases {
            let (under, values) = try corruptStore(kind)
            defer { under.remove() }
            let readers: [any KeyValueReader] = [under.store, under.store.view()]
            for reader in readers {
                for row in 0..<Self.rows where row != Self.corruptRow {
                    #expect(try reader.get(Self.key(row), in: rooms) == values[row], "\(kind)")
                }
                #expect("\(kind)") {
                    try reader.get(Self.key(Self.corruptRow), in: rooms)
                } throws: {
                    ($0 as? StoreError)?.code == .corruption
                }
                #expect("\(kind)") {
                    try reader.multiGet([Self.key(0), Self.key(Self.corruptRow)], in: rooms)
                } throws: { ($0 as? StoreError)?.code == .corruption }
            }
            #expect("\(kind)") { try under.store.verifyChecksums() } throws: {
                ($0 as? StoreError)?.code == .corruption
            }
        }
    }

    @Test("A scan in either direction fails at the corrupt row", arguments: StoreKind.allCases)
    func byScan(_ kind: StoreKind) throws {
        let (under, _) = try corruptStore(kind)
        defer { under.remove() }
        let up = scanned(under.store)
        #expect(up.keys == (0..<Self.corruptRow).map(Self.key))
        #expect(up.code == .corruption)
        // RocksDB reads one row ahead in a reverse scan, so the last row before the corrupt one may
        // be missing.
        let down = scanned(under.store, reverse: true)
        let behind = (Self.corruptRow + 1..<Self.rows).reversed().map(Self.key)
        #expect(down.keys == behind || down.keys == behind.dropLast())
        #expect(down.code == .corruption)
    }

    @Test(
        "A corrupt row that is overwritten can be read by key, but scans still fail",
        arguments: StoreKind.allCases
    )
    func rewritten(_ kind: StoreKind) throws {
        let (under, _) = try corruptStore(kind)
        defer { under.remove() }
        let key = Self.key(Self.corruptRow)
        var batch = WriteBatch()
        batch.put(key, bytes("again"), in: rooms)
        try under.store.write(batch, sync: true)
        #expect(try under.store.get(key, in: rooms) == bytes("again"))
        #expect(scanned(under.store).code == .corruption)
        try under.store.flush(wait: true)
        try under.crashAndReopen()
        #expect(try under.store.get(key, in: rooms) == bytes("again"))
        #expect(scanned(under.store).code == .corruption)
    }

    @Test(
        "After a compaction encounters corruption, writes fail until the store is reopened",
        arguments: StoreKind.allCases
    )
    func compacted(_ kind: StoreKind) throws {
        let (under, _) = try corruptStore(kind)
        defer { under.remove() }
        let calls: [() throws -> Void] = [
            { try under.store.compactRange(from: [], to: [], in: rooms, bottommost: true) },
            { try under.store.write(.putting("z", "1", in: rooms), sync: true) },
            { try under.store.flush(wait: true) },
        ]
        for (index, call) in calls.enumerated() {
            #expect("call \(index)") { try call() } throws: {
                ($0 as? StoreError)?.code == .corruption
            }
        }
        try under.crashAndReopen()
        try under.store.write(.putting("z", "2", in: rooms), sync: true)
        #expect(try under.store.get(bytes("z"), in: rooms) == bytes("2"))
    }
}
