package import KeyValue
import Keyspace
package import MessageLog
import Partitions
package import Primitives
package import Projections
import Raft

/// How each partition's log is found and judged: by a node that starts, and by an operator who
/// looks at a stopped one. One place, so that the two never differ.
package struct LogRecovery<Log: KeyValueReader, Rows: KeyValueReader>: Sendable {
    package let log: Log
    package let rows: Rows
    /// As it was before this start; nil when it is gone.
    package let mark: Mark?
    package var settings = MessageLogSettings()
    /// Of the rows: others are as good as none.
    package var layout = RowLayout.current

    package init(log: Log, rows: Rows, mark: Mark?) {
        self.log = log
        self.rows = rows
        self.mark = mark
    }

    package func recover(_ partition: PartitionID) throws -> RecoveredLog {
        try MessageLog.recover(
            partition,
            from: log,
            mark: mark?.expectation(for: partition),
            applied: applied(partition),
            settings: settings
        )
    }

    /// Reads all of one partition's log.
    package func examine(
        _ partition: PartitionID,
        progress: (LogIndex) -> Void = { _ in }
    ) throws -> LogExamination {
        try recover(partition).examine(
            mark: mark?.expectation(for: partition),
            applied: applied(partition),
            progress: progress
        )
    }

    /// The last index whose rows are stored.
    package func applied(_ partition: PartitionID) throws -> LogIndex {
        try reader(partition)?.applied?.index ?? .zero
    }

    /// Nil where there are no rows of this layout.
    private func reader(_ partition: PartitionID) throws -> StateReader? {
        let generations = try RowGenerations(of: partition, in: rows)
        guard let generation = generations.generation(of: layout) else { return nil }
        return StateReader(RowSpace(partition, generation), rows)
    }

    /// The partitions of which something is stored or was promised, in order.
    package func partitions() throws -> [PartitionID] {
        let stored = try MessageLog.partitions(in: log)
        return Set(stored + (mark?.entries.map(\.partition) ?? [])).sorted()
    }

    /// The logs that are not as they were promised. Only their ends are looked at.
    package func findings() throws -> [LogFinding] {
        try partitions().compactMap { partition in
            let verdict = try recover(partition).verdict
            return verdict == .clean ? nil : LogFinding(partition: partition, verdict: verdict)
        }
    }

    /// Whose log it is, for one that lost what said so: by its rows, by its first record, or as other
    /// partitions of this node begin. Nil when nothing says it.
    package func identity(of partition: PartitionID) throws -> LogIdentity? {
        guard let group = try likelyGroup(of: partition) else { return nil }
        // A loss can be accepted only where there is no other replica.
        let replica = group.members.voters.first ?? Founding.firstReplica
        return LogIdentity(replica: replica, beginning: IncarnationBegun(group).encoded)
    }

    /// Whether other nodes hold the same partitions. Nobody may give up what they hold: records that take the
    /// place of lost ones would pass for theirs.
    ///
    /// What says so may be lost in some partitions, and nodes hold all of them (architecture 2.11). So one
    /// that knows of others speaks for all.
    package func isHeldElsewhere() throws -> Bool {
        try Set(partitions() + [.control, .keys]).contains(where: isHeldElsewhere)
    }

    /// Whether others have a replica of a partition, also where they only learn.
    package func isHeldElsewhere(_ partition: PartitionID) throws -> Bool {
        guard let group = try likelyGroup(of: partition) else { return false }
        let nodes = Set(group.members.members.map(\.node))
        let stored = try recover(partition).log.hardState.replica
        let own = max(stored, mark?.entry(for: partition)?.hardState.replica ?? .none)
        return own == .none ? nodes.count > 1 : nodes.contains { $0 != own.node }
    }

    private func likelyGroup(of partition: PartitionID) throws -> ReplicaGroup? {
        if let known = try group(of: partition) { return known }
        for other in try MessageLog.partitions(in: log) {
            if let known = try group(of: other) { return known }
        }
        return nil
    }

    /// Who holds copies of a partition, by its rows or by the beginning of its log, and by the changes
    /// that follow in the log.
    func group(of partition: PartitionID) throws -> ReplicaGroup? {
        let log = try recover(partition).log
        let row = try reader(partition)?.group
        let known = try row.map { try ReplicaGroup(decoding: $0.group) }
        guard var group = known ?? (try? ReplicaGroup(beginning: log)) else { return nil }
        var index = max(try applied(partition).next, log.firstIndex)
        while index <= log.lastIndex {
            // What is damaged says nothing.
            if let record = try? log.record(at: index).entry, record.kind != .facts {
                switch try? FoldInput(record).notice {
                case .membersChanged(let change):
                    group.members = (try? group.members.applying(change)) ?? group.members
                case .incarnationBegun(let begun): group = begun.group
                case .lossAccepted, nil: break
                }
            }
            index = index.next
        }
        return group
    }

    /// Whether a node must not go on with this log: its end was lost, or its rows must still be folded across
    /// a damaged record that nobody else has. Behind a damaged record, nothing vouches for the end either:
    /// where others have it, none is better than a wrong one.
    package func stops(_ found: RecoveredLog) throws -> Bool {
        let partition = found.log.partition
        switch found.verdict {
        case .clean: return false
        case .amnesia: return true
        case .hole(let indexes):
            let last = indexes.last ?? .zero
            let applied = try applied(partition)
            guard try isHeldElsewhere(partition) else { return last > applied }
            // Where there are no rows, the first record alone says who the members are.
            let isNameless = applied < found.log.firstIndex && indexes.first == found.log.firstIndex
            return isNameless || last.next == found.log.lastIndex
        }
    }
}
