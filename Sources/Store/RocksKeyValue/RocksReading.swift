import CRocksDB
package import KeyValue

/// Reads through the C API, with or without a snapshot.
extension RocksDatabase {
    func get(
        _ key: [UInt8],
        in family: ColumnFamily,
        at snapshot: OpaquePointer?
    ) throws(StoreError) -> [UInt8]? {
        counters.countGets(1)
        var found: [UInt8]?
        let result = withUnsafeMutablePointer(to: &found) { found in
            wdb_get(pointer, snapshot, family.id, key, key.count, found) {
                context,
                _,
                value,
                count in
                context?.assumingMemoryBound(to: [UInt8]?.self).pointee =
                    Array(UnsafeRawBufferPointer(start: value, count: count))
            }
        }
        try check(result)
        return found
    }

    func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily,
        at snapshot: OpaquePointer?
    ) throws(StoreError) -> [[UInt8]?] {
        var found = [[UInt8]?](repeating: nil, count: keys.count)
        guard !keys.isEmpty else { return found }
        counters.countGets(keys.count)
        let counts = keys.map(\.count)
        var joined: [UInt8] = []
        joined.reserveCapacity(counts.reduce(0, +))
        for key in keys { joined += key }
        let result = withUnsafeMutablePointer(to: &found) { found in
            wdb_multi_get(
                pointer,
                snapshot,
                family.id,
                joined,
                counts,
                keys.count,
                found
            ) { context, index, value, count in
                context?.assumingMemoryBound(to: [[UInt8]?].self).pointee[index] =
                    Array(UnsafeRawBufferPointer(start: value, count: count))
            }
        }
        try check(result)
        return found
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        at snapshot: OpaquePointer?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        struct Visit {
            let body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
            var rows = 0
        }
        let result = withoutActuallyEscaping(body) { body in
            var visit = Visit(body: body)
            defer { counters.countScan(rows: visit.rows) }
            return withUnsafeMutablePointer(to: &visit) { visit in
                wdb_scan(
                    pointer,
                    snapshot,
                    family.id,
                    lower,
                    lower.count,
                    upper,
                    upper.count,
                    reverse,
                    visit
                ) { context, key, keyCount, value, valueCount in
                    guard let context else { return false }
                    let visit = context.assumingMemoryBound(to: Visit.self)
                    visit.pointee.rows += 1
                    return visit.pointee.body(
                        UnsafeRawBufferPointer(start: key, count: keyCount),
                        UnsafeRawBufferPointer(start: value, count: valueCount)
                    )
                }
            }
        }
        try check(result)
    }
}

/// A consistent snapshot of a RocksDB database.
package final class RocksView: KeyValueReader, @unchecked Sendable {
    // The unchecked `Sendable` conformance is safe because a snapshot may be read from any thread
    // and is released once.
    private let database: RocksDatabase
    private let snapshot: OpaquePointer?

    init(of database: RocksDatabase) {
        self.database = database
        snapshot = wdb_snapshot_new(database.pointer)
    }

    deinit { wdb_snapshot_free(database.pointer, snapshot) }

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try database.get(key, in: family, at: snapshot)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        try database.multiGet(keys, in: family, at: snapshot)
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try database.scan(
            from: lower,
            to: upper,
            in: family,
            reverse: reverse,
            at: snapshot,
            body
        )
    }
}
