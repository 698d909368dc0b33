import MessageLog
import Primitives
import RaftSnapshots

/// A source of empty log entries that stand in for lost ones, so that later entries keep their
/// indexes.
struct GapFiller {
    private static let batchCount: UInt64 = 10_000

    /// The indexes up to which entries are lost.
    var ends: [PartitionID: LogIndex] = [:]
    /// The term and timestamp of each partition's last entry, which the empty entries repeat.
    private var last: [PartitionID: (term: Term, clock: HybridTimestamp)] = [:]

    mutating func note(_ item: SnapshotItem) {
        if case .raftSnapshot(let snapshot) = item {
            last[snapshot.partition] = (snapshot.tail.term, snapshot.tail.clock)
        } else if case .records(let partition, let entries) = item, let entry = entries.last {
            last[partition] = (entry.term, entry.clock)
        }
    }

    /// Returns the timestamp of a partition's last item, or zero if it has none.
    func lastClock(of partition: PartitionID) -> HybridTimestamp { last[partition]?.clock ?? .zero }

    /// Returns the next empty entries, or nil if `reached` has passed all lost entries.
    mutating func next(after reached: [PartitionID: LogIndex]) -> SnapshotItem? {
        guard let (partition, end) = ends.first(where: { $1 > reached[$0] ?? .zero }) else {
            ends = [:]
            return nil
        }
        let start = (reached[partition] ?? .zero).raw
        let (term, clock) = last[partition] ?? (Term(1), .zero)
        let entries = (start + 1...min(end.raw, start + Self.batchCount)).map {
            LogEntry(term: term, index: LogIndex($0), kind: .lost, clock: clock, body: [])
        }
        return .records(partition, entries)
    }
}
