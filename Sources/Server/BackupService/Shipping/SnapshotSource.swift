package import Backups
import Blobs
import Encryption
package import Homeserver
import KeyFiles
import KeyValue
import Keyspace
import MessageLog
package import MultiRaft
package import NodeRuntime
import Partitions
package import Primitives
import Projections
package import RocksKeyValue

/// A running node as what its logs and keys are written from.
package struct SnapshotSource: Sendable {
    package let node: RocksNode
    let directory: String
    /// Of a node that serves.
    package var keeper: BlobKeeper?

    package init(node: RocksNode, directory: String, keeper: BlobKeeper? = nil) {
        self.node = node
        self.directory = directory
        self.keeper = keeper
    }

    private static let chunkBytes = 1 << 20
    static let keysTogether = 4_096

    package var signer: BackupSigner { BackupSigner(node.serverSecret(.tokenMAC)) }

    /// Opens the records that were shipped, which this node holds anyway, and no keys.
    var opener: ArchiveOpener {
        get throws { ArchiveOpener(.servers(recordsKey), signer: try signer.publicKey) }
    }

    var recordsKey: SecretKey {
        Cipher.derive(from: node.serverSecret(.tokenMAC), for: .backupRecords)
    }

    // MARK: Targets

    private var accessKey: SecretKey {
        Cipher.derive(from: node.serverSecret(.tokenMAC), for: .backupCredentials)
    }

    /// What opens a target, for the log: nobody but the servers reads it there.
    package func seal(access: String) -> [UInt8] {
        guard !access.isEmpty else { return [] }
        let nonce = Entropy.bytes(Cipher.nonceCount)
        return nonce + Cipher.sealGCM(key: accessKey, nonce: nonce, aad: [], Array(access.utf8))
    }

    package func access(of plan: BackupPlan) throws -> String {
        guard !plan.access.isEmpty else { return "" }
        let nonce = Array(plan.access.prefix(Cipher.nonceCount))
        let sealed = plan.access.dropFirst(Cipher.nonceCount)
        let access = try Cipher.openGCM(key: accessKey, nonce: nonce, aad: [], sealed)
        return String(decoding: access, as: UTF8.self)
    }

    package func open(_ target: String, by plan: BackupPlan) throws -> BackupTarget {
        try open(target, access: access(of: plan))
    }

    var spool: String { directory + "/spool" }

    /// The uploaded files of this node.
    var media: BlobFolder { BlobFolder(of: directory + "/media") }

    package func open(_ target: String, access: String) throws -> BackupTarget {
        guard let remote = RecoveryFile.remote(of: target) else {
            return BackupTarget(FolderStorage(target))
        }
        try makeFolder(spool)
        return BackupTarget(
            RemoteStorage(
                Rclone(section: access),
                path: remote.path,
                spool: try Spool(in: spool)
            )
        )
    }

    /// The last record of each partition that backups ship, as far as it is applied here.
    package var shippedEnds: [PartitionID: LogIndex] {
        let partitions = node.map.shipped
        return Dictionary(uniqueKeysWithValues: partitions.map { ($0, node.applied($0)) })
    }

    /// When the log begins: every moment since can be restored.
    package func beginning() throws -> HybridTimestamp {
        let view = node.logStore.view()
        let log = try MessageLog.recover(.control, from: view, mark: nil).log
        return try log.tail(at: log.firstIndex).clock
    }

    /// How often this cluster was restored.
    package func lineage() throws -> [BackupManifest.Restored] {
        try node.view().reader(.control).restorations().map { restored in
            .init(
                history: restored.history,
                moment: restored.moment,
                ends: Dictionary(
                    restored.ends.map { ($0.partition, $0.last) },
                    uniquingKeysWith: { $1 }
                )
            )
        }
    }

    // MARK: What is written

    /// Everything that anybody could be told by then is behind this clock. Keys that were made since do no harm.
    package func manifest(at clock: HybridTimestamp) throws -> SnapshotManifest {
        let erasure = try node.keyErasure()
        guard erasure.begunAt == .zero || erasure.isComplete else {
            // A new replica may not have all of them before that.
            throw CutFailure(description: "Key erasure is in progress. Try again shortly.")
        }
        return try describe(at: clock, history: node.history())
    }

    /// The same whatever is under way.
    func describe(at clock: HybridTimestamp, history: UInt64) throws -> SnapshotManifest {
        let identity = try FolderIdentity.read(in: directory)
        let known = try node.storedView().reader(.control).nodes().last?.id
        let incarnation = try node.storedIncarnation()
        return SnapshotManifest(
            serverName: identity.serverName,
            partitions: UInt16(identity.partitions),
            mode: identity.mode,
            cluster: incarnation.cluster,
            incarnation: incarnation.number,
            history: history,
            clock: clock,
            lastNode: max(known ?? NodeID(0), node.number),
            keyLogEnd: try node.endOfKeyLog(),
            nextKeyID: try node.keys.nextKeyID(),
            wrapEpoch: node.keys.ring.epochs.last?.epoch.number ?? 0
        )
    }

    /// Returns how many there were.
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

    /// The first of these; nil where there is none.
    func keys(_ ids: Range<UInt64>) throws -> [SnapshotKey]? {
        guard !ids.isEmpty else { return nil }
        let rows = try node.view().reader(.keys).wrappedKeys(ids, limit: Self.keysTogether)
        return rows.isEmpty ? nil : try rows.map(open)
    }

    func open(_ id: UInt64, _ wrapped: [UInt8]) throws -> SnapshotKey {
        guard !wrapped.isEmpty else { return SnapshotKey(id: id, live: nil) }
        guard let secret = node.keys.unwrap(wrapped) else {
            throw KeyError(
                .unknownEpoch,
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

    /// Writes the uploaded files that are named now. Returns how many this node lacks, or has damaged.
    package func writeMedia(into archive: inout ArchiveWriter) throws -> Int {
        var lacking = 0
        for partition in node.map.all {
            try node.readBlobNotes(of: partition) { notes, _ in
                for note in notes where note.size != nil {
                    guard let file = try? media.file(note.blob) else {
                        lacking += 1
                        continue
                    }
                    guard (try? file.digest()) == note.blob else {
                        keeper?.mend(note.blob) { _ in }
                        lacking += 1
                        continue
                    }
                    var offset = 0
                    while offset < file.count {
                        let bytes = try file.read(Self.chunkBytes, at: offset)
                        let isLast = bytes.isEmpty || offset + bytes.count == file.count
                        let piece = SnapshotItem.blob(note.blob, isLast: isLast, bytes)
                        try archive.write(piece.encoded)
                        offset = isLast ? file.count : offset + bytes.count
                    }
                }
                return true
            }
        }
        return lacking
    }

    package struct Written {
        package var records: UInt64 = 0
        /// The last record of each partition that is there now.
        var ends: [PartitionID: LogIndex]
        var isWhole = true
    }

    /// Writes the records up to the cut that follow `ends`, in order of partitions, until so many bytes are reached.
    package func write(
        _ cut: LogCut<RocksView>,
        behind ends: [PartitionID: LogIndex],
        into archive: inout ArchiveWriter,
        bytesMax: Int = .max,
        _ progress: (UInt64) throws -> Void = { _ in }
    ) throws -> Written {
        var written = Written(ends: ends)
        for partition in cut.partitions {
            while true {
                let last = written.ends[partition] ?? .zero
                let entries = try cut.entries(
                    of: partition,
                    behind: last,
                    maxBytes: Self.chunkBytes
                )
                guard let end = entries.last?.index else { break }
                guard archive.count < bytesMax else {
                    written.isWhole = false
                    return written
                }
                try archive.write(SnapshotItem.records(partition, entries).encoded)
                written.records += UInt64(entries.count)
                written.ends[partition] = end
                try progress(written.records)
            }
        }
        return written
    }
}
