import Platform
package import Primitives

/// A self-contained copy of all partitions in a backup target: each partition's Raft snapshot, if
/// it has one, and the log entries after it. A restore starts from a base backup and continues with
/// the log objects.
package struct BaseBackup: Hashable, Sendable {
    package var chain: BackupChain
    /// The earliest point in time that can be restored from this base backup.
    package var earliest: HybridTimestamp
    /// The time at which the partitions were read.
    package var takenAt: WallTime
    /// The number of the first object in `merged` that can contain later entries.
    package var firstMerged: UInt64
    /// The total size of the objects, in bytes.
    package var byteCount: UInt64 = 0
    /// The value of `BackupManifest.logBytes` when the partitions were read.
    package var logBytes: UInt64
    /// The interruption of the log that this base backup ended, if any.
    package var interruption: BackupInterruption?

    package init(
        _ chain: BackupChain,
        earliest: HybridTimestamp,
        takenAt: WallTime,
        firstMerged: UInt64,
        logBytes: UInt64 = 0
    ) {
        self.chain = chain
        self.earliest = earliest
        self.takenAt = takenAt
        self.firstMerged = firstMerged
        self.logBytes = logBytes
    }

    func encode(into writer: inout ByteWriter) {
        chain.encode(into: &writer)
        writer.u64(earliest.raw)
        writer.varint(takenAt)
        writer.varint(firstMerged)
        writer.varint(byteCount)
        writer.varint(logBytes)
        BackupInterruption.encode(interruption, into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        chain = try BackupChain(.base, from: &reader)
        earliest = HybridTimestamp(try reader.u64())
        takenAt = try reader.wallTime()
        firstMerged = try reader.counter()
        byteCount = try reader.counter()
        logBytes = try reader.counter()
        interruption = try BackupInterruption.decode(from: &reader)
    }
}

/// A gap in the log of a backup, caused by truncation before the target received the entries.
package struct BackupInterruption: Hashable, Sendable {
    /// The time up to which the backup was complete before the interruption.
    package var after: HybridTimestamp
    /// The partitions whose entries are missing. It is never empty.
    package var partitions: Set<PartitionID>

    /// The error of a target whose interruption no base backup has ended yet.
    package var message: String {
        "the backup was interrupted at \(utc(after.wallTime)), and later changes cannot be "
            + "restored yet; wait for the new base backup"
    }

    package init(after: HybridTimestamp, partitions: Set<PartitionID>) {
        self.after = after
        self.partitions = partitions
    }

    static func encode(_ interruption: Self?, into writer: inout ByteWriter) {
        writer.partitions(interruption?.partitions.sorted() ?? [])
        writer.u64(interruption?.after.raw ?? 0)
    }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> Self? {
        let partitions = Set(try reader.partitions())
        let after = HybridTimestamp(try reader.u64())
        return partitions.isEmpty ? nil : Self(after: after, partitions: partitions)
    }
}
