package import KeyValue
package import Primitives

/// A typed reader of one partition's rows in a store or a view. It is cheap to create and caches
/// nothing.
package struct StateReader: Sendable {
    package let keys: StateKeys
    package let store: any KeyValueReader

    package init(_ space: RowSpace, _ store: any KeyValueReader) {
        self.store = store
        keys = StateKeys(space)
    }

    package var partition: PartitionID { keys.space.partition }

    package subscript<Value: RowValue>(key: RowKey<Value>) -> Value? {
        get throws {
            guard let bytes = try store.get(key.bytes, in: .state) else { return nil }
            return try Value(bytes)
        }
    }

    /// Reads several rows at once. The result has nil for each missing row.
    package func rows<Value: RowValue>(at keys: [RowKey<Value>]) throws -> [Value?] {
        try store.multiGet(keys.map(\.bytes), in: .state).map { try $0.map { try Value($0) } }
    }

    /// Returns the value of a counter, or 0 if the row is missing.
    package func counter(_ key: RowKey<Counter>) throws -> UInt64 { try self[key]?.value ?? 0 }

    package var applied: AppliedRow? { get throws { try self[keys.applied] } }
    package var group: GroupRow? { get throws { try self[keys.group] } }

    /// Visits the undecoded rows under a prefix in order, optionally limited to lower ≤ key <
    /// upper. `body` receives the rest of the key and returns false to stop.
    package func scan<Value: RowValue>(
        _ prefix: RowPrefix<Value>,
        from lower: RowKey<Value>? = nil,
        to upper: RowKey<Value>? = nil,
        reverse: Bool = false,
        _ body: (_ key: inout KeyParser, _ value: UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        var failure: (any Error)?
        try store.scan(
            from: lower?.bytes ?? prefix.bytes,
            to: upper?.bytes ?? prefix.end,
            in: .state,
            reverse: reverse
        ) { key, value in
            var rest = KeyParser(key, skipping: prefix.bytes.count)
            do { return try body(&rest, value) } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
    }

    /// Like `scan`, but decodes each row. A row that cannot be decoded indicates corruption, and
    /// the error is thrown.
    package func rows<Value: RowValue>(
        _ prefix: RowPrefix<Value>,
        from lower: RowKey<Value>? = nil,
        to upper: RowKey<Value>? = nil,
        reverse: Bool = false,
        _ body: (_ key: inout KeyParser, _ row: Value) throws -> Bool
    ) throws {
        try scan(prefix, from: lower, to: upper, reverse: reverse) { key, value in
            try body(&key, try Value(Array(value)))
        }
    }

    /// Returns the rows under a prefix in order, each with the text that ends its key.
    package func named<Name: ByteStringRepresentable, Value: RowValue>(
        _ prefix: RowPrefix<Value>,
        as _: Name.Type = Name.self
    ) throws -> [(name: Name, row: Value)] {
        var found: [(name: Name, row: Value)] = []
        try rows(prefix) { key, row in
            if let name = key.last(as: Name.self) { found.append((name, row)) }
            return true
        }
        return found
    }
}
