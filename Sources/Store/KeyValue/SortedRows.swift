import Primitives

/// A copy-on-write B-tree of rows in key order. A copy takes constant time, and a later change
/// copies only the nodes on its path, so views of a `MemoryKeyValueStore` are cheap.
struct SortedRows: Sendable {
    private var root = RowNode()

    /// The total size of the keys and values, in bytes.
    var byteSize: Int {
        var bytes = 0
        root.forEachLeaf { keys, values in
            bytes += values.reduce(keys.byteCount) { $0 + $1.count }
        }
        return bytes
    }

    func value(_ key: [UInt8]) -> [UInt8]? { key.withUnsafeBytes { root.value($0) } }

    func anyKey(using generator: inout SeededGenerator) -> [UInt8]? {
        root.anyKey { Int(generator.next() % UInt64($0)) }
    }

    mutating func put(_ key: UnsafeRawBufferPointer, _ value: [UInt8]) {
        RowNode.makeUnique(&root)
        if let right = root.put(key, value) { root = RowNode(above: root, right) }
    }

    mutating func remove(_ key: UnsafeRawBufferPointer) {
        guard root.value(key) != nil else { return }
        change { $0.remove(key) }
    }

    /// Removes the rows with lower ≤ key < upper.
    mutating func removeRange(from lower: UnsafeRawBufferPointer, to upper: UnsafeRawBufferPointer)
    {
        guard KeyOrder.compare(lower, upper) < 0 else { return }
        // Most ranges are empty, such as the range after the end of a log, and then no node needs
        // to be copied.
        let isEmpty = root.scan(from: lower, to: upper, reverse: false) { _, _ in false }
        if !isEmpty { change { $0.remove(from: lower, to: upper) } }
    }

    private mutating func change(_ removal: (RowNode) -> Void) {
        RowNode.makeUnique(&root)
        removal(root)
        if root.isEmpty { root = RowNode() }
        while let child = root.onlyChild { root = child }
    }

    /// Visits the rows with lower ≤ key < upper. An empty `upper` means unbounded. `body` returns
    /// false to stop.
    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) {
        guard upper.isEmpty || KeyOrder.precedes(lower, upper) else { return }
        lower.withUnsafeBytes { lower in
            upper.withUnsafeBytes { upper in
                _ = root.scan(
                    from: lower.isEmpty ? nil : lower,
                    to: upper.isEmpty ? nil : upper,
                    reverse: reverse,
                    body
                )
            }
        }
    }
}
