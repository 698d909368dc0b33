/// A consistent snapshot of a `MemoryKeyValueStore`.
package struct MemoryView: KeyValueReader {
    private let store: MemoryKeyValueStore
    private let state: MemoryState?

    init(store: MemoryKeyValueStore, state: MemoryState?) {
        self.store = store
        self.state = state
    }

    /// Returns a family, or throws if the store is closed or a read fault is injected.
    private func opened(_ family: ColumnFamily) throws(StoreError) -> MemoryFamily {
        let family = try opened()[family]
        try store.checkRead()
        return family
    }

    private func opened() throws(StoreError) -> MemoryState {
        guard let state else { throw StoreError(.closed, "the store is closed") }
        return state
    }

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try opened(family).value(key)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        let family = try opened(family)
        var values: [[UInt8]?] = []
        values.reserveCapacity(keys.count)
        for key in keys { values.append(try family.value(key)) }
        return values
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try opened(family).scan(from: lower, to: upper, reverse: reverse, body)
    }

    func verifyChecksums() throws(StoreError) {
        let state = try opened()
        try store.checkRead()
        try state.verifyChecksums()
    }
}
