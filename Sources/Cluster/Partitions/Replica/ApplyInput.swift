package import Homeserver
package import MessageLog
package import Primitives
import Projections
package import Raft

/// A log entry decoded for applying: its facts, its timestamp, and its effect on the partition's
/// replica group.
///
/// This is the only place that interprets an entry. Replicas, `warbler rebuild` and tests all use
/// it, because state stores that diverge after applying the same log are the worst possible fault.
package struct ApplyInput: Sendable {
    /// The content of an entry that is not a homeserver fact.
    package enum ControlChange: Sendable {
        case timelineBegun(TimelineBegun)
        case membersChanged(ConfigurationChange)
        /// The loss of other entries was accepted.
        case lossAccepted
    }

    package var index: LogIndex
    package var term: Term
    package var clock: HybridTimestamp
    package var facts: [Fact] = []
    package var controlChange: ControlChange?

    /// Creates an input for the leader that produced the facts and so need not decode them.
    init(_ facts: [Fact], at id: EntryID, clock: HybridTimestamp) {
        index = id.index
        term = id.term
        self.clock = clock
        self.facts = facts
    }

    /// Decodes a log entry. A blank entry and the first entry of a term have no content and only
    /// consume their index.
    package init(_ record: LogEntry) throws(DecodeError) {
        index = record.index
        term = record.term
        clock = record.clock
        switch record.kind {
        case .facts: if !record.body.isEmpty { facts = try EntryBody.decode(record.body[...]) }
        case .change:
            controlChange = .membersChanged(
                try ConfigurationChange(decoding: record.body, kind: .change)
            )
        case .changes:
            controlChange = .membersChanged(
                try ConfigurationChange(decoding: record.body, kind: .changeV2)
            )
        case .timelineStarted:
            controlChange = .timelineBegun(try TimelineBegun(decoding: record.body))
        case .lossAccepted: controlChange = .lossAccepted
        case .lost: break
        }
    }

    /// Decodes an intact log entry for a node that runs `release`.
    ///
    /// The cluster's feature level is irrelevant here: a data partition can commit an entry of a
    /// new level before this node's control partition has applied that level.
    ///
    /// - Throws: `UnsupportedFormat` if the entry needs a later release, and `DecodeError` if it is
    ///   malformed.
    package init(_ record: LogEntry, of partition: PartitionID, for release: Release) throws {
        do throws(DecodeError) {
            try self.init(record)
            #if TEST_FEATURE_LEVEL
            // A test build can decode facts that the release it imitates does not know.
            if let fact = facts.first(where: { $0.requiredLevel > release.levels.upperBound }) {
                throw .unknownKind(UInt64(type(of: fact.payload).kind))
            }
            #endif
        } catch { throw error.classified(record.index, of: partition) }
        for case .featureLevelSet(let fact) in facts where fact.level > release.levels.upperBound {
            throw UnsupportedFormat(
                "Log entry \(index) of partition \(partition) raises the cluster to feature level "
                    + "\(fact.level), which release \(release.version) does not support"
            )
        }
    }

    /// The restart after the loss of a region that this entry records, if any.
    package var restart: TimelineBegun.Restart? {
        if case .timelineBegun(let begun) = controlChange { begun.restart } else { nil }
    }

    /// The replica group that this entry defines if it is the first of a log.
    var firstGroup: ReplicaGroup? {
        get throws(DecodeError) {
            if case .timelineBegun(let begun) = controlChange { return begun.group }
            guard case .keyLogBegun(let begun)? = facts.first else { return nil }
            return try ReplicaGroup(decoding: begun.group)
        }
    }
}

extension DecodeError {
    /// Returns an `UnsupportedFormat` if a log entry has an unknown kind or version, and otherwise
    /// this error.
    fileprivate func classified(_ index: LogIndex, of partition: PartitionID) -> any Error {
        UnsupportedFormat(self, in: "Log entry \(index) of partition \(partition)") ?? self
    }
}

extension Projector {
    /// Applies one entry. Returns the new replica group if the entry changes it.
    @discardableResult
    package mutating func apply(_ input: ApplyInput) throws -> ReplicaGroup? {
        var group: ReplicaGroup?
        switch input.controlChange {
        case .timelineBegun(let begun):
            group = begun.group
            if let restart = begun.restart {
                try recordRestart(
                    PartitionRestart(
                        number: restart.number,
                        cut: restart.cut,
                        index: input.index,
                        time: input.clock.wallTime,
                        keyIDsBelow: begun.keysAbove
                    )
                )
            } else if partition == .control {
                try skipPendingRestarts()
            }
            try resumeNumbering(aboveOutbox: begun.outboxAbove, keys: begun.keysAbove)
        case .membersChanged(let change):
            guard let row = try self.group() else {
                throw DecodeError.invalid("no Raft configuration precedes log entry \(input.index)")
            }
            var changed = try ReplicaGroup(decoding: row.group)
            // A change that is invalid for the current members has no effect, on all replicas
            // alike.
            if let members = try? changed.members.applying(change) {
                changed.members = members
                group = changed
            }
        case .lossAccepted:
            let floor = numbersFloor(at: input.index)
            try resumeNumbering(aboveOutbox: floor, keys: floor)
        case nil: break
        }
        if let group { put(GroupRow(since: input.index, group: group.encoded)) }
        try apply(input.facts, at: input.index, term: input.term, clock: input.clock)
        return group
    }
}

extension LogEntry {
    /// Whether the entry is replicated without an envelope.
    var isBare: Bool {
        switch kind {
        case .change, .changes: true
        case .facts: body.isEmpty
        case .timelineStarted, .lost, .lossAccepted: false
        }
    }

    /// Converts a Raft entry like `init(_:after:)`, but throws `UnsupportedFormat` if its envelope
    /// has an unknown kind or version.
    init(_ entry: Entry, of partition: PartitionID, after previous: HybridTimestamp) throws {
        do throws(DecodeError) { try self.init(entry, after: previous) } catch {
            throw error.classified(entry.index, of: partition)
        }
    }

    /// Converts a Raft entry to a log entry. The result must be identical on every replica, because
    /// its header is part of the hash chain.
    ///
    /// - Parameter previous: The timestamp of the preceding entry. An entry without an envelope
    ///   (the first of a term, or a membership change) has no timestamp of its own and takes this
    ///   one.
    package init(_ entry: Entry, after previous: HybridTimestamp) throws(DecodeError) {
        switch entry.kind {
        case .normal where entry.payload.isEmpty:
            self.init(term: entry.term, index: entry.index, clock: previous, body: [])
        case .normal, .members:
            self = try EntryEnvelope.decode(entry.payload, term: entry.term, index: entry.index)
            guard (entry.kind == .members) == (kind == .timelineStarted) else {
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
