import Keyspace
package import Primitives
package import Projections

/// How far the key partition is with making destroyed keys unrecoverable.
package struct KeyErasureRow: Row {
    /// The highest wrap epoch that a destroyed key was ever under; 0 before the first. While any
    /// node's copy of the cluster's ring holds an epoch up to this one, somebody with old bytes
    /// could still unwrap it.
    package var destroyedUnder: UInt32 = 0
    /// The wrap epoch of the newest restatement; 0 before the first.
    package var epoch: UInt32 = 0
    /// Index of its `KeyLogBegun`.
    package var begunAt: LogIndex = .zero
    /// The first key ID it need not restate.
    package var end: UInt64 = 0
    /// Key IDs up to here are restated.
    package var through: UInt64 = 0
    package var isComplete = false

    package init() {}

    package func encode(into writer: inout ByteWriter) {
        writer.u32(destroyedUnder)
        writer.u32(epoch)
        writer.u64(begunAt.raw)
        writer.varint(end)
        writer.varint(through)
        writer.bool(isComplete)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        destroyedUnder = try reader.u32()
        epoch = try reader.u32()
        begunAt = LogIndex(try reader.u64())
        end = try reader.varint()
        through = try reader.varint()
        isComplete = try reader.bool()
    }
}

/// Key IDs a partition may still give out, as half-open ranges in the order they are used.
package struct KeyBlockRow: Row {
    package var ranges: [Range<UInt64>]
    package init(ranges: [Range<UInt64>] = []) { self.ranges = ranges }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(ranges.count)
        for range in ranges {
            writer.varint(range.lowerBound)
            writer.varint(range.upperBound)
        }
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        ranges = []
        for _ in 0..<(try reader.count(limit: 1_024)) {
            let first = try reader.varint()
            let end = try reader.varint()
            guard first <= end else { throw .invalid("a key block ends before it starts") }
            ranges.append(first..<end)
        }
    }

    /// Takes `keyID` and everything before it out of the block.
    package mutating func use(_ keyID: UInt64) {
        while let first = ranges.first, keyID >= first.lowerBound {
            if keyID < first.upperBound {
                ranges[0] = keyID + 1..<first.upperBound
                if ranges[0].isEmpty { ranges.removeFirst() }
                return
            }
            ranges.removeFirst()
        }
    }

    package var remaining: UInt64 { ranges.reduce(0) { $0 + UInt64($1.count) } }
}

extension StateKeys {
    package var keyBlock: RowKey<KeyBlockRow> { RowKey(key(.keyBlock)) }
    /// A wrapped key; empty once it was destroyed.
    package func wrappedKey(_ id: UInt64) -> RowKey<BareRow> { RowKey(key(.wrappedKey).u64(id)) }
    package var wrappedKeys: RowPrefix<BareRow> { RowPrefix(key(.wrappedKey)) }
    /// The first key ID that no block holds yet.
    package var keyAllocation: RowKey<Counter> { RowKey(key(.keyAllocation)) }
    package var keyErasure: RowKey<KeyErasureRow> { RowKey(key(.keyErasure)) }
}

extension RowFolder {
    mutating func useKey(_ keyID: UInt64) throws {
        var block = try self[keys.keyBlock] ?? KeyBlockRow()
        block.use(keyID)
        put(keys.keyBlock, block)
    }

    func erasure() throws -> KeyErasureRow { try self[keys.keyErasure] ?? KeyErasureRow() }
}

extension StateReader {
    /// Key IDs that this partition may give out, in order.
    package func keyBlock() throws -> KeyBlockRow { try self[keys.keyBlock] ?? KeyBlockRow() }

    /// A loss was accepted here, and no block of key IDs has come since.
    package func hasLostKeyBlocks() throws -> Bool {
        try counter(keys.outboxFloor) > 0 && keyBlock().ranges.isEmpty
    }

    /// A wrapped key: nil when it is not here, empty when it was destroyed.
    package func wrappedKey(_ id: UInt64) throws -> [UInt8]? {
        try self[keys.wrappedKey(id)]?.bytes
    }

    /// Wrapped keys with IDs in `range`, in order: empty where destroyed.
    package func wrappedKeys(
        _ range: Range<UInt64>,
        limit: Int
    ) throws -> [(id: UInt64, wrapped: [UInt8])] {
        var found: [(id: UInt64, wrapped: [UInt8])] = []
        guard limit > 0 else { return found }
        let (lower, upper) = (keys.wrappedKey(range.lowerBound), keys.wrappedKey(range.upperBound))
        try rows(keys.wrappedKeys, from: lower, to: upper) { key, row in
            if let id = key.u64() { found.append((id, row.bytes)) }
            return found.count < limit
        }
        return found
    }

    /// How many keys there are with lower IDs, and were: destroyed ones count, lost ones do not.
    package func countKeys(below end: UInt64) throws -> UInt64 {
        var count: UInt64 = 0
        let (first, last) = (keys.wrappedKey(0), keys.wrappedKey(end))
        try rows(keys.wrappedKeys, from: first, to: last) { _, _ in
            count += 1
            return true
        }
        return count
    }

    /// How far making destroyed keys unrecoverable is.
    package func keyErasure() throws -> KeyErasureRow {
        try self[keys.keyErasure] ?? KeyErasureRow()
    }

    /// Whether the record that made key `id` lies before these rows: if the key has no row, that
    /// record was lost. Ask this before looking for the row, which may come in between.
    package func isKeyMade(_ id: UInt64) throws -> Bool {
        guard id > 0, id < (try counter(keys.keyAllocation)) else { return false }
        let erasure = try keyErasure()
        guard !erasure.isComplete, id > erasure.through, id < erasure.end else { return true }
        // Folded from a log that begins with a restatement, it may still be on its way; behind a
        // loss accepted since, everything that is left has been folded.
        return try counter(keys.outboxFloor) > numbersFloor(at: erasure.begunAt)
    }
}
