package import BackupFormat
import Blobs
package import ClusterService
import Encryption
package import Homeserver
import KeyValue
import Media
import MessageLog
package import MultiRaft
package import NodeStorage
import Partitions
import Platform
package import Primitives
import Projections
import RaftSnapshots
package import RocksKeyValue

/// A reader of a running node's logs, keys and media, from which snapshots and backups are written.
package struct SnapshotSource: Sendable {
    package let node: RocksNode
    let directory: String
    /// The download of uploaded files after a restore, which exists only on a serving node.
    package var fileRestorer: FileRestorer?
    /// The blob replicator, which exists only on a serving node.
    package var replicator: BlobReplicator?
    /// The service of the media store, which exists only on a serving node.
    package var mediaStore: MediaStore?
    /// The receiver of evidence that another server uses a target. Only a serving node has it.
    package var splitBrain: SplitBrainMonitor?

    /// Returns whether uploaded files are still being fetched from the source of a restore.
    package func isRestoringFiles() -> Bool { replicator?.isRestoring == true }

    package init(node: RocksNode, directory: String, replicator: BlobReplicator? = nil) {
        self.node = node
        self.directory = directory
        self.replicator = replicator
    }

    private static let chunkBytes = 1 << 20
    /// The size up to which an object holds several partitions. It leaves room for the summary.
    private static let sharedObjectBytesMax = Parity.objectCopyBytesMax * 7 / 8
    static let keyBatchSize = 4_096

    /// The backup keys of the current server key generations.
    package var backupKeys: BackupKeys { get throws { try BackupKeys(node.serverKeyGenerations) } }

    package func open(
        _ target: String,
        by plan: BackupPlan,
        fence: (any WriteFence)?
    ) throws -> BackupTarget {
        try open(target, access: backupKeys.open(access: plan.access), fence: fence)
    }

    var spool: String { directory + "/spool" }

    /// The uploaded files of this node.
    var media: BlobDirectory { BlobDirectory(of: directory + "/media") }

    /// Opens a target.
    ///
    /// - Parameter fence: The leader's fence, or nil for work that any node may do.
    package func open(
        _ target: String,
        access: String,
        fence: (any WriteFence)?
    ) throws -> BackupTarget {
        guard let remote = RecoveryFile.remote(of: target) else {
            return BackupTarget(DirectoryStorage(target, fence: fence))
        }
        try ensureDirectory(spool)
        return try .remote(
            section: access,
            path: remote.path,
            spool: Spool(in: spool),
            fence: fence
        )
    }

    /// The last applied index of each partition that backups include.
    package var shippedEnds: [PartitionID: LogIndex] {
        let partitions = node.map.shipped
        return Dictionary(uniqueKeysWithValues: partitions.map { ($0, node.applied($0)) })
    }

    /// Describes the stalled partitions of a backup and their regions, or returns nil if there are
    /// none.
    package func stallDescription(of manifest: BackupManifest) -> String? {
        guard let stall = manifest.stall else { return nil }
        let topology = node.topology
        let regions = Set(stall.partitions.compactMap { topology.region(of: $0) })
        return stall.describe(since: manifest.state.clock, regions: regions.sorted())
    }

    /// Returns the timestamp of the cluster's first log entry, or nil if it has been truncated.
    package func beginning() throws -> HybridTimestamp? {
        let view = node.logStore.view()
        let log = try MessageLog.recover(.control, from: view, watermark: nil).log
        return log.base.index > .zero ? nil : try log.tail(at: log.firstIndex).clock
    }

    /// Returns the restores in this cluster's history.
    package func lineage() throws -> [BackupManifest.RestorePoint] {
        try node.view().reader(.control).restorations().map { restored in
            .init(
                history: restored.historyID,
                pointInTime: restored.restorePoint,
                ends: Dictionary(
                    restored.ends.map { ($0.partition, $0.last) },
                    uniquingKeysWith: { $1 }
                )
            )
        }
    }

    // MARK: Writing

    /// Returns the manifest for a cut at `clock`, which covers everything that clients could have
    /// seen by then. Including newer keys is harmless.
    package func manifest(at clock: HybridTimestamp) throws -> SnapshotManifest {
        let erasure = try node.keyErasure()
        guard erasure.begunAt == .zero || erasure.isComplete else {
            // A new replica may not have all keys until the erasure is complete.
            throw CutFailure(description: "Key erasure is in progress. Try again shortly.")
        }
        return try describe(at: clock, history: node.historyID())
    }

    /// Returns the manifest without checking for an erasure in progress.
    func describe(at clock: HybridTimestamp, history: UInt64) throws -> SnapshotManifest {
        let identity = try DataDirectoryIdentity.read(in: directory)
        let known = try node.storedView().reader(.control).nodes().last?.id
        let timeline = try node.storedTimeline()
        return SnapshotManifest(
            level: node.featureLevel,
            serverName: identity.serverName,
            partitions: UInt16(identity.partitions),
            mode: identity.mode,
            cluster: timeline.cluster,
            timelineNumber: timeline.number,
            history: history,
            clock: clock,
            lastNode: max(known ?? NodeID(0), node.number),
            keyLogEnd: try node.endOfKeyLog(),
            nextKeyID: try node.keys.nextKeyID(),
            wrapEpoch: node.keys.ring.epochs.last?.epoch.number ?? 0
        )
    }

    /// Writes the keys in a range of IDs and returns their number.
    @discardableResult
    package func writeKeys(_ ids: Range<UInt64>, into archive: inout ArchiveWriter) throws -> UInt64
    {
        var (next, count) = (ids.lowerBound, UInt64(0))
        while let keys = try keys(next..<ids.upperBound), let last = keys.last {
            var frame = SnapshotItem.keys(keys).encoded
            defer { Cipher.wipe(&frame) }
            try archive.write(frame)
            next = last.id + 1
            count += UInt64(keys.count)
        }
        return count
    }

    /// Returns the first batch of keys in a range, or nil if there are none.
    func keys(_ ids: Range<UInt64>) throws -> [SnapshotKey]? {
        guard !ids.isEmpty else { return nil }
        let rows = try node.view().reader(.keys).wrappedKeys(ids, limit: Self.keyBatchSize)
        return rows.isEmpty ? nil : try rows.map(open)
    }

    func open(_ id: UInt64, _ wrapped: [UInt8]) throws -> SnapshotKey {
        guard !wrapped.isEmpty else { return SnapshotKey(id: id, live: nil) }
        guard let secret = node.keys.unwrap(wrapped) else {
            throw KeyError(
                .keyUnknownEpoch,
                "Key \(id) cannot be decrypted",
                remedy: "Restore the newest copy of this node's CLUSTER-KEYRING file"
            )
        }
        let header = try WrappedHeader(of: wrapped[...])
        return SnapshotKey(
            id: id,
            live: .init(kind: header.kind, epoch: header.keyEpoch, secret: secret)
        )
    }

    /// Writes the currently referenced uploaded files. Returns the number that are missing or
    /// corrupt. Throws during an outage of the media store.
    package func writeMedia(into archive: inout ArchiveWriter) throws -> Int {
        var missing = 0
        for partition in node.map.all {
            try node.readBlobChanges(of: partition) { changes, _ in
                let files = changes.compactMap { $0.file(in: partition) }
                for start in stride(from: 0, to: files.count, by: Self.transfersMax) {
                    let batch = Array(files[start...].prefix(Self.transfersMax))
                    for (file, copy) in zip(batch, try ParallelTransfers.map(batch, intactCopy)) {
                        if let copy {
                            try write(copy, as: file.blob, &archive)
                        } else {
                            missing += 1
                        }
                    }
                }
                return true
            }
        }
        return missing
    }

    private func write(_ file: BlobFile, as blob: Digest, _ archive: inout ArchiveWriter) throws {
        for offset in stride(from: 0, to: file.count, by: Self.chunkBytes) {
            let bytes = try file.read(Self.chunkBytes, at: offset)
            let isLast = offset + Self.chunkBytes >= file.count
            try archive.write(SnapshotItem.blob(blob, isLast: isLast, bytes).encoded)
        }
    }

    /// The position up to which a cut has been written.
    package struct Written: Sendable {
        package var records: UInt64 = 0
        /// The last written index of each partition. A Raft snapshot counts once it is complete.
        var ends: [PartitionID: LogIndex] = [:]
        /// The Raft snapshot inside which the archive ended. Such an archive contains nothing else.
        var partial: SurvivingSnapshot?
        /// The timestamp of the latest complete Raft snapshot.
        var earliest = HybridTimestamp.zero
        var isComplete = true

        package init() {}
    }

    /// Writes the entries from after `ends` up to the cut, in partition order, until the archive
    /// reaches `bytesMax`.
    ///
    /// - Throws: `LogError.compacted` if a log has been truncated after its position in `ends`.
    package func write(
        _ cut: LogCut<RocksView>,
        behind ends: [PartitionID: LogIndex],
        into archive: inout ArchiveWriter,
        bytesMax: Int = .max,
        _ progress: (UInt64) throws -> Void = { _ in }
    ) throws -> Written {
        var written = Written()
        written.ends = ends
        for partition in cut.partitions where written.isComplete {
            try writeEntries(of: partition, cut, &written, &archive, bytesMax, progress)
        }
        return written
    }

    /// Writes each partition's Raft snapshot, if it has one, and the entries from there up to the
    /// cut, until the archive reaches `bytesMax`.
    ///
    /// - Parameter earlier: The result of the previous call, if the cut spans several archives.
    /// - Parameter progress: Called after each item with the number of entries written so far.
    package func writeBase(
        _ cut: LogCut<RocksView>,
        after earlier: Written = Written(),
        into archive: inout ArchiveWriter,
        bytesMax: Int = .max,
        _ progress: (UInt64) throws -> Void = { _ in }
    ) throws -> Written {
        var written = earlier
        written.isComplete = true
        let header = archive.count
        let begun = written.partial.map { [$0.snapshot.partition] } ?? []
        for partition in begun + cut.partitions where written.isComplete {
            // The loss of an object must affect only one partition, unless its parity is a copy.
            if bytesMax < .max, archive.count > header,
                case let rest = sizeOfStart(of: partition, in: cut, after: written.ends[partition]),
                rest > 0, archive.count + rest > Self.sharedObjectBytesMax
            {
                written.isComplete = false
                return written
            }
            if written.ends[partition] == nil,
                var chunks = try written.partial.take() ?? snapshot(of: partition, in: cut)
            {
                let (snapshot, isFirst) = (chunks.snapshot, archive.count == header)
                guard isFirst || snapshot.byteCount <= bytesMax - archive.count else {
                    written.isComplete = false
                    return written
                }
                if chunks.nextChunk == 0 {
                    try archive.write(SnapshotItem.raftSnapshot(snapshot).encoded)
                }
                while let item = try chunks.next(in: cut) {
                    try archive.write(item.encoded)
                    try progress(written.records)
                    if isFirst, archive.count >= bytesMax, chunks.nextChunk < snapshot.chunks.count
                    {
                        (written.partial, written.isComplete) = (chunks, false)
                        return written
                    }
                }
                written.ends[partition] = snapshot.index
                written.earliest = max(written.earliest, snapshot.tail.clock)
            }
            try writeEntries(of: partition, cut, &written, &archive, bytesMax, progress)
        }
        return written
    }

    /// Returns the size of a partition's unwritten items, or a size above `sharedObjectBytesMax`.
    private func sizeOfStart(
        of partition: PartitionID,
        in cut: LogCut<RocksView>,
        after last: LogIndex?
    ) -> Int {
        // The caller meets the same errors when it writes the items.
        let snapshot = last == nil ? try? cut.snapshot(of: partition) : nil
        let start = last ?? snapshot?.index ?? .zero
        let entries =
            (try? cut.entries(of: partition, after: start, maxBytes: Self.chunkBytes)) ?? []
        let size = entries.isEmpty ? 0 : SnapshotItem.records(partition, entries).encoded.count
        return size + Int(snapshot?.byteCount ?? 0)
    }

    /// Returns the Raft snapshot with which a partition begins, or nil if it has none.
    private func snapshot(
        of partition: PartitionID,
        in cut: LogCut<RocksView>
    ) throws -> SurvivingSnapshot? {
        // Until an upgrade is finalized, the node cannot replace a corrupt snapshot. The rows that
        // it keeps for a rollback can, because the previous release reads their layout.
        if let kept = try node.rollbackRows(of: partition),
            let index = try kept.rows.applied?.index,
            index >= cut.base(of: partition).index, index <= cut.ends[partition] ?? .zero
        {
            return try SurvivingSnapshot(
                of: partition,
                in: cut,
                rows: kept.rows,
                layout: kept.layout
            )
        }
        return try cut.snapshot(of: partition).map { SurvivingSnapshot($0) }
    }

    private func writeEntries(
        of partition: PartitionID,
        _ cut: LogCut<RocksView>,
        _ written: inout Written,
        _ archive: inout ArchiveWriter,
        _ bytesMax: Int,
        _ progress: (UInt64) throws -> Void
    ) throws {
        while true {
            let last = written.ends[partition] ?? .zero
            let entries = try cut.entries(of: partition, after: last, maxBytes: Self.chunkBytes)
            guard let end = entries.last?.index else { return }
            guard archive.count < bytesMax else {
                written.isComplete = false
                return
            }
            try archive.write(SnapshotItem.records(partition, entries).encoded)
            written.records += UInt64(entries.count)
            written.ends[partition] = end
            try progress(written.records)
        }
    }
}
