package import KeyValue
package import Primitives

/// The storage of a node's clock floor, which is one row for all partitions.
///
/// A leader that is elected with this node's vote writes no entry with a timestamp at or below the
/// floor.
package enum ClockFloor {
    /// The key is shorter than any partition's key, so it is outside their ranges.
    private static let key: [UInt8] = [1]

    /// Returns the stored floor, or zero if there is none.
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

    /// Adds a write that has no effect: it deletes a neighbouring key that never exists.
    package static func deleteNothing(in batch: inout WriteBatch) {
        batch.delete([2], in: LogFamilies.meta)
    }

    package static func put(_ floor: HybridTimestamp, into batch: inout WriteBatch) {
        batch.put(key, checksummedRow { $0.u64(floor.raw) }, in: LogFamilies.meta)
    }
}
