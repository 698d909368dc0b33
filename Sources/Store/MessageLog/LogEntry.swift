package import Encryption
package import KeyValue
package import Primitives

/// A log entry that is to be appended or was read from the log.
package struct LogEntry: Hashable, Sendable {
    package var term: Term
    package var index: LogIndex
    package var kind: RecordKind
    package var clock: HybridTimestamp
    package var body: [UInt8]
    /// Whether the body was lost and the loss accepted. Applying such an entry only advances the
    /// applied index.
    package var isBlank: Bool { kind == .lost }

    package init(
        term: Term,
        index: LogIndex,
        kind: RecordKind = .facts,
        clock: HybridTimestamp,
        body: [UInt8]
    ) {
        self.term = term
        self.index = index
        self.kind = kind
        self.clock = clock
        self.body = body
    }

    init(_ header: RecordHeader, body: [UInt8]) {
        self.init(
            term: header.term,
            index: header.index,
            kind: header.kind,
            clock: header.clock,
            body: body
        )
    }

    /// The bytes charged for an entry in addition to its body when batches and the cache are
    /// measured.
    package static let overheadBytes = 24
    package var byteSize: Int { body.count + LogEntry.overheadBytes }
}

/// The codec for the payload of a normal Raft entry, which contains all that a replica needs to
/// build the same header as the leader.
///
/// Membership changes and the empty first entry of a term have no envelope.
package enum EntryEnvelope {
    package static let overhead = 10
    private static let version: UInt8 = 2

    package static func encode(
        kind: RecordKind = .facts,
        clock: HybridTimestamp,
        body: [UInt8]
    ) -> [UInt8] {
        encode(kind: kind, clock: clock, reserving: body.count) { $0.raw(body) }
    }

    /// Encodes an envelope whose body `writeBody` writes in place.
    package static func encode(
        kind: RecordKind = .facts,
        clock: HybridTimestamp,
        reserving bodyBytes: Int = 1_024,
        _ writeBody: (inout ByteWriter) -> Void
    ) -> [UInt8] {
        var writer = ByteWriter(reserving: overhead + bodyBytes)
        writer.u8(version)
        writer.u8(kind.rawValue)
        writer.u64(clock.raw)
        writeBody(&writer)
        return writer.bytes
    }

    /// Returns only the timestamp, or nil for an entry without an envelope.
    package static func clock(of payload: [UInt8]) -> HybridTimestamp? {
        guard payload.count >= overhead, payload[0] == version else { return nil }
        return HybridTimestamp(payload[2..<overhead].reduce(0) { $0 << 8 | UInt64($1) })
    }

    package static func decode(
        _ payload: [UInt8],
        term: Term,
        index: LogIndex
    ) throws(DecodeError) -> LogEntry {
        var reader = ByteReader(payload)
        let version = try reader.u8()
        guard version == EntryEnvelope.version else { throw .unknownVersion(UInt64(version)) }
        let rawKind = try reader.u8()
        guard let kind = RecordKind(rawValue: rawKind) else { throw .unknownKind(UInt64(rawKind)) }
        let clock = HybridTimestamp(try reader.u64())
        return LogEntry(
            term: term,
            index: index,
            kind: kind,
            clock: clock,
            body: Array(reader.rest())
        )
    }
}

/// The position and chain value of a log's last entry. The next entry builds on them, and the
/// durability watermark records them.
package struct LogTail: Hashable, Sendable {
    package var index: LogIndex
    package var term: Term
    package var clock: HybridTimestamp
    package var chain: Digest

    /// The tail before the first entry.
    package static let zero = LogTail(index: .zero, term: .zero, clock: .zero, chain: .zero)

    package init(index: LogIndex, term: Term, clock: HybridTimestamp, chain: Digest) {
        self.index = index
        self.term = term
        self.clock = clock
        self.chain = chain
    }
}

/// A stored log entry with the header and chain value that verify it.
package struct LogRecord: Hashable, Sendable {
    package let header: RecordHeader
    /// The chain value up to and including this entry.
    package let chain: Digest
    package let body: [UInt8]

    package var entry: LogEntry { LogEntry(header, body: body) }
    var tail: LogTail {
        LogTail(index: header.index, term: header.term, clock: header.clock, chain: chain)
    }
}

/// The result of looking up the term at a log index.
package enum LogTerm: Hashable, Sendable {
    case term(Term)
    /// The entry was removed, or precedes the snapshot with which the log began.
    case compacted
    /// The log does not reach this index yet.
    case unavailable
    /// The entry exists but is corrupt.
    case corrupt
}

/// An error from reading or changing a log.
package enum LogError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The entry was removed, and the log begins at `first`.
    case compacted(first: LogIndex)
    /// The entry does not exist yet, and the log ends at `last`.
    case beyondEnd(last: LogIndex)
    /// The stored entry differs from what was written.
    case corrupt(PartitionID, LogIndex, String)
    /// The stored entry or metadata is intact, but has a format that this release does not know.
    /// The index is zero for metadata.
    case unsupported(PartitionID, LogIndex, DecodeError)
    /// The state of the log does not allow the change.
    case refused(String)
    /// The underlying database could not be read.
    case store(StoreError)

    /// Whether the error indicates corrupt data.
    package var isCorruption: Bool {
        switch self {
        case .corrupt: true
        case .store(let error): error.code == .corruption
        case .compacted, .beyondEnd, .unsupported, .refused: false
        }
    }

    package var description: String {
        switch self {
        case .compacted(let first): "the log is compacted and starts at entry \(first)"
        case .beyondEnd(let last): "the log ends at entry \(last)"
        case .corrupt(let partition, let index, let reason):
            "log entry \(index) of partition \(partition) is corrupt: \(reason)"
        case .unsupported(let partition, let index, let reason):
            (index == .zero ? "the log metadata" : "log entry \(index)")
                + " of partition \(partition) has a format that this release does not support (\(reason))"
        case .refused(let reason): reason
        case .store(let error): error.description
        }
    }
}
