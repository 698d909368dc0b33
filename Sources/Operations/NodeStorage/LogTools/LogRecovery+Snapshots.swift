import KeyValue
import MessageLog
import MultiRaft
import Primitives
import Projections
import RaftSnapshots

/// The checks and repairs of Raft snapshots that the log tools perform.
extension LogRecovery {
    /// Returns whether a partition's Raft snapshot is corrupt, or is missing although its log has
    /// been truncated. It reads every chunk.
    func hasCorruptSnapshot(_ partition: PartitionID) throws -> Bool {
        guard partition.hasRaftSnapshots else { return false }
        let snapshots = RaftSnapshotStore(log)
        do {
            guard let snapshot = try snapshots.current(partition) else {
                return try recover(partition).log.base.index > .zero
            }
            for number in snapshot.chunks.indices { _ = try snapshots.chunk(number, of: snapshot) }
            return false
        } catch let error as StoreError where error.code == .corruption { return true }
    }

    /// Returns the applied index of a partition in each layout for which it has rows. It has two
    /// layouts during an upgrade.
    func appliedIndexes(
        of partition: PartitionID
    ) throws -> [(space: RowSpace, layout: RowLayout, index: LogIndex)] {
        let generations = try RowGenerations(of: partition, in: rows)
        return try generations.layouts.compactMap { each in
            let space = RowSpace(partition, each.generation)
            guard each.layout != .incomplete,
                each.generation == generations.generation(of: each.layout),
                let index = try StateReader(space, rows).applied?.index, index > .zero
            else { return nil }
            return (space, each.layout, index)
        }
    }
}

extension LogRecovery where Log: KeyValueStore {
    /// Replaces each corrupt Raft snapshot with a new one from the state store of a stopped node,
    /// unless the rows are older than the log. It prefers the oldest layout, so that the previous
    /// release can read the snapshot.
    ///
    /// - Returns: The feature level that a release needs in order to read the new snapshots.
    func retakeCorruptSnapshots() throws -> FeatureLevel {
        var level = FeatureLevel.lowest
        for partition in try partitions() where try hasCorruptSnapshot(partition) {
            var stored = try MessageLog.recover(partition, from: log, watermark: nil).log
            let usable = try appliedIndexes(of: partition).filter {
                layout.canConvert(from: $0.layout) && $0.index >= stored.base.index
                    && $0.index <= stored.lastIndex
            }
            guard let (space, rowLayout, index) = usable.min(by: { $0.layout.raw < $1.layout.raw })
            else { continue }
            var batch = WriteBatch()
            RaftSnapshotStore.removeAll(of: partition, into: &batch)
            let tail = try stored.tail(at: index)
            var writer = RaftSnapshotWriter(space, in: rows, at: tail, layout: rowLayout)
            while let (number, bytes) = try writer.nextChunk() {
                RaftSnapshotStore.put(chunk: number, bytes, of: partition, at: index, into: &batch)
                try log.write(batch, sync: false)
                batch = WriteBatch()
            }
            RaftSnapshotStore.makeCurrent(writer.snapshot, into: &batch)
            stored.noteCommitted(index)
            _ = stored.storeCommitted(into: &batch)
            try log.write(batch, sync: true)
            level = max(level, writer.snapshot.requiredLevel)
        }
        return level
    }
}
