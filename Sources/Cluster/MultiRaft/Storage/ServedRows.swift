package import KeyValue
package import Primitives
import Projections

/// A state store reader that rejects reads of partitions that are out of service, because their
/// rows may lack the entries that the log has lost.
package struct ServedRows<Base: KeyValueReader>: KeyValueReader {
    private let base: Base
    private let withheld: Set<PartitionID>

    package init(_ base: Base, withholding withheld: Set<PartitionID>) {
        self.base = base
        self.withheld = withheld
    }

    /// Checking one key is enough, because every key begins with its partition and no scan spans
    /// two partitions.
    private func check(_ key: [UInt8]) throws(StoreError) {
        guard !withheld.isEmpty, let space = RowSpace(ofKey: key),
            withheld.contains(space.partition)
        else { return }
        throw StoreError(.withheld, "partition \(space.partition) is unavailable")
    }

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try check(key)
        return try base.get(key, in: family)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        for key in keys { try check(key) }
        return try base.multiGet(keys, in: family)
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try check(lower)
        try base.scan(from: lower, to: upper, in: family, reverse: reverse, body)
    }
}
