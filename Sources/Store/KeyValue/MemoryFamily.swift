/// One column family of a `MemoryKeyValueStore`, with its simulated corrupt blocks.
struct MemoryFamily: Sendable {
    let id: UInt32
    private(set) var rows = SortedRows()
    private var corruptBlocks: [CorruptBlock] = []

    /// A block of a table file whose checksum does not match.
    private struct CorruptBlock {
        let lower: [UInt8]
        let upper: [UInt8]
        /// The keys in the block that were written again. `get` finds the newer value without
        /// reading the block, but a scan still reads it.
        var rewritten: Set<[UInt8]> = []

        var error: StoreError { StoreError(.corruption, "block checksum mismatch") }

        func holds(_ key: [UInt8]) -> Bool {
            !KeyOrder.precedes(key, lower) && KeyOrder.precedes(key, upper)
        }
    }

    init(id: UInt32) { self.id = id }

    // MARK: reading

    func value(_ key: [UInt8]) throws(StoreError) -> [UInt8]? {
        for block in corruptBlocks where block.holds(key) && !block.rewritten.contains(key) {
            throw block.error
        }
        return rows.value(key)
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        let overlapping = corruptBlocks.filter { block in
            KeyOrder.precedes(lower, block.upper)
                && (upper.isEmpty || KeyOrder.precedes(block.lower, upper))
        }
        let first = overlapping.min { one, other in
            KeyOrder.precedes(one.lower, other.lower) != reverse
        }
        guard let first else { return rows.scan(from: lower, to: upper, reverse: reverse, body) }
        var wasStopped = false
        func visit(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
            wasStopped = !body(key, value)
            return !wasStopped
        }
        if reverse {
            if upper.isEmpty || KeyOrder.precedes(first.upper, upper) {
                rows.scan(from: first.upper, to: upper, reverse: true, visit)
            }
        } else if KeyOrder.precedes(lower, first.lower) {
            rows.scan(from: lower, to: first.lower, reverse: false, visit)
        }
        if !wasStopped { throw first.error }
    }

    func verifyChecksums() throws(StoreError) {
        if let block = corruptBlocks.first { throw block.error }
    }

    // MARK: writing

    mutating func put(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) {
        if !corruptBlocks.isEmpty { noteWritten(Array(key)) }
        key.withUnsafeBytes { rows.put($0, Array(value)) }
    }

    mutating func remove(_ key: ArraySlice<UInt8>) {
        if !corruptBlocks.isEmpty { noteWritten(Array(key)) }
        key.withUnsafeBytes { rows.remove($0) }
    }

    mutating func removeRange(from lower: ArraySlice<UInt8>, to upper: ArraySlice<UInt8>) {
        if !corruptBlocks.isEmpty {
            rows.scan(from: Array(lower), to: Array(upper), reverse: false) { key, _ in
                noteWritten(Array(key))
                return true
            }
        }
        lower.withUnsafeBytes { lower in
            upper.withUnsafeBytes { rows.removeRange(from: lower, to: $0) }
        }
    }

    private mutating func noteWritten(_ key: [UInt8]) {
        for index in corruptBlocks.indices where corruptBlocks[index].holds(key) {
            corruptBlocks[index].rewritten.insert(key)
        }
    }

    /// Ingests all rows of a table file.
    mutating func merge(_ table: SortedRows) {
        table.scan(from: [], to: [], reverse: false) { key, value in
            if !corruptBlocks.isEmpty { noteWritten(Array(key)) }
            rows.put(key, Array(value))
            return true
        }
    }

    // MARK: Corruption

    mutating func corrupt(from lower: [UInt8], to upper: [UInt8]) {
        corruptBlocks.append(CorruptBlock(lower: lower, upper: upper))
    }

    /// Removes the corrupt blocks and their unreadable rows. Returns the removed keys.
    mutating func dropCorruptBlocks() -> [[UInt8]] {
        var lost: [[UInt8]] = []
        for block in corruptBlocks {
            rows.scan(from: block.lower, to: block.upper, reverse: false) { key, _ in
                let key = Array(key)
                if !block.rewritten.contains(key) { lost.append(key) }
                return true
            }
        }
        corruptBlocks = []
        for key in lost { key.withUnsafeBytes { rows.remove($0) } }
        return lost
    }
}
