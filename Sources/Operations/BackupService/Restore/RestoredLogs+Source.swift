import BackupFormat
import Homeserver
import MessageLog
import Observability
import Primitives
import RaftSnapshots

/// The reading of a restore source.
extension RestoredLogs {
    /// Copies the keys and the logs of a source, and reports the changes after the restore point.
    ///
    /// - Parameter later: The source's `laterHistory()`.
    /// - Parameter observe: Receives each item and the fraction of the source that has been read.
    mutating func copy<Source: RestoreSource & ~Copyable>(
        from reader: inout Source,
        and later: inout BackupReader?,
        observe: (SnapshotItem, Double) throws -> Void
    ) throws {
        agreed = reader.agreed
        changes.require(BuildInfo.release.levels.lowerBound)
        changes.require(reader.manifest.level)
        if let last = later?.manifest { changes.require(last.level) }
        changes.mayLackAccounts = !reader.isConsistentCut
        audit.pending = try reader.pendingAuditEntries()
        audit.isOfLaterTimeline = later != nil
        // The audit entries of a later timeline can need keys that the restored timeline lacks.
        var laterKeys = try reader.laterHistory()
        while case .keys(let keys)? = try laterKeys?.next() {
            record(keys.filter { $0.live != nil })
        }
        laterKeys = nil
        while let item = try reader.next() {
            switch item {
            case .keys(let keys):
                try take(keys)
                revived = reader.revivedIDs
            case .records(let partition, let entries) where reader.isReadingLaterHistory:
                try noteLater(entries, of: partition)
            case .records(let partition, let entries):
                if partition != .audit { try take(entries, of: partition) }
                if later == nil { try takeAudit(from: entries, of: partition) }
            case .raftSnapshot(let snapshot):
                if snapshot.partition != .audit || later == nil { try take(snapshot) }
            case .raftSnapshotChunk(let partition, let number, let bytes):
                if partition != .audit { try take(chunk: number, bytes, of: partition) }
                if later == nil { try takeAudit(chunk: number, bytes, of: partition) }
            case .blob, .manifest, .end: break
            }
            try observe(item, reader.progress)
        }
        partitionsWithGaps = reader.partitionsWithGaps
        stalledPartitions += reader.stall?.partitions ?? []
        try copy(later: &later, of: reader)
        mayLackHolds = reader.isSnapshotFile
        audit.problem = later == nil ? reader.auditError : later?.auditError
        laterFacts = changes.retainedFiles
        laterFacts.merge(reader.laterFileChanges) { $0 + $1 }
        for fact in laterFacts.values.joined() { changes.require(fact.requiredLevel) }
        try reportLaterChanges()
        serverKeys.mayBeForged = reader.hasStolenSignature || changes.confirmations != nil
        guard let confirmations = changes.confirmations else { return }
        try applyUntrustedChanges(of: reader, confirming: confirmations)
    }

    /// Copies the audit log of the newest history, and collects the changes of missing entries.
    private mutating func copy<Source: RestoreSource & ~Copyable>(
        later: inout BackupReader?,
        of reader: borrowing Source
    ) throws {
        let (firstLaterKey, gaps) = (reader.manifest.nextKeyID, partitionsWithGaps)
        // Control entries from before the restore point would narrow the roles, so they are read
        // only after a later Raft snapshot.
        var reread = gaps.subtracting([.control, .audit])
        // A row can be absent from another timeline although it was never deleted, unless that
        // timeline includes the restore point.
        let own = reader.reopened()?.newest.lineage ?? []
        let shared = BackupManifest.common(later?.newest.lineage ?? [], own)?.pointInTime
        let isSameTimeline = !reader.isSuperseded || end.wallTime <= shared ?? .zero
        var lastControlChunk: Int?
        while let item = try later?.next() {
            switch item {
            case .keys(let keys): try take(keys.filter { $0.id >= firstLaterKey })
            case .records(let partition, let entries):
                // The audit log cannot continue after an interruption that no base backup has ended.
                if later?.isReadingLaterHistory == false {
                    try takeAudit(from: entries, of: partition)
                }
                if reread.contains(partition) { try noteLater(entries, of: partition) }
            case .raftSnapshot(let snapshot):
                if snapshot.partition == .audit { try take(snapshot) }
                if snapshot.partition == .control, gaps.contains(.control),
                    snapshot.tail.clock > end
                {
                    reread.insert(.control)
                    lastControlChunk = snapshot.chunks.indices.last
                }
            case .raftSnapshotChunk(let partition, let number, let bytes):
                try takeAudit(chunk: number, bytes, of: partition)
                if reread.contains(partition) { try noteLater(chunk: bytes, of: partition) }
                if isSameTimeline, partition == .control, number == lastControlChunk {
                    changes.recordLaterDeletions()
                }
            case .blob, .manifest, .end: break
            }
        }
        if isSameTimeline, reread.contains(.control),
            later?.partitionsWithGaps.contains(.control) == false
        {
            partitionsWithGaps.remove(.control)
        }
    }
}
