package import KeyValue
import Keyspace
package import MessageLog
import Partitions
package import Primitives
import Projections

/// What is left of a cluster on one node, for when nobody else has it: read around whatever is damaged.
extension LogCut {
    /// Records that are known to be damaged, in order.
    package func damage(of partition: PartitionID) throws -> [LogIndex] {
        let end = ends[partition] ?? .zero
        return try logs[partition]?.notedHoles().filter { $0 <= end } ?? []
    }

    /// When the last record up to this one was recorded that can be read.
    package func clock(of partition: PartitionID, at index: LogIndex) throws -> HybridTimestamp {
        guard let log = logs[partition] else { return .zero }
        var index = index
        while index >= log.firstIndex {
            let entry = try log.recordOrBlank(at: index, behind: nil)
            if entry.clock > .zero { return entry.clock }
            index = index.previous
        }
        return .zero
    }

    /// The records behind one, as many as fit but at least one; none behind the cut. Blank ones take the place of those
    /// that cannot be read: so many are lost.
    package func remains(
        of partition: PartitionID,
        behind previous: LogEntry?,
        maxBytes: Int
    ) throws -> (entries: [LogEntry], lost: Int) {
        var last = previous
        let index = last?.index ?? .zero
        do { return (try entries(of: partition, behind: index, maxBytes: maxBytes), 0) } catch let
            error as LogError where error.isDamage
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
    /// Everything that lies here, also what may not have been answered: for a cluster that lost its majority.
    package func cutRemains() throws -> LogCut<Store.View> {
        try cutLogs(map.groups, at: HybridTimestamp(.max), applied: nil)
    }

    private var stored: LogRecovery<Store, Store> {
        var recovery = LogRecovery(log: logStore, rows: stateStore, mark: nil)
        recovery.layout = settings.layout
        return recovery
    }

    /// How far the rows of a partition are, also where it is not served: its log reached that far once.
    package func folded(_ partition: PartitionID) throws -> LogIndex {
        max(applied(partition), try stored.applied(partition))
    }

    /// What a log began with that lost its first record.
    package func beginning(of partition: PartitionID) throws -> [UInt8]? {
        try stored.identity(of: partition)?.beginning
    }
}
