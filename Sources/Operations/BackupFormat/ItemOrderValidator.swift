import MessageLog
import Primitives
import RaftSnapshots

/// A validator that checks that items arrive in sequence, with no key, chunk or log entry missing
/// or duplicated.
///
/// A partition begins either with its first log entry or with a Raft snapshot.
package struct ItemOrderValidator {
    let partitions: UInt16
    private(set) var records: UInt64 = 0
    /// The last index of each partition. A Raft snapshot counts once all its chunks have arrived.
    private(set) var ends: [PartitionID: LogIndex] = [:]
    private var keyID: UInt64 = 0
    /// The Raft snapshots of which chunks are still expected.
    private var incomplete: [PartitionID: (snapshot: RaftSnapshot, nextChunk: Int)] = [:]

    package init(partitions: UInt16) { self.partitions = partitions }

    /// Returns an item without the log entries that earlier items cover, or nil if none remain.
    func withoutKnownEntries(_ item: SnapshotItem) -> SnapshotItem? {
        guard case .records(let partition, let entries) = item, let end = ends[partition],
            let first = entries.first, first.index <= end
        else { return item }
        let unknown = entries.drop { $0.index <= end }
        return unknown.isEmpty ? nil : .records(partition, Array(unknown))
    }

    /// Accepts the next item, or returns false if it is out of sequence.
    package mutating func take(_ item: SnapshotItem) -> Bool {
        switch item {
        case .keys(let keys):
            for key in keys {
                guard key.id > keyID else { return false }
                keyID = key.id
            }
        case .raftSnapshot(let snapshot):
            let partition = snapshot.partition
            guard partition.raw <= partitions || partition == .audit, !snapshot.chunks.isEmpty,
                ends[partition] == nil, incomplete[partition] == nil
            else { return false }
            incomplete[partition] = (snapshot, 0)
        case .raftSnapshotChunk(let partition, let number, let bytes):
            guard let (snapshot, expected) = incomplete[partition], number == expected,
                snapshot.isChunk(number, bytes)
            else { return false }
            if number + 1 < snapshot.chunks.count {
                incomplete[partition] = (snapshot, number + 1)
            } else {
                incomplete[partition] = nil
                ends[partition] = snapshot.index
            }
        case .records(let partition, let entries):
            guard let first = entries.first, let last = entries.last,
                first.index == (ends[partition] ?? .zero).next, incomplete[partition] == nil,
                partition.raw <= partitions || partition == .audit
            else { return false }
            ends[partition] = last.index
            records += UInt64(entries.count)
        case .blob: break
        case .manifest, .end: return false
        }
        return true
    }
}
