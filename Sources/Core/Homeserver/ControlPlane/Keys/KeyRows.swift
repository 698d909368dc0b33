package import Projections

extension KeyErasureRow {
    /// The highest wrap epoch that must be replaced and deleted, or 0 if there is none.
    package var obsoleteThrough: UInt32 { max(destroyedUnder, retired.epoch) }

    /// Returns whether new keys are wrapped with a key that is not retired, and that the first
    /// `count` removed nodes never had.
    package func excludes(removedNodes count: UInt32) -> Bool {
        retired.removedNodes >= count && (retired.epoch == 0 || epoch > retired.epoch)
    }
}

extension KeyBlockRow {
    /// Removes `keyID` and all earlier IDs from the block.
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
    /// The row key of a wrapped key. The row is empty if the key was destroyed.
    package func wrappedKey(_ id: UInt64) -> RowKey<BareRow> { RowKey(key(.wrappedKey).u64(id)) }
    package var wrappedKeys: RowPrefix<BareRow> { RowPrefix(key(.wrappedKey)) }
    /// The row key of the first key ID that does not belong to any block.
    package var keyAllocation: RowKey<Counter> { RowKey(key(.keyAllocation)) }
    package var keyErasure: RowKey<KeyErasureRow> { RowKey(key(.keyErasure)) }
}

extension Projector {
    mutating func useKey(_ keyID: UInt64) throws {
        var block = try self[keys.keyBlock] ?? KeyBlockRow()
        block.use(keyID)
        put(keys.keyBlock, block)
    }

    func erasure() throws -> KeyErasureRow { try self[keys.keyErasure] ?? KeyErasureRow() }
}

extension StateReader {
    /// Returns the key IDs that this partition may allocate, in order.
    package func keyBlock() throws -> KeyBlockRow { try self[keys.keyBlock] ?? KeyBlockRow() }

    /// Returns whether a data loss was accepted in this partition and no block of key IDs has
    /// arrived since.
    package func hasLostKeyBlocks() throws -> Bool {
        try counter(keys.outboxFloor) > 0 && keyBlock().ranges.isEmpty
    }

    /// Returns a wrapped key. The result is nil if the key is not present, and empty if it was
    /// destroyed.
    package func wrappedKey(_ id: UInt64) throws -> [UInt8]? {
        try self[keys.wrappedKey(id)]?.bytes
    }

    /// Returns up to `limit` wrapped keys with IDs in `range`, in order. Destroyed keys are empty.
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

    /// Returns the number of keys with IDs below `end`, including destroyed keys and excluding lost
    /// keys.
    package func countKeys(below end: UInt64) throws -> UInt64 {
        var count: UInt64 = 0
        let (first, last) = (keys.wrappedKey(0), keys.wrappedKey(end))
        try rows(keys.wrappedKeys, from: first, to: last) { _, _ in
            count += 1
            return true
        }
        return count
    }

    /// Returns the progress of making destroyed keys unrecoverable.
    package func keyErasure() throws -> KeyErasureRow {
        try self[keys.keyErasure] ?? KeyErasureRow()
    }

    /// Returns whether the state store is past the entry that created key `id`. If it is and the
    /// key has no row, that entry was lost.
    ///
    /// Call this before reading the row, because the row can be written between the two reads.
    package func wasKeyCreated(_ id: UInt64) throws -> Bool {
        guard id > 0, id < (try counter(keys.keyAllocation)) else { return false }
        let erasure = try keyErasure()
        guard !erasure.isComplete, id > erasure.through, id < erasure.end else { return true }
        // In a replay of a log that starts with a re-wrap, the key may not have been applied yet.
        // If a loss has been accepted since then, all remaining entries have been applied.
        return try counter(keys.outboxFloor) > numbersFloor(at: erasure.begunAt)
    }
}
