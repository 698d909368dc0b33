package import Homeserver
package import MessageLog
package import Primitives
import Projections
package import Raft

/// What folding one record takes: which facts it holds, by which clock they are folded, and what it
/// says about the partition's replicas.
///
/// The one place that says so. Replicas, `warbler rebuild` and tests fold through it, for rows that
/// differ between two who folded the same log are the worst fault this system can have.
package struct FoldInput: Sendable {
    /// What a record says that is no fact of the homeserver.
    package enum Notice: Sendable {
        case incarnationBegun(IncarnationBegun)
        case membersChanged(ConfigurationChange)
        /// Other records were lost.
        case lossAccepted
    }

    package var index: LogIndex
    package var term: Term
    package var clock: HybridTimestamp
    package var facts: [Fact] = []
    package var notice: Notice?

    /// For whoever made the facts and need not decode them.
    init(_ facts: [Fact], at id: EntryID, clock: HybridTimestamp) {
        index = id.index
        term = id.term
        self.clock = clock
        self.facts = facts
    }

    /// A blank record and the first of a term say nothing: they use up their index.
    package init(_ record: LogEntry) throws(DecodeError) {
        index = record.index
        term = record.term
        clock = record.clock
        if record.isBlank { return }
        switch record.kind {
        case .facts: if !record.body.isEmpty { facts = try EntryBody.decode(record.body[...]) }
        case .change:
            notice = .membersChanged(
                try ConfigurationChange(decoding: record.body, kind: .change)
            )
        case .changes:
            notice = .membersChanged(
                try ConfigurationChange(decoding: record.body, kind: .changeV2)
            )
        case .incarnationBegun:
            notice = .incarnationBegun(try IncarnationBegun(decoding: record.body))
        case .lossAccepted: notice = .lossAccepted
        case .lost: break
        }
    }

    /// The group that it names where a log begins with it.
    var firstGroup: ReplicaGroup? {
        get throws(DecodeError) {
            if case .incarnationBegun(let begun) = notice { return begun.group }
            guard case .keyLogBegun(let begun)? = facts.first else { return nil }
            return try ReplicaGroup(decoding: begun.group)
        }
    }
}

extension RowFolder {
    /// Folds one record. Returns the replicas' group from it on, where it says something about that.
    @discardableResult
    package mutating func fold(_ input: FoldInput) throws -> ReplicaGroup? {
        var group: ReplicaGroup?
        switch input.notice {
        case .incarnationBegun(let begun):
            group = begun.group
            try goOn(aboveOutbox: begun.outboxAbove, keys: begun.keysAbove)
        case .membersChanged(let change):
            guard let row = try self.group() else {
                throw DecodeError.invalid("no Raft configuration precedes log entry \(input.index)")
            }
            var changed = try ReplicaGroup(decoding: row.group)
            // One that does not fit the members has no effect, on every replica alike.
            if let members = try? changed.members.applying(change) {
                changed.members = members
                group = changed
            }
        case .lossAccepted:
            let floor = numbersFloor(at: input.index)
            try goOn(aboveOutbox: floor, keys: floor)
        case nil: break
        }
        if let group { put(GroupRow(since: input.index, group: group.encoded)) }
        try fold(input.facts, at: input.index, term: input.term, clock: input.clock)
        return group
    }
}

extension LogEntry {
    /// Whether it travels without an envelope.
    var isBare: Bool {
        switch kind {
        case .change, .changes: true
        case .facts: body.isEmpty && !isBlank
        case .incarnationBegun, .lost, .lossAccepted: false
        }
    }

    /// The record of an entry: the same on every replica, for its header is in the chain.
    ///
    /// - Parameter previous: The clock of the record before it. An entry that travels bare, the
    ///   first of a term or a change of members, has none of its own and takes this one.
    package init(_ entry: Entry, after previous: HybridTimestamp) throws(DecodeError) {
        switch entry.kind {
        case .normal where entry.payload.isEmpty:
            self.init(term: entry.term, index: entry.index, clock: previous, body: [])
        case .normal, .members:
            self = try EntryEnvelope.decode(entry.payload, term: entry.term, index: entry.index)
            guard (entry.kind == .members) == (kind == .incarnationBegun) else {
                throw .invalid("the envelope type does not match the log entry type")
            }
        case .change, .changeV2:
            self.init(
                term: entry.term,
                index: entry.index,
                kind: entry.kind == .change ? .change : .changes,
                clock: previous,
                body: entry.payload
            )
        }
    }
}
