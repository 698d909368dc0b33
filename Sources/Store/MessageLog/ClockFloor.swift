package import KeyValue
package import Primitives

/// The node's clock floor as it is stored: one row, whatever the number of partitions
/// (architecture 2.7). No leader that is elected with a vote of this node records anything at or
/// below it.
package enum ClockFloor {
    /// Shorter than any partition's key, so it lies among none of their rows.
    private static let key: [UInt8] = [1]

    /// What is stored; zero where none is yet.
    package static func stored(
        in store: some KeyValueReader
    ) throws(StoreError) -> HybridTimestamp {
        guard let row = try store.get(key, in: LogFamilies.meta) else { return .zero }
        do throws(DecodeError) {
            var reader = try checkedReader(row)
            let floor = HybridTimestamp(try reader.u64())
            try reader.expectEnd()
            return floor
        } catch {
            throw StoreError(
                .corruption,
                "cannot decode the stored lower bound of the clock: \(error)"
            )
        }
    }

    /// Asks for a write that changes nothing: the row beside the floor is never there.
    package static func deleteNothing(in batch: inout WriteBatch) {
        batch.delete([2], in: LogFamilies.meta)
    }

    package static func put(_ floor: HybridTimestamp, into batch: inout WriteBatch) {
        batch.put(key, checked { $0.u64(floor.raw) }, in: LogFamilies.meta)
    }
}
