import Primitives

/// The row count and checksum of one table in a Raft snapshot. The summaries of two replicas show
/// which tables differ.
package struct TableSummary: Hashable, Sendable {
    /// The number of the table, which is the first byte of its keys.
    package let table: UInt8
    package private(set) var rowCount = 0
    /// The checksum is short because it can outlive an erasure and must not identify a row.
    package private(set) var checksum: UInt16 = 0

    init(table: UInt8) { self.table = table }

    mutating func add(key: [UInt8], value: ArraySlice<UInt8>) {
        rowCount += 1
        let row = CRC32C.of(key) &* 31 &+ CRC32C.of(value)
        checksum = checksum &* 31 &+ UInt16(truncatingIfNeeded: row)
    }
}
