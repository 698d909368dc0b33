import Encryption
import KeyValue
import MessageLog
import Partitions
import Primitives
import Raft

/// The identity of a log entry: its term and its hash chain value, which covers all earlier
/// entries.
struct EntryFingerprint: Equatable {
    let term: Term
    let chain: Digest
    /// The timestamp of the entry's facts, or nil if it has none.
    let clock: HybridTimestamp?
    /// Whether the entry restarts its group after the loss of a region.
    let isRestart: Bool
}

/// A model of one partition's log on one node's disk, built from all synced writes. Checkers use it
/// to detect messages that were sent before their state was durable.
struct DurableLog {
    typealias Groups = [(since: LogIndex, members: VoterConfiguration)]

    /// The index of the last trimmed entry, or zero.
    private(set) var base: UInt64 = 0
    private var baseTerm = Term.zero
    var snapshots = DurableSnapshots()
    private var records: [EntryFingerprint] = []
    private(set) var hardState = LogHardState()
    /// The commit index stored on the disk.
    private(set) var committed = LogIndex.zero
    /// The membership configurations, each with the index of the entry that introduced it.
    private(set) var groups: Groups = []
    /// Set if the replica has lost acknowledged state and must no longer count towards a quorum.
    private(set) var loss: Loss?
    private var changes = Changes()

    /// The events since a checker last inspected the log.
    struct Changes {
        /// Whether another replica has taken the place of an existing one.
        var isReplaced = false
        /// Whether a prefix was deleted. The installation of a Raft snapshot does not count.
        var isTruncated = false
    }

    enum Loss {
        /// The disk was rolled back. The replica does not know this until its peers report it.
        case rolledBack
        /// The end of the log is unreadable, which the node detects at startup.
        case corruptTail
        /// The running node concluded from a message that the log had lost entries.
        case discarded
    }

    var last: LogIndex { LogIndex(base + UInt64(records.count)) }
    var lastTerm: Term { records.last?.term ?? baseTerm }
    /// The replica that owns the log. A node that lost a log returns with a new replica ID.
    var replica: ReplicaID { loss == nil ? hardState.replica : .none }

    /// Returns nil for a trimmed or missing entry.
    subscript(_ index: LogIndex) -> EntryFingerprint? {
        guard index.raw > base, index <= last else { return nil }
        return records[Int(index.raw - base) - 1]
    }

    /// Returns the configuration after all entries up to `index` are applied, or an empty one if
    /// none of them defines it.
    func members(at index: LogIndex) -> VoterConfiguration {
        groups.last { $0.since <= index }?.members ?? VoterConfiguration()
    }

    mutating func set(_ row: HardStateFields) {
        if row.hardState.replica != hardState.replica {
            loss = nil
            if hardState.replica != .none { changes.isReplaced = true }
        }
        hardState = row.hardState
        committed = row.committed
    }

    mutating func takeChanges() -> Changes {
        defer { changes = Changes() }
        return changes
    }

    mutating func lose(_ loss: Loss) { self.loss = loss }

    /// Records the entry after which the log now begins.
    ///
    /// - Parameter groups: The membership configurations up to that entry.
    mutating func setBase(_ tail: LogTail, groups: Groups) {
        baseTerm = tail.term
        guard records.isEmpty else {
            return precondition(base == tail.index.raw, "the log does not begin after its base")
        }
        base = tail.index.raw
        self.groups = groups
    }

    mutating func put(_ record: RecordRow, at index: LogIndex) {
        precondition(
            index.raw > base && index <= last.next,
            "the append would leave a gap in the log"
        )
        if index == last.next {
            records.append(record.seal)
            note(record.notice, at: index)
        } else {
            // The entry was rewritten in place, because it was repaired.
            records[Int(index.raw - base) - 1] = record.seal
        }
    }

    private mutating func note(_ notice: ApplyInput.ControlChange?, at index: LogIndex) {
        switch notice {
        case .timelineBegun(let begun): groups.append((index, begun.group.members))
        case .membersChanged(let change):
            // A change that is invalid for the current configuration has no effect.
            guard let members = try? groups.last?.members.applying(change) else { return }
            groups.append((index, members))
        case .lossAccepted, nil: break
        }
    }

    /// Removes a prefix or a suffix of the log. A new replica removes the whole log.
    mutating func delete(_ range: Range<UInt64>) {
        let end = last.raw
        let first = max(range.lowerBound, base + 1)
        if range.upperBound > end + 1 {
            if first <= end { records.removeLast(Int(end + 1 - first)) }
            groups.removeAll { $0.since.raw >= range.lowerBound }
            if range.lowerBound == 0 { (base, baseTerm) = (0, .zero) }
        } else if first < range.upperBound {
            precondition(first == base + 1, "the log is not contiguous")
            records.removeFirst(Int(range.upperBound - first))
            base = range.upperBound - 1
            changes.isTruncated = true
        }
    }
}

/// A decoded row of the `records` column family: a header, the chain value and, if stored inline,
/// the body.
///
/// See `Specs/Formats/LogRecord.md`.
struct RecordRow {
    let seal: EntryFingerprint
    /// The entry's effect on the membership of the partition.
    let notice: ApplyInput.ControlChange?
    /// The encoded facts. Empty if there are none.
    var facts: ArraySlice<UInt8> { header.kind == .facts ? body : [] }
    let header: RecordHeader
    let body: ArraySlice<UInt8>

    init(_ row: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(row)
        let header = try RecordHeader(from: &reader)
        let chain = Digest(try reader.raw(Digest.count))
        let body = reader.rest()
        // An empty list of facts takes two bytes.
        let hasFacts = header.kind == .facts && header.bodyCount > 2
        seal = EntryFingerprint(
            term: header.term,
            chain: chain,
            clock: hasFacts ? header.clock : nil,
            isRestart: header.kind == .timelineStarted && header.index > LogIndex(1)
        )
        self.header = header
        self.body = body
        switch header.kind {
        case .timelineStarted:
            notice = .timelineBegun(try TimelineBegun(decoding: Array(body)))
        case .change, .changes:
            let kind = header.kind == .change ? EntryKind.change : .changeV2
            notice = .membersChanged(
                try ConfigurationChange(decoding: Array(body), kind: kind)
            )
        case .facts, .lost, .lossAccepted: notice = nil
        }
    }
}

/// A decoded hard state row of the `meta` column family.
struct HardStateFields {
    let hardState: LogHardState
    let committed: LogIndex

    init(_ row: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(row)
        guard try reader.u8() == 2 else { throw .invalid("unsupported hard state version") }
        hardState = LogHardState(
            replica: ReplicaID(try reader.u64()),
            term: Term(try reader.u64()),
            vote: ReplicaID(try reader.u64()),
            cuts: try reader.u64()
        )
        committed = LogIndex(try reader.u64())
    }
}
