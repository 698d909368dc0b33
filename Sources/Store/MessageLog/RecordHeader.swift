package import Encryption
package import Primitives

/// The kind of a log entry. The numbers are stored on disk, are covered by the hash chain and must
/// never be reused.
package enum RecordKind: UInt8, Sendable, CaseIterable {
    /// The facts of one command. An empty body marks the first entry of a leader's term.
    case facts = 0
    /// A single membership change.
    case change = 1
    /// Several membership changes, through a joint configuration if necessary.
    case changes = 2
    /// Lists all members and the numbers from which to continue. It starts a log, and continues one
    /// after a restore or a recovery.
    case timelineStarted = 3
    /// A placeholder for an entry whose loss was accepted. Applying it has no effect.
    case lost = 16
    /// Records which entries were lost and that the operator accepted the loss (`LossNotice`).
    case lossAccepted = 17
}

/// The plaintext part of a log entry. It has 64 bytes, is identical on every replica and is
/// covered by the hash chain.
///
/// See `Specs/Formats/LogRecord.md`.
package struct RecordHeader: Hashable, Sendable {
    package static let count = 64
    static let version: UInt8 = 2

    package let partition: PartitionID
    package let term: Term
    package let index: LogIndex
    package let kind: RecordKind
    package let clock: HybridTimestamp
    /// The length of the body in bytes.
    package let bodyCount: UInt32
    /// The SHA-256 digest of the body.
    package let bodyDigest: Digest

    package init(_ entry: LogEntry, in partition: PartitionID) {
        precondition(entry.body.count <= Int(UInt32.max), "the entry's body is 4 GiB or larger")
        self.partition = partition
        term = entry.term
        index = entry.index
        kind = entry.kind
        clock = entry.clock
        bodyCount = UInt32(entry.body.count)
        bodyDigest = Digest(of: entry.body)
    }

    func encode(into writer: inout ByteWriter) {
        writer.u8(RecordHeader.version)
        writer.u16(partition.raw)
        writer.u64(term.raw)
        writer.u64(index.raw)
        writer.u8(kind.rawValue)
        writer.u64(clock.raw)
        writer.u32(bodyCount)
        bodyDigest.withUnsafeBytes { writer.bytes.append(contentsOf: $0) }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: RecordHeader.count)
        encode(into: &writer)
        return writer.bytes
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard version == RecordHeader.version else { throw .unknownVersion(UInt64(version)) }
        partition = PartitionID(try reader.u16())
        term = Term(try reader.u64())
        index = LogIndex(try reader.u64())
        let rawKind = try reader.u8()
        guard let kind = RecordKind(rawValue: rawKind) else { throw .unknownKind(UInt64(rawKind)) }
        self.kind = kind
        clock = HybridTimestamp(try reader.u64())
        bodyCount = try reader.u32()
        bodyDigest = Digest(try reader.raw(Digest.count))
    }

    /// Returns whether a body has the length and digest in this header.
    func matches(_ body: ArraySlice<UInt8>) -> Bool {
        body.count == Int(bodyCount) && Digest(of: body) == bodyDigest
    }
}
