import KeyValue
import Primitives
import Projections

/// An incrementally updated digest of each partition's rows, with which two nodes can be compared
/// at any index without reading rows.
///
/// The digest is the sum of the row hashes, so it does not depend on the order or the batching of
/// writes.
struct RowDigests: Sendable {
    private struct Sums: Sendable {
        var digests: [RowSpace: UInt64] = [:]
        /// The generations of each partition. After a replica is rebuilt or a node is upgraded, the
        /// previous rows remain for a while.
        var generations: [PartitionID: RowGenerations] = [:]
    }

    private var live = Sums()
    /// The digests as of the last flush.
    private var durable = Sums()

    subscript(_ partition: PartitionID, _ layout: RowLayout) -> UInt64 {
        let generation = live.generations[partition]?.generation(of: layout)
        return live.digests[RowSpace(partition, generation ?? .first)] ?? 0
    }

    mutating func flush() { durable = live }
    mutating func crash() { live = durable }

    /// Updates the digests for a batch that is about to be written to `rows`.
    mutating func write(_ batch: WriteBatch, over rows: MemoryKeyValueStore) throws(StoreError) {
        /// The hash of each row that this batch has changed so far, or nil if it deleted the row.
        var changed: [[UInt8]: UInt64?] = [:]
        try batch.forEach { operation throws(StoreError) in
            switch operation {
            case .put(let key, let value, _):
                let key = Array(key)
                noteGenerations(key, value)
                try change(key, to: Self.hash(key[...], value), &changed, rows)
            case .delete(let key, _): try change(Array(key), to: nil, &changed, rows)
            case .deleteRange(let lower, let upper, _):
                let (lower, upper) = (Array(lower), Array(upper))
                var keys = try rows.rows(from: lower, to: upper, in: .default).map { $0.key }
                keys += changed.keys.filter {
                    !KeyOrder.precedes($0, lower) && KeyOrder.precedes($0, upper)
                }
                for key in keys { try change(key, to: nil, &changed, rows) }
            }
        }
    }

    private mutating func noteGenerations(_ key: [UInt8], _ value: ArraySlice<UInt8>) {
        guard let space = RowSpace(ofKey: key), space.generation == .none,
            key == RowGenerations.key(of: space.partition),
            let row = try? RowGenerations(Array(value))
        else { return }
        live.generations[space.partition] = row
    }

    private mutating func change(
        _ key: [UInt8],
        to hash: UInt64?,
        _ changed: inout [[UInt8]: UInt64?],
        _ rows: MemoryKeyValueStore
    ) throws(StoreError) {
        // The row that lists the generations is local to the node and is not replicated.
        guard let space = RowSpace(ofKey: key), space.generation != .none else { return }
        guard key[RowSpace.prefixBytes] != ChangedRow.table else { return }
        let before: UInt64?
        if let known = changed[key] {
            before = known
        } else {
            before = try rows.get(key, in: .default).map { Self.hash(key[...], $0[...]) }
        }
        changed[key] = .some(hash)
        live.digests[space, default: 0] &+= (hash ?? 0) &- (before ?? 0)
    }

    /// Hashes a row without its generation, because a rebuilt replica uses a different generation.
    static func hash(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) -> UInt64 {
        let key = key.dropFirst(RowSpace.prefixBytes)
        var hash = UInt64(key.count) << 32 | UInt64(value.count)
        key.withUnsafeBytes { mix($0, into: &hash) }
        value.withUnsafeBytes { mix($0, into: &hash) }
        return hash
    }

    /// Mixes bytes into a hash, eight at a time. The hash is not cryptographic.
    static func mix(_ bytes: UnsafeRawBufferPointer, into hash: inout UInt64) {
        var offset = 0
        while offset + 8 <= bytes.count {
            mix(bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self), into: &hash)
            offset += 8
        }
        var rest: UInt64 = 0
        while offset < bytes.count {
            rest = rest << 8 | UInt64(bytes[offset])
            offset += 1
        }
        mix(rest, into: &hash)
    }

    static func mix(_ word: UInt64, into hash: inout UInt64) {
        hash = (hash ^ word) &* 0x9E37_79B9_7F4A_7C15
        hash ^= hash >> 29
    }
}
