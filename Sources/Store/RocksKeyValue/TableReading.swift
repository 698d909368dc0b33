import CRocksDB
package import KeyValue

/// Salvage of individual table files, which skips their corrupt blocks.
extension RocksKeyValueStore {
    /// Returns the table files with a data block that fails its checksum. This reads every file
    /// completely.
    ///
    /// - Throws: If the index of a file is corrupt, because its rows cannot then be located.
    package func corruptTables() throws(StoreError) -> [LiveFile] {
        let afterAll = [UInt8](repeating: 0xFF, count: 16)
        var corrupt: [LiveFile] = []
        for table in try liveFiles() {
            try scan(table, from: afterAll) { _, _ in false }
            do throws(StoreError) { try scan(table) { _, _ in true } } catch {
                guard error.code == .corruption else { throw error }
                corrupt.append(table)
            }
        }
        return corrupt
    }

    /// Visits the keys in the intact blocks of a table file, in order.
    func readableKeys(
        of table: LiveFile,
        _ body: ([UInt8]) throws(StoreError) -> Void
    ) throws(StoreError) {
        var from = table.smallestKey
        while true {
            var keys: [[UInt8]] = []
            var isCorrupt = false
            do throws(StoreError) {
                try scan(table, from: from) { key, _ in
                    keys.append(Array(key))
                    return true
                }
            } catch {
                guard error.code == .corruption else { throw error }
                isCorrupt = true
            }
            for key in keys { try body(key) }
            guard isCorrupt else { return }
            guard let next = try firstReadableKey(in: table, after: keys.last ?? from) else {
                return
            }
            from = next
        }
    }

    /// Returns the smallest key after a corrupt block from which the table file can be read again.
    ///
    /// RocksDB does not expose the block boundaries in the index, so this uses an exponential and
    /// then a binary search. Rows between two nearby corrupt blocks may be skipped.
    private func firstReadableKey(
        in table: LiveFile,
        after key: [UInt8]
    ) throws(StoreError) -> [UInt8]? {
        func isReadable(_ position: NumericKey) throws(StoreError) -> Bool {
            // The numbers just after a key of 15 bytes map to that key again.
            guard key.lexicographicallyPrecedes(position.key) else { return false }
            do throws(StoreError) { try scan(table, from: position.key) { _, _ in false } } catch {
                guard error.code == .corruption else { throw error }
                return false
            }
            return true
        }
        var corrupt = NumericKey(key)
        var step: UInt128 = 1
        var readable: NumericKey
        repeat {
            guard let probe = corrupt.advanced(by: step) else { return nil }
            readable = probe
            step <<= 1
            if try isReadable(readable) { break }
            corrupt = readable
        } while true
        while let middle = corrupt.middle(to: readable) {
            if try isReadable(middle) { readable = middle } else { corrupt = middle }
        }
        return readable.key
    }

    private func scan(
        _ table: LiveFile,
        from lower: [UInt8] = [],
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        typealias Body = (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
        let file = path + "/" + table.name
        let result = withoutActuallyEscaping(body) { body in
            withUnsafePointer(to: body) { body in
                wdb_scan_table(
                    databasePointer,
                    table.family,
                    file,
                    lower,
                    lower.count,
                    UnsafeMutableRawPointer(mutating: body)
                ) { context, key, keyCount, value, valueCount in
                    guard let context else { return false }
                    return context.assumingMemoryBound(to: Body.self).pointee(
                        UnsafeRawBufferPointer(start: key, count: keyCount),
                        UnsafeRawBufferPointer(start: value, count: valueCount)
                    )
                }
            }
        }
        try check(result)
    }

    /// Restores the readable rows of a table file that was omitted from this copy, with the values
    /// that they have in `other`.
    package func restore(_ table: LiveFile, from other: RocksKeyValueStore) throws(StoreError) {
        let family = ColumnFamily(
            id: table.family,
            name: table.family == 0 ? "default" : "restored"
        )
        var batch = WriteBatch()
        try other.readableKeys(of: table) { key throws(StoreError) in
            do throws(StoreError) {
                guard let value = try other.get(key, in: family) else { return }
                batch.put(key, value, in: family)
            } catch {
                // The newest value is in a corrupt block of another table file.
                guard error.code == .corruption else { throw error }
            }
            guard batch.byteSize > Self.restoredBytes else { return }
            try write(batch, sync: false)
            batch.removeAll()
        }
        try write(batch, sync: true)
    }

    private static var restoredBytes: Int { 1 << 20 }
}

/// An order-preserving mapping from keys of up to 15 bytes to integers: the bytes, followed by
/// their count.
private struct NumericKey {
    private static let bytesMax = 15
    private let number: UInt128

    private init(number: UInt128) { self.number = number }

    init(_ key: [UInt8]) {
        let bytes = key.prefix(Self.bytesMax)
        var number: UInt128 = 0
        for position in 0..<Self.bytesMax {
            number = number << 8 | UInt128(position < bytes.count ? bytes[position] : 0)
        }
        self.number = number << 8 | UInt128(bytes.count)
    }

    /// The key for this number. A number between those of two keys maps to one of them or to a key
    /// between them.
    var key: [UInt8] {
        let bytes = (0..<Self.bytesMax).map { position in
            UInt8(truncatingIfNeeded: number >> UInt128(8 * (Self.bytesMax - position)))
        }
        let count = min(Int(truncatingIfNeeded: number & 0xFF), Self.bytesMax)
        let needed = (bytes.lastIndex { $0 != 0 } ?? -1) + 1
        return Array(bytes.prefix(max(count, needed)))
    }

    /// Returns nil beyond the last key.
    func advanced(by step: UInt128) -> NumericKey? {
        let (sum, isOver) = number.addingReportingOverflow(step)
        return isOver || step == 0 ? nil : NumericKey(number: sum)
    }

    /// Returns the midpoint, or nil if there is no number between the two.
    func middle(to other: NumericKey) -> NumericKey? {
        let middle = number + (other.number - number) / 2
        return middle == number ? nil : NumericKey(number: middle)
    }
}
