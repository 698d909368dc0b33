package import KeyValue
package import MessageLog
import Partitions
package import Primitives
import Projections

/// Salvage reads for quorum loss recovery. They read the only surviving copy of the logs and skip
/// corrupt entries.
extension LogCut {
    /// Returns the indexes of the entries that are known to be corrupt, in ascending order.
    package func corruptIndexes(of partition: PartitionID) throws -> [LogIndex] {
        let end = ends[partition] ?? .zero
        return try logs[partition]?.verifyStoredCorruptRanges().filter { $0 <= end } ?? []
    }

    /// Returns the timestamp of the last readable entry at or before `index`, or that of the log's
    /// base if there is none.
    package func clock(of partition: PartitionID, at index: LogIndex) throws -> HybridTimestamp {
        guard let log = logs[partition] else { return .zero }
        var index = index
        while index >= log.firstIndex {
            let entry = try log.recordOrBlank(at: index, behind: nil)
            if entry.clock > .zero { return entry.clock }
            index = index.previous
        }
        return log.base.clock
    }

    /// Returns the index and term of a partition's last entry in the cut, even if that entry has
    /// been truncated. Returns nil if the log has never had an entry.
    package func lastID(of partition: PartitionID) throws -> (index: LogIndex, term: Term)? {
        if let last = try last(of: partition) { return (last.index, last.term) }
        let base = base(of: partition)
        return base.index == .zero || partition == .keys ? nil : (base.index, base.term)
    }

    /// Returns the entries after `previous` up to the end of the cut, limited to `maxBytes` but at
    /// least one. Blank entries replace unreadable ones, and `lost` is their number.
    package func salvageEntries(
        of partition: PartitionID,
        after previous: LogEntry?,
        maxBytes: Int
    ) throws -> (entries: [LogEntry], lost: Int) {
        var last = previous
        let index = last?.index ?? .zero
        do { return (try entries(of: partition, after: index, maxBytes: maxBytes), 0) } catch let
            error as LogError where error.isCorruption
        {}
        guard let log = logs[partition], let end = ends[partition] else { return ([], 0) }
        var (found, lost, bytes) = ([LogEntry](), 0, 0)
        while bytes < maxBytes, last?.index ?? .zero < end {
            let entry = try log.recordOrBlank(at: (last?.index ?? .zero).next, behind: last)
            if entry.kind == .lost { lost += 1 }
            found.append(entry)
            bytes += entry.byteSize
            last = entry
        }
        return (found, lost)
    }
}

extension Node {
    /// Returns a cut of every entry on this node, including entries that may never have been
    /// acknowledged. It is used for quorum loss recovery.
    package func cutForSalvage() throws -> LogCut<Store.View> {
        try cutLogs(map.groups, at: HybridTimestamp(.max), applied: nil)
    }

    /// The logs and rows as they are on disk.
    var storedLogs: LogRecovery<Store, Store> {
        LogRecovery(log: logStore, rows: stateStore, watermark: nil, release: settings.release)
    }

    /// Returns the applied index of a partition, even if it is out of service. The partition's log
    /// once reached at least this index.
    package func storedAppliedIndex(_ partition: PartitionID) throws -> LogIndex {
        max(applied(partition), try storedLogs.applied(partition))
    }

    /// Returns a reconstruction of the first entry's payload, for a log that has lost that entry.
    package func beginning(of partition: PartitionID) throws -> [UInt8]? {
        try storedLogs.identity(of: partition)?.beginning
    }
}
