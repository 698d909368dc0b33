package import KeyValue
package import MessageLog
package import Primitives
package import Raft
import RaftSnapshots

/// An adapter through which Raft reads and writes a partition's `MessageLog`, so that one stored
/// log serves both purposes.
package struct ReplicaLog: LogReader, Sendable {
    package var log: MessageLog
    /// The membership at the applied index, which a Raft snapshot would carry.
    package var configuration: VoterConfiguration
    /// The partition's current Raft snapshot, or nil if it has none or the stored one is unusable.
    var currentSnapshot: RaftSnapshot?

    package init(_ log: MessageLog, configuration: VoterConfiguration) {
        self.log = log
        self.configuration = configuration
    }

    package var firstIndex: LogIndex { log.firstIndex }
    package var lastIndex: LogIndex { log.lastIndex }

    package func term(at index: LogIndex) -> TermLookup {
        switch log.term(at: index) {
        case .term(let term): .term(term)
        case .compacted: .compacted
        case .unavailable: .unavailable
        case .corrupt: .faulty
        }
    }

    package func entries(
        _ range: Range<LogIndex>,
        maxBytes: Int
    ) throws(LogReadError) -> [Entry] {
        do throws(LogError) {
            return try log.entries(range, maxBytes: maxBytes).map(Self.entry)
        } catch {
            switch error {
            case .compacted: throw .compacted
            case .corrupt(_, let index, _), .unsupported(_, let index, _): throw .faulty(index)
            case .beyondEnd, .refused, .store: throw .faulty(range.lowerBound)
            }
        }
    }

    package func isInMemory(_ index: LogIndex) -> Bool { log.isCached(index) }

    /// Whether corruption prevents this replica from leading, because a leader must be able to send
    /// every entry. In a single-member group, a corrupt entry blocks only the operations that need
    /// it.
    package var isCorrupt: Bool { !log.corruptIndexes.isEmpty && configuration.members.count > 1 }

    /// Returns the Raft snapshot to offer to a follower, or `nil` if there is none.
    ///
    /// The remaining entries of the key partition restate its whole state. A replica that missed
    /// trimmed entries of that partition therefore needs no rows, and continues from the start of
    /// the log.
    package func snapshot() -> SnapshotMetadata? {
        guard log.partition == .keys else {
            guard let current = currentSnapshot, current.index >= log.base.index else { return nil }
            let offer = SnapshotOffer(
                tail: current.tail,
                digest: current.digest,
                committed: log.committed
            )
            return SnapshotMetadata(
                index: current.index,
                term: current.tail.term,
                configuration: configuration,
                context: offer.withVersion()
            )
        }
        guard log.base.index > .zero else { return nil }
        return SnapshotMetadata(
            index: log.base.index,
            term: log.base.term,
            configuration: configuration,
            context: log.base.row
        )
    }

    private static func entry(_ stored: LogEntry) -> Entry {
        let kind: EntryKind
        switch stored.kind {
        case .change: kind = .change
        case .changes: kind = .changeV2
        case .timelineStarted: kind = .members
        case .facts, .lost, .lossAccepted: kind = .normal
        }
        return Entry(
            term: stored.term,
            index: stored.index,
            kind: kind,
            payload: stored.isBare
                ? stored.body
                : EntryEnvelope.encode(kind: stored.kind, clock: stored.clock, body: stored.body)
        )
    }

    /// Adds the snapshot, hard state and entries of an append task to `batch`.
    package mutating func write(
        _ task: AppendTask,
        replica: ReplicaID,
        into batch: inout WriteBatch
    ) throws {
        if let snapshot = task.snapshot {
            log.reset(to: try LogTail(row: snapshot.context), into: &batch)
        }
        if let hard = task.hardState {
            #if PLANTED_BUGS
            var hard = hard
            if PlantedBug.voteNotStored.isActive { hard.vote = .none }
            #endif
            log.noteCommitted(hard.commit)
            log.setHardState(
                term: hard.term,
                vote: hard.vote,
                replica: replica,
                into: &batch
            )
        }
        guard let first = task.entries.first else { return }
        var clock = try log.tail(at: first.index.previous).clock
        var records: [LogEntry] = []
        records.reserveCapacity(task.entries.count)
        for entry in task.entries {
            let record = try LogEntry(entry, of: log.partition, after: clock)
            clock = record.clock
            records.append(record)
        }
        try log.append(records, into: &batch)
    }
}
