import Backups
import Configuration
import Glibc
import KeyFiles
import KeyValue
import MessageLog
import Primitives
import RocksKeyValue

/// The logs of a node that joins, filled from a snapshot: that much need not come over a slow line. What it lacks, and the
/// keys, the others send.
package struct SeededFolder {
    private static let batchBytes = 4 << 20

    let configuration: Configuration
    let mode: StoreMode
    let root: RootKey

    private static func note(in directory: String) -> String { directory + "/seeded" }

    package static func isSeeded(_ directory: String) -> Bool {
        access(note(in: directory), F_OK) == 0
    }

    /// The first start has taken it over.
    package static func finish(in directory: String) { unlink(note(in: directory)) }

    /// Returns how many records there are.
    func fill(from reader: inout SnapshotReader, as node: NodeID) throws -> UInt64 {
        let directory = configuration.data.directory
        var settings = configuration
        settings.partitions.count = Int(reader.manifest.partitions)
        let files = try NodeFiles(
            settings,
            mode,
            for: .filling,
            root: root,
            infoLog: { _, _ in },
            backgroundError: { _ in }
        )
        var logs: [PartitionID: MessageLog] = [:]
        /// Behind a record that was lost where the snapshot was made, the others know better.
        /// So they do of the record, where a loss does not show in the snapshot's history.
        var ended: Set<PartitionID> = [.audit]
        var batch = WriteBatch()
        var records: UInt64 = 0
        func write() throws {
            try files.log.write(batch, sync: false)
            batch = WriteBatch()
            for partition in logs.keys { logs[partition]!.markDurable(logs[partition]!.tail) }
        }
        while let item = try reader.next() {
            guard case .records(let partition, let entries) = item, !ended.contains(partition)
            else {
                continue
            }
            let kept = entries.prefix { !$0.isBlank }
            if kept.count < entries.count { ended.insert(partition) }
            guard let last = kept.last else { continue }
            var log =
                logs[partition]
                ?? MessageLog.begin(
                    partition,
                    as: ReplicaID(of: node),
                    in: files.log,
                    into: &batch
                )
            // A record is never of a later term than its replica.
            _ = log.setHardState(term: last.term, vote: .none, into: &batch)
            try log.append(Array(kept), into: &batch)
            logs[partition] = log
            records += UInt64(kept.count)
            if batch.byteSize > Self.batchBytes { try write() }
        }
        try write()
        try files.log.flush(wait: true)
        try files.close()
        try TextFile.write(
            "the logs here were filled from a snapshot\n",
            to: Self.note(in: directory)
        )
        return records
    }
}
