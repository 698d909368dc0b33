import KeyValue
import Keyspace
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
}

extension LogRecovery where Log: KeyValueStore {
    /// Replaces each corrupt Raft snapshot with a new one from the state store of a stopped node,
    /// unless the rows are older than the log.
    func retakeCorruptSnapshots() throws {
        for partition in try partitions() where try hasCorruptSnapshot(partition) {
            var stored = try MessageLog.recover(partition, from: log, watermark: nil).log
            let index = try applied(partition)
            guard index > .zero, index >= stored.base.index, index <= stored.lastIndex,
                let generation = try RowGenerations(of: partition, in: rows).generation(of: layout)
            else { continue }
            var batch = WriteBatch()
            RaftSnapshotStore.removeAll(of: partition, into: &batch)
            let space = RowSpace(partition, generation)
            var writer = RaftSnapshotWriter(space, in: rows, at: try stored.tail(at: index))
            while let (number, bytes) = try writer.nextChunk() {
                RaftSnapshotStore.put(chunk: number, bytes, of: partition, at: index, into: &batch)
                try log.write(batch, sync: false)
                batch = WriteBatch()
            }
            RaftSnapshotStore.makeCurrent(writer.snapshot, into: &batch)
            stored.noteCommitted(index)
            _ = stored.storeCommitted(into: &batch)
            try log.write(batch, sync: true)
        }
    }
}
