package import Blobs
import Encryption
import MessageLog
package import Primitives

/// Where a cluster's records and keys are read from, in an order that they can be written in.
package protocol RestoreSource: ~Copyable {
    /// The clock is the last moment that all of it is there for.
    var manifest: SnapshotManifest { get }
    /// How much was read, from 0 to 1.
    var part: Double { get }
    /// What everybody agreed on, where there is more.
    var agreed: AgreedEnd? { get }
    /// Whether there never was anything behind its end: a later moment is the same.
    var isOver: Bool { get }
    /// What comes now followed a restore: it counts only for who lost access.
    var isLater: Bool { get }
    /// What could not be read, behind the moment that was wanted.
    var trouble: String? { get }
    /// Keys that had been destroyed and are wanted back, as far as they were read.
    var revivedIDs: Set<UInt64> { get }
    /// Once all was read: why the record in it is not the one that was signed.
    var recordTrouble: String? { get }
    /// Where the cluster was restored since: reads the history that it had last.
    func laterHistory() throws -> BackupReader?
    /// Lines that are on their way, as far as its records do not show them.
    func owedLines() throws -> OwedLines
    /// The next keys or records; nil once all of them were there. Throws where something is missing, damaged or out
    /// of place.
    mutating func next() throws -> SnapshotItem?
    /// Copies uploaded files that lie apart from the records. Returns how many were not what was written.
    func copyMedia(to folder: BlobFolder, _ told: (_ percent: Int) -> Void) throws -> Int
}

extension RestoreSource where Self: ~Copyable {
    package var revivedIDs: Set<UInt64> { [] }
    package var agreed: AgreedEnd? { nil }
    package var isOver: Bool { false }
    package var isLater: Bool { false }
    package var trouble: String? { nil }
    package var recordTrouble: String? { nil }
    package func laterHistory() throws -> BackupReader? { nil }
    package func owedLines() throws -> OwedLines { OwedLines() }
    package func copyMedia(to folder: BlobFolder, _ told: (_ percent: Int) -> Void) throws -> Int {
        0
    }
}

/// Up to when everything is there, and the last record of each partition that nobody has another one for.
package struct AgreedEnd: Sendable {
    package var moment: HybridTimestamp
    package var ends: [PartitionID: LogIndex]
    package init(moment: HybridTimestamp, ends: [PartitionID: LogIndex]) {
        self.moment = moment
        self.ends = ends
    }
}

/// Whether items follow each other as they must: no record and no key is missing or comes twice.
struct ItemOrder {
    let partitions: UInt16
    private(set) var records: UInt64 = 0
    private(set) var ends: [PartitionID: LogIndex] = [:]
    private var keyID: UInt64 = 0

    init(partitions: UInt16) { self.partitions = partitions }

    /// False where it does not fit.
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
