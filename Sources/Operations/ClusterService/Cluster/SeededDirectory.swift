import BackupFormat
import Configuration
import Glibc
import KeyFiles
import KeyValue
import MessageLog
import NodeStorage
import Primitives
import RaftSnapshots
import RocksKeyValue

/// A loader that fills the logs of a joining node from a snapshot, so that less data crosses a slow
/// network. The other nodes send the remaining entries and the keys.
package struct SeededDirectory {
    private static let batchBytes = 4 << 20

    let configuration: Configuration
    let root: RootKey

    private static func markerPath(in directory: String) -> String { directory + "/seeded" }

    package static func isSeeded(_ directory: String) -> Bool {
        access(markerPath(in: directory), F_OK) == 0
    }

    /// Removes the marker file after the first start has adopted the logs.
    package static func finish(in directory: String) { unlink(markerPath(in: directory)) }

    /// Fills the logs and returns the number of entries loaded.
    func fill(from reader: inout SnapshotReader, as node: NodeID) throws -> UInt64 {
        let directory = configuration.data.directory
        var settings = configuration
        settings.partitions.count = Int(reader.manifest.partitions)
        let files = try NodeFiles(
            settings,
            for: .filling,
            root: root,
            infoLog: { _, _ in },
            backgroundError: { _ in }
        )
        var logs: [PartitionID: MessageLog] = [:]
        /// The partitions that take no more entries. After an entry that the snapshot's node had
        /// lost, the other nodes are authoritative. The audit partition is skipped entirely,
        /// because a loss in it does not show in the snapshot's history.
        var ended: Set<PartitionID> = [.audit]
        var batch = WriteBatch()
        var entryCount: UInt64 = 0
        func write() throws {
            try files.log.write(batch, sync: false)
            batch = WriteBatch()
            for partition in logs.keys { logs[partition]!.markDurable(logs[partition]!.tail) }
        }
        func begin(_ partition: PartitionID) -> MessageLog {
            MessageLog.begin(partition, as: ReplicaID(of: node), in: files.log, into: &batch)
        }
        while let item = try reader.next() {
            if batch.byteSize > Self.batchBytes { try write() }
            if case .raftSnapshot(let snapshot) = item, !ended.contains(snapshot.partition) {
                try ArchiveError.checkSupported(snapshot.layout)
                var log = begin(snapshot.partition)
                log.setHardState(term: snapshot.tail.term, vote: .none, into: &batch)
                log.reset(to: snapshot.tail, into: &batch)
                RaftSnapshotStore.makeCurrent(snapshot, into: &batch)
                logs[snapshot.partition] = log
            }
            if case .raftSnapshotChunk(let partition, let number, let bytes) = item,
                let index = logs[partition]?.base.index
            {
                RaftSnapshotStore.put(chunk: number, bytes, of: partition, at: index, into: &batch)
            }
            guard case .records(let partition, let entries) = item, !ended.contains(partition)
            else {
                continue
            }
            let kept = entries.prefix { !$0.isBlank }
            if kept.count < entries.count { ended.insert(partition) }
            guard let last = kept.last else { continue }
            var log = logs[partition] ?? begin(partition)
            // An entry's term must not exceed the term of its replica.
            _ = log.setHardState(term: last.term, vote: .none, into: &batch)
            try log.append(Array(kept), into: &batch)
            logs[partition] = log
            entryCount += UInt64(kept.count)
        }
        try write()
        try files.log.flush(wait: true)
        try files.close()
        try TextFile.write(
            "the logs here were filled from a snapshot\n",
            to: Self.markerPath(in: directory)
        )
        return entryCount
    }
}
