import Homeserver
package import KeyValue
import Projections

/// A store's reader that tells of the damage that it meets, whoever reads and whatever they make of the error.
package final class WatchedReader: KeyValueReader {
    private let base: any KeyValueReader
    /// Hears of rows that are not what was written: the store cannot be trusted any more.
    private let damaged: @Sendable (StoreError) -> Void

    package init(
        _ base: some KeyValueReader,
        damaged: @escaping @Sendable (StoreError) -> Void = { _ in }
    ) {
        self.base = base
        self.damaged = damaged
    }

    private func reading<Value>(
        _ body: () throws(StoreError) -> Value
    ) throws(StoreError) -> Value {
        do throws(StoreError) { return try body() } catch {
            if error.code == .corruption { damaged(error) }
            throw error
        }
    }

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try reading { () throws(StoreError) in try base.get(key, in: family) }
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        try reading { () throws(StoreError) in try base.multiGet(keys, in: family) }
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try reading { () throws(StoreError) in
            try base.scan(from: lower, to: upper, in: family, reverse: reverse, body)
        }
    }
}

extension StateReader {
    /// Rows with `lower ≤ key < upper`. `body` returns false to stop; what it throws is thrown on.
    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        reverse: Bool = false,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        var failure: (any Error)?
        try store.scan(from: lower, to: upper, in: .state, reverse: reverse) { key, value in
            do {
                return try body(key, value)
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
    }
}
