import Foundation
import KeyValue
import RocksKeyValue
import Testing

/// The store implementations and configurations that must behave identically.
enum StoreKind: String, CaseIterable, Sendable, CustomTestStringConvertible {
    case memory, memoryWithoutLog
    case rocks, rocksWithoutLog, rocksPlain

    var testDescription: String { rawValue }
    var hasLog: Bool { self != .memoryWithoutLog && self != .rocksWithoutLog }
    static let withLog = allCases.filter(\.hasLog)
    static let withoutLog = allCases.filter { !$0.hasLog }
}

/// Column families 1 and 2 are consecutive; family 5 leaves a gap in the IDs.
let rooms = ColumnFamily(id: 1, name: "rooms")
let users = ColumnFamily(id: 2, name: "users")
let later = ColumnFamily(id: 5, name: "later")
let families: [ColumnFamily] = [.default, rooms, users, later]

/// A test fixture that holds a store of one kind and can crash, close, corrupt and reopen it.
final class StoreUnderTest {
    let kind: StoreKind
    private let directory: String
    private let keyring: DataKeyring
    private var memory: MemoryKeyValueStore?
    private var rocks: RocksKeyValueStore?

    init(_ kind: StoreKind) throws {
        self.kind = kind
        directory = NSTemporaryDirectory() + "kv-conformance-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        keyring = try DataKeyring(
            storeID: [UInt8](repeating: 7, count: 16),
            keys: [3: [UInt8](repeating: 9, count: 32)],
            current: 3,
            authenticates: true
        )
        try open()
    }

    /// Closes the store and deletes its files. Tests call this explicitly, because the fixture
    /// cannot know how long they need the files.
    func remove() {
        try? rocks?.close()
        try? FileManager.default.removeItem(atPath: directory)
    }

    var store: any KeyValueStore {
        if let memory { return memory }
        return rocks!
    }

    func path(_ name: String) -> String { directory + "/" + name }

    /// Simulates a process crash and reopens the store. Writes that were not guaranteed to be
    /// durable may be lost.
    func crashAndReopen() throws {
        memory?.crash()
        if let rocks {
            try rocks.close(flushing: false)
            self.rocks = nil
            try open()
        }
    }

    func closeAndReopen() throws {
        try store.close()
        if let memory {
            memory.reopen()
        } else {
            rocks = nil
            try open()
        }
    }

    /// Closes the store, flips a bit in the block of one row and reopens the store. All rows must
    /// be in `rooms`, have the same size and fill one block each.
    func corrupt(row: Int, of rows: Int, key: [UInt8]) throws {
        try store.close()
        if let memory {
            try memory.corrupt(key, in: rooms)
            memory.reopen()
        } else {
            rocks = nil
            let tables = try FileManager.default.contentsOfDirectory(atPath: directory + "/db")
                .filter { $0.hasSuffix(".sst") }
            precondition(tables.count == 1, "one flush made one table")
            let file = URL(fileURLWithPath: directory + "/db/" + tables[0])
            var content = try Data(contentsOf: file)
            let header = kind == .rocksPlain ? 0 : 4096
            content[header + (content.count - header) * (2 * row + 1) / (2 * rows)] ^= 0x10
            try content.write(to: file)
            try open()
        }
    }

    func openCheckpoint(_ path: String) throws -> any KeyValueStore {
        if let memory { return try memory.openCheckpoint(path) }
        return try RocksKeyValueStore(options(path))
    }

    private func open() throws {
        switch kind {
        case .memory:
            memory = MemoryKeyValueStore(families: families)
        case .memoryWithoutLog:
            memory = MemoryKeyValueStore(families: families, durability: .noWAL())
        case .rocks, .rocksWithoutLog, .rocksPlain:
            rocks = try RocksKeyValueStore(options(directory + "/db"))
        }
    }

    private func options(_ path: String) -> RocksOptions {
        var options = RocksOptions(
            path: path,
            families: families.map {
                RocksFamily(
                    $0,
                    insertHintPrefixBytes: $0 == rooms ? 4 : 0,
                    filtersMemory: $0 != rooms
                )
            },
            durability: kind.hasLog ? .synced : .noWAL,
            encryption: kind == .rocksPlain ? .plain : .keyring(keyring)
        )
        options.cacheBytes = 1 << 20
        options.writeBufferBytes = 1 << 20
        return options
    }
}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

extension WriteBatch {
    static func putting(_ key: String, _ value: String, in family: ColumnFamily) -> WriteBatch {
        var batch = WriteBatch()
        batch.put(bytes(key), bytes(value), in: family)
        return batch
    }
}

extension KeyValueReader {
    /// Returns every row in the range as "key=value".
    func texts(
        from lower: String = "",
        to upper: String = "",
        in family: ColumnFamily,
        reverse: Bool = false,
        limit: Int = .max
    ) throws -> [String] {
        try rows(
            from: bytes(lower),
            to: bytes(upper),
            in: family,
            reverse: reverse,
            limit: limit
        ).map { String(decoding: $0.key + bytes("=") + $0.value, as: UTF8.self) }
    }
}
