package import Blobs
package import Encryption
package import Homeserver
package import Primitives

/// A source of a cluster's log entries and keys, which it returns in an order in which they can be
/// written.
package protocol RestoreSource: ~Copyable {
    /// The manifest, whose clock is the latest time up to which the source is complete.
    var manifest: SnapshotManifest { get }
    /// The partitions that end at the manifest's clock although the others continue, or nil.
    var stall: BackupStall? { get }
    /// Whether the logs are certain to have no gap, and to end at the same point in time.
    var isConsistentCut: Bool { get }
    /// The fraction that has been read, from 0 to 1.
    var progress: Double { get }
    /// The size of the keys, Raft snapshots and log entries that have been read, in bytes.
    var bytesRead: Int { get }
    /// The end of the data on which all nodes agreed, if the source contains more than that.
    var agreed: AgreedEnd? { get }
    /// Whether nothing ever followed the end of this history, so that any later point in time gives
    /// the same result.
    var isSuperseded: Bool { get }
    /// Whether the items now being returned were written after a restore. They are used only to
    /// find users who lost access.
    var isReadingLaterHistory: Bool { get }
    /// The error that prevented reading data after the requested point in time.
    var readError: String? { get }
    /// The IDs of the destroyed keys that have been restored so far.
    var revivedIDs: Set<UInt64> { get }
    /// The partitions of which log entries are missing, so that sign-outs may have been lost. It is
    /// valid only after all items have been read.
    var partitionsWithGaps: Set<PartitionID> { get }
    /// Whether the recovery file has accepted any file only by its pin, so that a thief may have
    /// forged that file. It is valid only after all items have been read.
    var hasStolenSignature: Bool { get }
    /// The changes of uploaded files after the restore point that stay in effect. They are valid
    /// only after all items have been read.
    var laterFileChanges: [PartitionID: [Fact]] { get }
    /// Whether the source is a snapshot file, which contains nothing that followed its export.
    var isSnapshotFile: Bool { get }
    /// A description of any mismatch between the audit log and its signed checkpoint. It is valid
    /// only after all items have been read.
    var auditError: String? { get }
    /// Returns a reader for the newest history if the cluster was restored after this one;
    /// otherwise nil.
    func laterHistory() throws -> BackupReader?
    /// Returns another reader for the log entries of this history, if the source is a backup.
    func reopened() -> BackupReader?
    /// Returns the pending audit entries that cannot be derived from the source's log entries.
    func pendingAuditEntries() throws -> PendingAuditEntries
    /// Adds the changes that followed the time as of which the source is read.
    func collect(_ changes: inout UntrustedChanges)
    /// Returns the next item, or nil at the end. Throws if data is missing, corrupt or out of
    /// sequence.
    mutating func next() throws -> SnapshotItem?
    /// The sizes of the files that `copyMedia` copies. They are valid only after all items have been
    /// read.
    var fileSizes: [Digest: Int] { get }
    /// Copies the uploaded files that are stored separately from the log entries. Returns the
    /// number of missing and corrupt files.
    ///
    /// - Parameter width: The number of files that are in transit at once.
    func copyMedia(to destination: some FileDestination, width: Int) throws -> FileDamage
}

extension RestoreSource where Self: ~Copyable {
    package var revivedIDs: Set<UInt64> { [] }
    package var partitionsWithGaps: Set<PartitionID> { [] }
    package var bytesRead: Int { 0 }
    package var laterFileChanges: [PartitionID: [Fact]] { [:] }
    package var isSnapshotFile: Bool { false }
    package var stall: BackupStall? { nil }
    package var agreed: AgreedEnd? { nil }
    package var isSuperseded: Bool { false }
    package var isReadingLaterHistory: Bool { false }
    package var readError: String? { nil }
    package var auditError: String? { nil }
    package func collect(_ changes: inout UntrustedChanges) {}
    package func laterHistory() throws -> BackupReader? { nil }
    package func reopened() -> BackupReader? { nil }
    package func pendingAuditEntries() throws -> PendingAuditEntries { PendingAuditEntries() }
    package var fileSizes: [Digest: Int] { [:] }
    package func copyMedia(to destination: some FileDestination, width: Int) throws -> FileDamage {
        FileDamage()
    }
}

/// The place to which a restore copies uploaded files.
package protocol FileDestination: Sendable {
    /// The directory in which the files arrive.
    var directory: BlobDirectory { get }
    /// Returns whether an earlier attempt has restored a file.
    func has(_ blob: Digest, bytes: Int) throws -> Bool
    /// Moves a file that has arrived to its final place.
    func store(_ blob: Digest) throws
}

/// The time up to which a source is complete, and the last entry of each partition for which no
/// node has a conflicting entry.
package struct AgreedEnd: Sendable {
    package var pointInTime: HybridTimestamp
    package var ends: [PartitionID: LogIndex]
    package init(pointInTime: HybridTimestamp, ends: [PartitionID: LogIndex]) {
        self.pointInTime = pointInTime
        self.ends = ends
    }
}
