import BackupFormat
import MessageLog
import MultiRaft
import Primitives
import RaftSnapshots
import RocksKeyValue

/// An incremental measurement of the size that a new base backup would have. It reads each log
/// entry at most once per Raft snapshot, and only while the answer depends on it.
struct BaseBackupSize {
    /// The maximum number of bytes that one call reads.
    private static let readBytesMax: UInt64 = 64 << 20

    private struct Measured {
        var snapshot = LogIndex.zero
        /// The last entry that `byteCount` includes.
        var last = LogIndex.zero
        var byteCount: UInt64 = 0
    }

    private var partitions: [PartitionID: Measured] = [:]
    /// Whether another call is needed even if the log and the Raft snapshots do not change.
    var isUndecided = false

    /// Returns whether a base backup of `cut` is known to be smaller than `limit` bytes.
    ///
    /// - Parameter snapshots: The index of each partition's current Raft snapshot.
    mutating func isBelow(
        _ limit: UInt64,
        for cut: LogCut<RocksView>,
        snapshots: [PartitionID: LogIndex]
    ) throws -> Bool {
        isUndecided = false
        for (partition, index) in snapshots where partitions[partition]?.snapshot ?? .zero != index
        {
            partitions[partition] = try cut.snapshot(of: partition).map {
                Measured(snapshot: $0.index, last: $0.index, byteCount: $0.byteCount)
            }
        }
        var total = partitions.values.reduce(0) { $0 + $1.byteCount }
        let totalMax = total + Self.readBytesMax
        for partition in cut.partitions {
            var measured = partitions[partition] ?? Measured()
            defer { partitions[partition] = measured }
            // The cut has a newer Raft snapshot than `snapshots`, so another call follows.
            guard measured.last >= cut.base(of: partition).index else { return false }
            while total < limit {
                let entries = try cut.entries(
                    of: partition,
                    after: measured.last,
                    maxBytes: 1 << 20
                )
                guard let last = entries.last else { break }
                let byteCount = UInt64(SnapshotItem.records(partition, entries).encoded.count)
                (measured.last, measured.byteCount) = (last.index, measured.byteCount + byteCount)
                total += byteCount
                isUndecided = total > totalMax
                if isUndecided { return false }
            }
        }
        return total < limit
    }
}
