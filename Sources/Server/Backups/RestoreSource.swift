package import Blobs
import Encryption
import MessageLog
package import Primitives

/// A source of a cluster's log entries and keys, which it returns in an order in which they can be
/// written.
package protocol RestoreSource: ~Copyable {
    /// The manifest, whose clock is the latest time up to which the source is complete.
    var manifest: SnapshotManifest { get }
    /// The partitions that end at the manifest's clock although the others continue, or nil.
    var stall: BackupStall? { get }
    /// The fraction that has been read, from 0 to 1.
    var progress: Double { get }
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
    /// A description of any mismatch between the audit log and its signed checkpoint. It is valid
    /// only after all items have been read.
    var auditError: String? { get }
    /// Returns a reader for the newest history if the cluster was restored after this one;
    /// otherwise nil.
    func laterHistory() throws -> BackupReader?
    /// Returns the pending audit entries that cannot be derived from the source's log entries.
    func pendingAuditEntries() throws -> PendingAuditEntries
    /// Returns the next keys or log entries, or nil at the end. Throws if data is missing, corrupt
    /// or out of sequence.
    mutating func next() throws -> SnapshotItem?
    /// Copies the uploaded files that are stored separately from the log entries. Returns the
    /// number of corrupt files.
    func copyMedia(
        to directory: BlobDirectory,
        _ reportProgress: (_ percent: Int) -> Void
    ) throws -> Int
}

extension RestoreSource where Self: ~Copyable {
    package var revivedIDs: Set<UInt64> { [] }
    package var stall: BackupStall? { nil }
    package var agreed: AgreedEnd? { nil }
    package var isSuperseded: Bool { false }
    package var isReadingLaterHistory: Bool { false }
    package var readError: String? { nil }
    package var auditError: String? { nil }
    package func laterHistory() throws -> BackupReader? { nil }
    package func pendingAuditEntries() throws -> PendingAuditEntries { PendingAuditEntries() }
    package func copyMedia(
        to directory: BlobDirectory,
        _ reportProgress: (_ percent: Int) -> Void
    ) throws -> Int {
        0
    }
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

/// A validator that checks that items arrive in sequence, with no log entry or key missing or
/// duplicated.
struct ItemOrderValidator {
    let partitions: UInt16
    private(set) var records: UInt64 = 0
    private(set) var ends: [PartitionID: LogIndex] = [:]
    private var keyID: UInt64 = 0

    init(partitions: UInt16) { self.partitions = partitions }

    /// Accepts the next item, or returns false if it is out of sequence.
    mutating func take(_ item: SnapshotItem) -> Bool {
        switch item {
        case .keys(let keys):
            for key in keys {
                guard key.id > keyID else { return false }
                keyID = key.id
            }
        case .records(let partition, let entries):
            guard let first = entries.first, let last = entries.last,
                first.index == (ends[partition] ?? .zero).next,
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
