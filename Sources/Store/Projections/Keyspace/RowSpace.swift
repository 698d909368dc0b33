package import Primitives

/// The number of one projection of a partition's log into rows.
///
/// When the row layout changes, the log is replayed into a new generation. The old generation is
/// deleted once the new one is complete.
package struct Generation: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt8
    package init(_ raw: UInt8) { self.raw = raw }
    /// The pseudo-generation of the row that lists a partition's generations.
    package static let none = Generation(0)
    package static let first = Generation(1)
    /// The next generation. The numbers wrap around to `first`.
    package var next: Generation { raw == .max ? .first : Generation(raw + 1) }
    package static func < (a: Generation, b: Generation) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}

/// The key prefix of one generation of a partition's rows.
///
/// All rows of a partition are contiguous, so a single range is enough to copy, compare or delete
/// them.
package struct RowSpace: Hashable, Sendable, CustomStringConvertible {
    package static let prefixBytes = 3

    package let partition: PartitionID
    package let generation: Generation

    package init(_ partition: PartitionID, _ generation: Generation) {
        self.partition = partition
        self.generation = generation
    }

    /// Returns the row space of a partition that has never been rebuilt.
    package static func first(of partition: PartitionID) -> RowSpace {
        RowSpace(partition, .first)
    }

    /// Extracts the row space from a key. Fails if the key is not a key of the `state` database.
    package init?(ofKey key: [UInt8]) {
        guard key.count > Self.prefixBytes else { return nil }
        partition = PartitionID(UInt16(key[0]) << 8 | UInt16(key[1]))
        generation = Generation(key[2])
    }

    package var prefix: [UInt8] {
        [
            UInt8(partition.raw >> 8), UInt8(truncatingIfNeeded: partition.raw), generation.raw,
        ]
    }

    package var end: [UInt8] { keyAfter(prefix: prefix) }

    /// Returns the key range that covers all generations of a partition.
    package static func everything(of partition: PartitionID) -> (lower: [UInt8], upper: [UInt8]) {
        let prefix = Array(RowSpace(partition, .none).prefix.dropLast())
        return (prefix, keyAfter(prefix: prefix))
    }

    package var description: String { "\(partition).\(generation)" }
}
