/// A hash of the row changes of one log entry, which replicas compare to find a wrong row.
///
/// Only the last change of each row counts, and the order of the rows does not. The hash omits the
/// `RowSpace` prefix, which differs between nodes. It is not cryptographic and is never stored.
package struct ChangeHash: Sendable {
    private enum Operation: UInt64 { case put = 1, delete, deleteRange }

    private var changes: [(key: UInt64, change: UInt64)] = []

    package init() {}

    package mutating func put(_ key: [UInt8], _ value: [UInt8]) {
        let key = Self.hash(key, from: RowSpace.prefixBytes, seed: 0)
        changes.append((key, Self.hash(value, from: 0, seed: key &+ Operation.put.rawValue)))
    }

    mutating func delete(_ key: [UInt8]) {
        let key = Self.hash(key, from: RowSpace.prefixBytes, seed: 0)
        changes.append((key, Self.mix(Operation.delete.rawValue, into: key)))
    }

    mutating func delete(from lower: [UInt8], to upper: [UInt8]) {
        let seed = Operation.deleteRange.rawValue
        let start = Self.hash(lower, from: RowSpace.prefixBytes, seed: seed)
        let range = Self.hash(upper, from: RowSpace.prefixBytes, seed: start)
        changes.append((range, range))
    }

    /// Returns the hash of the changes since the previous call.
    package mutating func take() -> UInt32 {
        // The sort is stable, so the last change of a row ends its run.
        changes.sort { $0.key < $1.key }
        var sum: UInt64 = 0
        for index in changes.indices
        where index + 1 == changes.count || changes[index + 1].key != changes[index].key {
            sum &+= changes[index].change
        }
        changes.removeAll(keepingCapacity: changes.count <= 1_024)
        return UInt32(truncatingIfNeeded: sum ^ sum >> 32)
    }

    private static func hash(_ bytes: [UInt8], from start: Int, seed: UInt64) -> UInt64 {
        bytes.withUnsafeBytes { bytes in
            var hash = mix(UInt64(bytes.count), into: mix(0, into: seed))
            var offset = start
            while offset + 8 <= bytes.count {
                let word = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                hash = mix(UInt64(littleEndian: word), into: hash)
                offset += 8
            }
            var rest: UInt64 = 0
            while offset < bytes.count {
                rest = rest << 8 | UInt64(bytes[offset])
                offset += 1
            }
            return mix(rest, into: hash)
        }
    }

    /// Each step is reversible, so a change within one word always changes the result.
    private static func mix(_ word: UInt64, into hash: UInt64) -> UInt64 {
        let product = (hash ^ word) &* 0x9E37_79B9_7F4A_7C15
        return product ^ product >> 29
    }
}
