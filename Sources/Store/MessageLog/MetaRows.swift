internal import Encryption
package import Primitives

/// The Raft hard state: what a replica must store durably in addition to its log.
package struct LogHardState: Hashable, Sendable {
    package var replica: ReplicaID
    package var term: Term
    package var vote: ReplicaID
    /// The number of times that the log was truncated or replaced. It distinguishes a deliberate
    /// truncation from a lost end (see `DurabilityWatermark`).
    package internal(set) var cuts: UInt64

    package init(
        replica: ReplicaID = .none,
        term: Term = .zero,
        vote: ReplicaID = .none,
        cuts: UInt64 = 0
    ) {
        self.replica = replica
        self.term = term
        self.vote = vote
        self.cuts = cuts
    }
}

/// The stored form of the hard state, together with the commit index.
///
/// A restarted replica must apply every membership change up to that index before it campaigns,
/// because the state store and its configuration may be older.
struct HardStateRow: Hashable, Sendable {
    private static let version: UInt8 = 2

    var hardState = LogHardState()
    var committed = LogIndex.zero

    var encoded: [UInt8] {
        checksummedRow(Self.version) {
            $0.u64(hardState.replica.raw)
            $0.u64(hardState.term.raw)
            $0.u64(hardState.vote.raw)
            $0.u64(hardState.cuts)
            $0.u64(committed.raw)
        }
    }

    init() {}

    init(_ hardState: LogHardState, committed: LogIndex) {
        self.hardState = hardState
        self.committed = committed
    }

    init(decoding row: [UInt8]) throws(DecodeError) {
        var reader = try checkedReader(row, Self.version)
        hardState.replica = ReplicaID(try reader.u64())
        hardState.term = Term(try reader.u64())
        hardState.vote = ReplicaID(try reader.u64())
        hardState.cuts = try reader.u64()
        committed = LogIndex(try reader.u64())
        try reader.expectEnd()
    }
}

extension LogTail {
    /// The encoding as a base row, which describes the last entry removed from the log. A replica
    /// that lacks the earlier entries also receives these bytes and continues after them.
    package var row: [UInt8] {
        checksummedRow {
            $0.u64(index.raw)
            $0.u64(term.raw)
            $0.u64(clock.raw)
            $0.raw(chain.bytes)
        }
    }

    package init(row: [UInt8]) throws(DecodeError) {
        var reader = try checkedReader(row)
        index = LogIndex(try reader.u64())
        term = Term(try reader.u64())
        clock = HybridTimestamp(try reader.u64())
        chain = Digest(try reader.raw(Digest.count))
        try reader.expectEnd()
    }
}

/// A range of entries whose loss has been accepted.
package struct AcceptedLoss: Hashable, Sendable {
    package let first: LogIndex
    package let last: LogIndex
    /// The SHA-256 digest of the header and chain value of the entry after the loss, which can no
    /// longer be verified against its predecessor. Nil if the loss was at the end of the log.
    let anchor: Digest?

    var row: [UInt8] {
        checksummedRow {
            $0.u64(last.raw)
            $0.bool(anchor != nil)
            $0.raw((anchor ?? .zero).bytes)
        }
    }

    init(first: LogIndex, last: LogIndex, anchor: Digest?) {
        self.first = first
        self.last = last
        self.anchor = anchor
    }

    init(first: LogIndex, row: [UInt8]) throws(DecodeError) {
        var reader = try checkedReader(row)
        self.first = first
        last = LogIndex(try reader.u64())
        let anchored = try reader.bool()
        let digest = Digest(try reader.raw(Digest.count))
        anchor = anchored ? digest : nil
        try reader.expectEnd()
    }
}

/// The body of a `lossAccepted` entry.
package struct LossNotice: Hashable, Sendable {
    package let first: LogIndex
    package let last: LogIndex
    package let reason: String

    package init(first: LogIndex, last: LogIndex, reason: String) {
        self.first = first
        self.last = last
        self.reason = reason
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.u8(1)
        writer.u64(first.raw)
        writer.u64(last.raw)
        writer.string(reason)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard version == 1 else { throw .unknownVersion(UInt64(version)) }
        first = LogIndex(try reader.u64())
        last = LogIndex(try reader.u64())
        reason = try reader.string()
        try reader.expectEnd()
    }
}

// Rows of the `meta` family carry their own checksum, so that a corrupt vote or base is never
// trusted even if the store's checks miss it.
func checksummedRow(_ version: UInt8 = 1, _ build: (inout ByteWriter) -> Void) -> [UInt8] {
    var writer = ByteWriter(reserving: 80)
    writer.u8(version)
    build(&writer)
    writer.u32(CRC32C.of(writer.bytes))
    return writer.bytes
}

func checkedReader(
    _ row: [UInt8],
    _ expected: UInt8 = 1
) throws(DecodeError) -> ByteReader {
    guard row.count >= 5 else { throw .truncated(needed: 5, left: row.count) }
    let end = row.count - 4
    var stored = ByteReader(row[end...])
    guard CRC32C.of(row[..<end]) == (try stored.u32()) else { throw .invalid("checksum mismatch") }
    var reader = ByteReader(row[..<end])
    let version = try reader.u8()
    guard version == expected else { throw .unknownVersion(UInt64(version)) }
    return reader
}
