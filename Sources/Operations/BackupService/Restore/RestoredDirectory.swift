import BackupFormat
import Configuration
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import MessageLog
import NodeStorage
import Observability
import Partitions
import Platform
import Primitives
import RocksKeyValue

/// A writer that fills an empty data directory from a restore source. The result is a single-node
/// cluster that other nodes can join.
struct RestoredDirectory {
    let configuration: Configuration
    let mode: StoreMode
    /// The root key, which is read only once because reading it from the environment clears the
    /// variable.
    let root: RootKey
    /// Whether the administrator chose the restore point.
    var isPointInTime = false
    /// The backup signers of the server keys that a thief has.
    var stolenSigners: Set<BackupSigner.PublicKey> = []

    /// Writes the data of `reader` up to `end`.
    ///
    /// - Parameter progress: Called once per second with the percentage done and the seconds
    ///   remaining.
    func fill<Source: RestoreSource & ~Copyable>(
        from reader: inout Source,
        until end: HybridTimestamp,
        progress: (_ percent: Int, _ secondsLeft: Int) -> Void = {
            writeError("Restoring: \($0)% complete, about \($1) s remaining")
        }
    ) throws -> RestoredLogs {
        let directory = configuration.data.directory
        var manifest = reader.manifest
        var later = try reader.laterHistory()
        if let last = later?.manifest {
            // The later timeline's audit log and its keys are restored too, so none of its IDs may
            // be reused.
            manifest.timelineNumber = max(manifest.timelineNumber, last.timelineNumber)
            manifest.lastNode = max(manifest.lastNode, last.lastNode)
            manifest.keyLogEnd = max(manifest.keyLogEnd, last.keyLogEnd)
            manifest.nextKeyID = max(manifest.nextKeyID, last.nextKeyID)
        }
        var identity = DataDirectoryIdentity(
            serverName: manifest.serverName,
            partitions: Int(manifest.partitions),
            mode: mode.name,
            // The restore point may precede an upgrade, and the level selects the file format.
            level: isPointInTime ? BuildInfo.release.levels.lowerBound : manifest.level
        )
        try identity.write(in: directory)
        try NodeFiles.createDirectory(directory + "/keys")
        let (high, low) = (manifest.cluster.high, manifest.cluster.low)
        let ring = try ClusterKeyRingFile(directory: directory + "/keys").create(
            ClusterKeyRing.create(
                withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { Array($0) },
                epoch: manifest.wrapEpoch + 1,
                root: root.secret,
                milliseconds: WallTime.now.milliseconds,
                random: Entropy.bytes
            )
        )
        var settings = configuration
        settings.partitions.count = Int(manifest.partitions)
        let files = try NodeFiles(
            settings,
            mode,
            for: .filling,
            root: root,
            infoLog: { _, _ in },
            backgroundError: { _ in }
        )
        // After a failure, the restore may try another source in the same directory.
        var isClosed = false
        defer { if !isClosed { try? files.close() } }
        var writer = RestoredLogs(manifest, until: end, in: files.log, under: ring.currentWrapKey)
        defer { writer.abandon() }
        writer.isPointInTime = isPointInTime
        writer.serverKeys.stolenSigners = stolenSigners
        writer.agreed = reader.agreed
        writer.audit.pending = try reader.pendingAuditEntries()
        writer.audit.isOfLaterTimeline = later != nil
        var media = RestoredMedia(directory)
        let begun = WallTime.now
        var lastProgress = begun
        while let item = try reader.next() {
            switch item {
            case .keys(let keys):
                try writer.take(keys)
                writer.revived = reader.revivedIDs
            case .records(let partition, let entries) where reader.isReadingLaterHistory:
                try writer.noteLater(entries, of: partition)
            case .records(let partition, let entries):
                if partition != .audit { try writer.take(entries, of: partition) }
                if later == nil { try writer.takeAudit(from: entries, of: partition) }
            case .raftSnapshot(let snapshot): try writer.take(snapshot)
            case .raftSnapshotChunk(let partition, let number, let bytes):
                try writer.take(chunk: number, bytes, of: partition)
                if later == nil { try writer.takeAudit(fromChunk: bytes, of: partition) }
            case .blob(let name, let isLast, let bytes):
                try media.take(bytes, of: name, isLast: isLast)
            case .manifest, .end: break
            }
            let now = WallTime.now
            guard now > lastProgress.adding(milliseconds: 1_000) else { continue }
            lastProgress = now
            let left = Int(
                Double(now.milliseconds(since: begun)) / 1_000
                    * (1 / max(reader.progress, 0.001) - 1)
            )
            progress(Int(reader.progress * 100), left)
        }
        let (firstLaterKey, gaps) = (reader.manifest.nextKeyID, reader.partitionsWithGaps)
        writer.partitionsWithGaps = gaps
        while let item = try later?.next() {
            switch item {
            case .keys(let keys): try writer.take(keys.filter { $0.id >= firstLaterKey })
            case .records(let partition, let entries):
                try writer.takeAudit(from: entries, of: partition)
                if gaps.contains(partition), partition != .control {
                    try writer.noteLater(entries, of: partition)
                }
            case .raftSnapshotChunk(let partition, _, let bytes):
                try writer.takeAudit(fromChunk: bytes, of: partition)
                if gaps.contains(partition) { try writer.noteLater(chunk: bytes, of: partition) }
            case .raftSnapshot, .blob, .manifest, .end: break
            }
        }
        writer.mayLackHolds = reader.isSnapshotFile
        writer.audit.problem = later == nil ? reader.auditError : later?.auditError
        writer.laterFacts = reader.laterPurges
        writer.fileDamage =
            try media.copy(from: reader) { percent in
                guard WallTime.now > lastProgress.adding(milliseconds: 1_000) else { return }
                lastProgress = WallTime.now
                let left =
                    Double(lastProgress.milliseconds(since: begun)) / 1_000 * Double(100 - percent)
                    / Double(percent + 1)
                progress(percent, Int(left))
            }
        let watermarks = try writer.finish()
        identity.level = max(identity.level, writer.level)
        try identity.write(in: directory)
        try files.log.flush(wait: true)
        try files.watermark.save(watermarks)
        isClosed = true
        try files.close()
        try files.keyRings.requireSeal(at: identity.level)
        try NodeFiles.authenticateDatabases(files.keyRings) { _ in }
        return writer
    }

    /// Returns the seal of the filled directory.
    func seal() throws -> DirectorySeal {
        try NodeKeyRings(in: configuration.data.directory, root: root.secret, creatingAt: nil).seal
    }
}
