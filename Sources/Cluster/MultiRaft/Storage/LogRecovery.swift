package import KeyValue
package import MessageLog
import Partitions
package import Primitives
package import Projections
import Raft

/// A reader that recovers and validates the log of each partition.
///
/// Node startup and the offline tools for a stopped node share it, so that their results never
/// differ.
package struct LogRecovery<Log: KeyValueReader, Rows: KeyValueReader>: Sendable {
    package let log: Log
    package let rows: Rows
    /// The durability watermark from before this start, or nil if it is missing.
    package let watermark: DurabilityWatermark?
    package var settings = MessageLogSettings()
    /// The state store layout. Rows with another layout are treated as absent.
    package let layout: RowLayout

    package init(
        log: Log,
        rows: Rows,
        watermark: DurabilityWatermark?,
        release: Release = .current
    ) {
        layout = release.layout
        self.log = log
        self.rows = rows
        self.watermark = watermark
    }

    package func recover(_ partition: PartitionID) throws -> RecoveredLog {
        try MessageLog.recover(
            partition,
            from: log,
            watermark: watermark?.expectation(for: partition),
            applied: applied(partition),
            settings: settings
        )
    }

    /// Reads and checks the whole log of one partition.
    package func examine(
        _ partition: PartitionID,
        progress: (LogIndex) -> Void = { _ in }
    ) throws -> LogExamination {
        try recover(partition).examine(
            watermark: watermark?.expectation(for: partition),
            applied: applied(partition),
            progress: progress
        )
    }

    /// Returns the last index that has been applied to the state store.
    package func applied(_ partition: PartitionID) throws -> LogIndex {
        try reader(partition)?.applied?.index ?? .zero
    }

    /// Returns nil if the partition has no rows with this layout.
    private func reader(_ partition: PartitionID) throws -> StateReader? {
        let generations = try RowGenerations(of: partition, in: rows)
        guard let generation = generations.generation(of: layout) else { return nil }
        return StateReader(RowSpace(partition, generation), rows)
    }

    /// Returns the partitions that appear in the log store or in the watermark, in order.
    package func partitions() throws -> [PartitionID] {
        let stored = try MessageLog.partitions(in: log)
        return Set(stored + (watermark?.entries.map(\.partition) ?? [])).sorted()
    }

    /// Returns the logs that fail validation against the watermark. Only the tail of each log is
    /// checked.
    package func findings() throws -> [LogFinding] {
        try partitions().compactMap { partition in
            let result = try recover(partition).checkResult
            return result == .clean ? nil : LogFinding(partition: partition, result: result)
        }
    }

    /// Reconstructs the identity of a log that has lost it, from its rows, its first entry or this
    /// node's other partitions. Returns nil if none of them provides it.
    package func identity(of partition: PartitionID) throws -> LogIdentity? {
        guard let group = try likelyGroup(of: partition) else { return nil }
        // A loss can only be accepted if there is no other replica.
        let replica = group.members.voters.first ?? Bootstrap.firstReplica
        return LogIdentity(replica: replica, beginning: TimelineBegun(group).encoded)
    }

    /// Returns whether other nodes have replicas of this node's partitions. If they do, a loss must
    /// not be accepted, because the replacement entries would be mistaken for theirs.
    ///
    /// Some partitions may have lost their membership data. Every node holds all partitions, so one
    /// partition that lists other nodes decides for all.
    package func isReplicatedElsewhere() throws -> Bool {
        try Set(partitions() + [.control, .keys]).contains(where: isReplicatedElsewhere)
    }

    /// Returns whether another node has a replica of the partition, as a voter or as a learner.
    package func isReplicatedElsewhere(_ partition: PartitionID) throws -> Bool {
        guard let group = try likelyGroup(of: partition) else { return false }
        let nodes = Set(group.members.members.map(\.node))
        let stored = try recover(partition).log.hardState.replica
        let own = max(stored, watermark?.entry(for: partition)?.hardState.replica ?? .none)
        return own == .none ? nodes.count > 1 : nodes.contains { $0 != own.node }
    }

    private func likelyGroup(of partition: PartitionID) throws -> ReplicaGroup? {
        if let known = try group(of: partition) { return known }
        for other in try MessageLog.partitions(in: log) {
            if let known = try group(of: other) { return known }
        }
        return nil
    }

    /// Returns a partition's replica group, from its rows or its first log entry, with the later
    /// membership changes in the log applied.
    func group(of partition: PartitionID) throws -> ReplicaGroup? {
        let log = try recover(partition).log
        let row = try reader(partition)?.group
        let known = try row.map { try ReplicaGroup(decoding: $0.group) }
        guard var group = known ?? (try? ReplicaGroup(beginning: log)) else { return nil }
        var index = max(try applied(partition).next, log.firstIndex)
        while index <= log.lastIndex {
            // Corrupt entries are skipped.
            if let record = try? log.record(at: index).entry, record.kind != .facts {
                switch try? ApplyInput(record).controlChange {
                case .membersChanged(let change):
                    group.members = (try? group.members.applying(change)) ?? group.members
                case .timelineBegun(let begun): group = begun.group
                case .lossAccepted, nil: break
                }
            }
            index = index.next
        }
        return group
    }

    /// Returns whether the rows are behind the start of a log that other nodes also hold. Startup
    /// loads intact Raft snapshots first, so the snapshot is then corrupt or missing.
    func needsSnapshotFromPeers(_ log: MessageLog) throws -> Bool {
        let partition = log.partition
        guard partition != .keys, try applied(partition) < log.base.index else { return false }
        return try isReplicatedElsewhere()
    }

    /// Returns whether the node must not use this log.
    ///
    /// That is the case if the tail was lost, or if a corrupt entry that no other node has must
    /// still be applied. A last entry that follows a corrupt entry cannot be verified either. If
    /// other nodes have the log, discarding it is safer than using a wrong tail.
    package func isUnusable(_ found: RecoveredLog) throws -> Bool {
        let partition = found.log.partition
        switch found.checkResult {
        case .clean: return false
        case .durabilityViolation: return true
        case .corruptEntries(let indexes):
            let last = indexes.last ?? .zero
            let applied = try applied(partition)
            guard try isReplicatedElsewhere(partition) else { return last > applied }
            // Without rows, only the first entry identifies the members.
            let membersUnknown =
                applied < found.log.firstIndex && indexes.first == found.log.firstIndex
            return membersUnknown || last.next == found.log.lastIndex
        }
    }
}
