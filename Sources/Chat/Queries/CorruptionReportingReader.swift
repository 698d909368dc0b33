import Homeserver
package import KeyValue
import Projections

/// A store reader that reports all corruption that it finds, regardless of how the caller handles
/// the error.
package final class CorruptionReportingReader: KeyValueReader {
    private let base: any KeyValueReader
    /// Called for corrupt rows, after which the store can no longer be trusted.
    private let onCorruption: @Sendable (StoreError) -> Void

    package init(
        _ base: some KeyValueReader,
        onCorruption: @escaping @Sendable (StoreError) -> Void = { _ in }
    ) {
        self.base = base
        self.onCorruption = onCorruption
    }

    private func reading<Value>(
        _ body: () throws(StoreError) -> Value
    ) throws(StoreError) -> Value {
        do throws(StoreError) { return try body() } catch {
            if error.code == .corruption { onCorruption(error) }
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
    /// Visits the rows with `lower ≤ key < upper`. `body` returns false to stop, and its errors are
    /// rethrown.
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
