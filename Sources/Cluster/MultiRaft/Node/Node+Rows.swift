import KeyValue
import Partitions
import Primitives
import Projections
import RaftSnapshots
import Synchronization

/// The selection and removal of state store generations. See `RowGenerations`.
extension Node {
    /// Finds the row spaces that have this node's layout. A partition without one gets a new
    /// generation, and its log is then replayed from the first entry.
    ///
    /// - Parameter isNewReplica: Whether the replicas start empty. The rows of their predecessors
    ///   are retained until the new rows are complete.
    func assignRowSpaces(
        _ partitions: [PartitionID],
        isNewReplica: Bool = false,
        _ progress: (String) -> Void
    ) throws -> RowSpaces {
        var spaces = RowSpaces()
        var batch = WriteBatch()
        var replayedCount = 0
        var replacesRows = false
        for partition in partitions {
            var generations = try RowGenerations(of: partition, in: stateStore)
            // After a rollback, these rows would be ahead of the new replica's log.
            if isNewReplica, generations.invalidateLayouts(otherThan: layout) {
                batch.put(RowGenerations.key(of: partition), generations.encoded, in: .state)
                replacesRows = true
            }
            if generations.layouts.contains(where: { ![layout, .incomplete].contains($0.layout) }) {
                shared.leases.hasOtherLayouts.store(true, ordering: .relaxed)
            }
            if let generation = generations.generation(of: settings.layout) {
                let space = RowSpace(partition, generation)
                let isLeftOver = try isNewReplica && space.isUsed(in: stateStore)
                if !isLeftOver {
                    spaces.use(space)
                    continue
                }
                replacesRows = true
            } else if !generations.layouts.isEmpty {
                replayedCount += 1
            }
            let space = RowSpace(partition, generations.begin(settings.layout))
            // An abandoned generation may have had the same number. A range deletion slows down all
            // later reads, so it is only issued if rows exist.
            let leftovers = try stateStore.rows(
                from: space.prefix,
                to: space.end,
                in: .state,
                limit: 1
            )
            if !leftovers.isEmpty {
                batch.deleteRange(from: space.prefix, to: space.end, in: .state)
            }
            batch.put(RowGenerations.key(of: partition), generations.encoded, in: .state)
            spaces.use(space)
        }
        if !batch.isEmpty { try stateStore.write(batch, sync: false) }
        // Without the flush, rows that are older than the new log could be mistaken for its rows
        // after a crash.
        if replacesRows { try stateStore.flush(wait: true) }
        if replayedCount > 0 {
            progress(
                "replaying \(replayedCount) partitions because the state store format has changed"
            )
        }
        return spaces
    }

    /// Deletes replaced generations, after flushing the generations in use to disk. The rows that a
    /// rollback would continue are kept.
    ///
    /// The call blocks while files are rewritten, and does nothing if there are no replaced
    /// generations. Unfinished work is resumed at the next start. Calls must not overlap.
    ///
    /// - Returns: The number of partitions that had a replaced generation.
    @discardableResult
    package func dropOldRows() throws -> Int {
        try drop(map.groups.flatMap { try oldRowSpaces(of: $0) })
    }

    /// Like `dropOldRows`, for the generations that have become obsolete since the last call,
    /// through Raft snapshots, new replicas or finalization.
    package func dropReplacedRows() throws {
        if !snapshotsPaused, shared.leases.hasOtherLayouts.exchange(false, ordering: .relaxed) {
            shared.leases.noteOldRows()
        }
        guard shared.leases.takeHasOldRows() else { return }
        do {
            _ = try drop(
                map.groups.flatMap {
                    try oldRowSpaces(of: $0, onlyOtherLayouts: !$0.hasRaftSnapshots)
                }
            )
        } catch {
            shared.leases.noteOldRows()
            throw error
        }
    }

    private func oldRowSpaces(
        of partition: PartitionID,
        onlyOtherLayouts: Bool = false
    ) throws -> [RowSpace] {
        try shared.leases.changingGenerations {
            let generations = try RowGenerations(of: partition, in: stateStore)
            // Old rows of the key partition would preserve destroyed keys. A rollback rebuilds that
            // partition from its log, which restates all keys.
            let keepsRows = snapshotsPaused && partition != .keys
            let kept =
                keepsRows
                ? generations.generation(of: RowLayout(at: settings.release.levels.lowerBound))
                : nil
            return generations.layouts.compactMap { each -> RowSpace? in
                let space = RowSpace(partition, each.generation)
                if each.generation == kept || onlyOtherLayouts && each.layout == layout {
                    return nil
                }
                // A partition with a corrupt log cannot be replayed yet, so its old rows are the
                // only copy.
                guard space != shared.spaces[partition], !shared.leases.isLeased(space),
                    each.layout == .incomplete || isServed(partition)
                else { return nil }
                return space
            }
        }
    }

    private func drop(_ replaced: [RowSpace]) throws -> Int {
        guard !replaced.isEmpty else { return 0 }
        // The replacement rows must be durable first.
        try flush()
        var ranges = WriteBatch()
        for space in replaced { ranges.deleteRange(from: space.prefix, to: space.end, in: .state) }
        try stateStore.write(ranges, sync: false)
        try stateStore.flush(wait: true)
        for space in replaced {
            // No further writes go to this range, so automatic compaction would never remove its
            // files.
            try stateStore.compactRange(
                from: space.prefix,
                to: space.end,
                in: .state,
                bottommost: false
            )
            // Generations may have been added in the meantime, so the list is read again.
            try shared.leases.changingGenerations {
                var generations = try RowGenerations(of: space.partition, in: stateStore)
                generations.remove(space.generation)
                var batch = WriteBatch()
                batch.put(RowGenerations.key(of: space.partition), generations.encoded, in: .state)
                try stateStore.write(batch, sync: false)
            }
            scheduler.inbox.put(.control { $0.noteDeletedRows(of: space.partition) })
        }
        return Set(replaced.map(\.partition)).count
    }
}
