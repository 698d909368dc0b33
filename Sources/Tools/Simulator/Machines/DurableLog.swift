import Encryption
import KeyValue
import MessageLog
import Partitions
import Primitives
import Raft

/// What tells one record from another: its term, and the chain value, which stands for all before it.
struct RecordSeal: Equatable {
    let term: Term
    let chain: Digest
    /// When its facts happened; nil for one that has none.
    let clock: HybridTimestamp?
}

/// What one node's disk holds of one partition's log, as somebody knows who saw all writes that were
/// synced. Held against what the node says, it tells whether a promise left too early.
struct DurableLog {
    /// The last record that was trimmed, or zero.
    private(set) var base: UInt64 = 0
    private var records: [RecordSeal] = []
    private(set) var hardState = LogHardState()
    /// Up to where the disk knows the log to be committed.
    private(set) var committed = LogIndex.zero
    /// Who the members are from each record on that names or changes them.
    private(set) var groups: [(since: LogIndex, members: VoterConfiguration)] = []
    /// Whether this replica has lost what it had promised: nobody may count on it any more.
    private(set) var loss: Loss?

    enum Loss {
        /// The disk is of the past: the replica does not know it until others say so.
        case past
        /// The end cannot be read, and a start says so.
        case end
    }

    var last: LogIndex { LogIndex(base + UInt64(records.count)) }
    /// Whose log it is. A node that lost one comes back as another.
    var replica: ReplicaID { loss == nil ? hardState.replica : .none }

    /// Nil for what is trimmed, or not there.
    subscript(_ index: LogIndex) -> RecordSeal? {
        guard index.raw > base, index <= last else { return nil }
        return records[Int(index.raw - base) - 1]
    }

    /// The members once everything up to `index` is applied; nobody where that is nothing.
    func members(at index: LogIndex) -> VoterConfiguration {
        groups.last { $0.since <= index }?.members ?? VoterConfiguration()
    }

    mutating func set(_ row: HardStateFields) {
        if row.hardState.replica != hardState.replica { loss = nil }
        hardState = row.hardState
        committed = row.committed
    }

    mutating func lose(_ loss: Loss) { self.loss = loss }

    mutating func put(_ record: RecordRow, at index: LogIndex) {
        if records.isEmpty { base = index.raw - 1 }
        precondition(index.raw > base && index <= last.next, "a log is written without holes")
        if index == last.next {
            records.append(record.seal)
            note(record.notice, at: index)
        } else {
            // Written anew where it lay: a body was pruned, or a record repaired.
            records[Int(index.raw - base) - 1] = record.seal
        }
    }

    private mutating func note(_ notice: FoldInput.Notice?, at index: LogIndex) {
        switch notice {
        case .incarnationBegun(let begun): groups.append((index, begun.group.members))
        case .membersChanged(let change):
            // One that does not fit the members has no effect.
            guard let members = try? groups.last?.members.applying(change) else { return }
            groups.append((index, members))
        case .lossAccepted, nil: break
        }
    }

    /// Trims the log from its beginning, or cuts off its end; a new replica cuts all of it.
    mutating func delete(_ range: Range<UInt64>) {
        let end = last.raw
        let first = max(range.lowerBound, base + 1)
        if range.upperBound > end + 1 {
            if first <= end { records.removeLast(Int(end + 1 - first)) }
            groups.removeAll { $0.since.raw >= range.lowerBound }
            if range.lowerBound == 0 { base = 0 }
        } else if first < range.upperBound {
            precondition(first == base + 1, "a log has no gaps")
            records.removeFirst(Int(range.upperBound - first))
            base = range.upperBound - 1
        }
    }
}

/// A row of the records family: a header, the chain value behind it, and the body if it is kept here
/// (`Specs/Reference/Formats/LogRecord.md`).
struct RecordRow {
    let seal: RecordSeal
    /// What it says about the partition's members.
    let notice: FoldInput.Notice?
    /// The facts in it, encoded; empty where they are elsewhere, or there are none.
    let facts: ArraySlice<UInt8>

    init(_ row: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(row)
        let header = try RecordHeader(from: &reader)
        let chain = Digest(try reader.raw(Digest.count))
        let isHere = try reader.u8() == 0
        let body = isHere ? reader.rest() : []
        // An empty list of facts takes two bytes.
        let hasFacts = header.kind == .facts && header.bodyCount > 2
        seal = RecordSeal(term: header.term, chain: chain, clock: hasFacts ? header.clock : nil)
        facts = header.kind == .facts ? body : []
        switch header.kind {
        case .incarnationBegun:
            notice = .incarnationBegun(try IncarnationBegun(decoding: Array(body)))
        case .change, .changes:
            let kind = header.kind == .change ? EntryKind.change : .changeV2
            notice = .membersChanged(
                try ConfigurationChange(decoding: Array(body), kind: kind)
            )
        case .facts, .lost, .lossAccepted: notice = nil
        }
    }
}

/// A hard state's row of the meta family.
struct HardStateFields {
    let hardState: LogHardState
    let committed: LogIndex

    init(_ row: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(row)
        guard try reader.u8() == 2 else { throw .invalid("a hard state of another version") }
        hardState = LogHardState(
            replica: ReplicaID(try reader.u64()),
            term: Term(try reader.u64()),
            vote: ReplicaID(try reader.u64()),
            cuts: try reader.u64()
        )
        committed = LogIndex(try reader.u64())
    }
}
