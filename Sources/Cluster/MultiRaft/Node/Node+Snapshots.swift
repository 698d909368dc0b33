import KeyValue
import MessageLog
import Partitions
package import Primitives
package import Projections
import RaftSnapshots

/// Starts partitions from their Raft snapshots, and tells the scheduler what backups still need.
extension Node {
    /// The layout of this node's rows.
    package var layout: RowLayout { settings.layout }

    /// Whether the node neither takes Raft snapshots nor truncates the logs behind them,
    /// because it has a new row layout and the upgrade has not been finalized.
    package var snapshotsPaused: Bool { layout.level > featureLevel }

    /// Returns the rows of a partition that the node keeps for a rollback, if there are any.
    package func rollbackRows(
        of partition: PartitionID
    ) throws -> (rows: StateReader, layout: RowLayout)? {
        // The view comes first, because finalization deletes the rows.
        let (view, previous) = (
            stateStore.view(), RowLayout(at: settings.release.levels.lowerBound)
        )
        guard snapshotsPaused, partition.hasRaftSnapshots,
            let generation = try RowGenerations(of: partition, in: view).generation(of: previous)
        else { return nil }
        return (StateReader(RowSpace(partition, generation), view), previous)
    }

    /// Returns whether the start will build all rows again, beside those of another layout.
    package func needsSecondGeneration() throws -> Bool {
        let layouts = try map.shipped.flatMap {
            try RowGenerations(of: $0, in: stateStore).layouts.map(\.layout)
        }
        return !layouts.contains(layout) && layouts.contains { $0 != .incomplete }
    }

    /// Reports, for each partition, the last index that no backup target needs any more. All
    /// nodes keep the later entries, for a limited time. Repeat the call every few seconds, because
    /// the message to the other nodes can be lost.
    package func reportShipped(_ ends: [PartitionID: LogIndex]) {
        scheduler.inbox.put(.input(.shipped(ShippedEnds(ends), isLocal: true)))
    }

    /// Returns a partition's current snapshot, or nil if it is missing or corrupt. The replica
    /// then asks its leader for a new one.
    func usableSnapshot(of partition: PartitionID) throws -> RaftSnapshot? {
        try ignoringCorruption { try RaftSnapshotStore(logStore).current(partition) }
    }

    /// Loads the rows of each partition whose log alone cannot bring its rows up to date.
    ///
    /// A partition with a corrupt snapshot is left as it is, and the check of its log then reports
    /// it as lost.
    ///
    /// - Parameter usesThreads: Whether to load several partitions at once.
    /// - Throws: `UnsupportedFormat`, before any row is changed.
    func loadRowsFromSnapshots(usesThreads: Bool, _ progress: (String) -> Void) throws {
        let partitions = try map.shipped.filter(needsRowsFromSnapshot)
        guard !partitions.isEmpty else { return }
        progress("loading \(partitions.count) partitions from their Raft snapshots")
        let spaces = try assignRowSpaces(partitions) { _ in }
        let load: @Sendable (PartitionID) throws -> Void = { [self] in
            try loadRows(into: spaces[$0])
        }
        if usesThreads { try inParallel(partitions, load) } else { try partitions.forEach(load) }
        try stateStore.flush(wait: false)
    }

    private func needsRowsFromSnapshot(_ partition: PartitionID) throws -> Bool {
        let store = RaftSnapshotStore(logStore)
        let found = try ignoringCorruption {
            try store.checkFormat(of: partition, against: layout)
            return try store.current(partition)
        }
        guard let snapshot = found else { return false }
        var recovery = LogRecovery(
            log: logStore,
            rows: stateStore,
            watermark: nil,
            release: settings.release
        )
        recovery.settings.recoveryEntries = 1
        let applied = try recovery.applied(partition)
        guard applied < snapshot.index else { return false }
        return try applied == .zero || applied < recovery.recover(partition).log.base.index
    }

    /// Replaces the rows in `space` with those of the partition's current snapshot. Does nothing if
    /// there is no intact snapshot.
    func loadRows(into space: RowSpace) throws {
        guard let snapshot = try usableSnapshot(of: space.partition) else { return }
        let store = RaftSnapshotStore(logStore)
        if try space.isUsed(in: stateStore) {
            // If the snapshot is corrupt, the outdated rows are the only copy of most of the data.
            let isIntact = try ignoringCorruption {
                for number in snapshot.chunks.indices { _ = try store.chunk(number, of: snapshot) }
                return true
            }
            guard isIntact == true else { return }
        }
        let isLoaded = try ignoringCorruption {
            try store.load(snapshot, into: space, of: stateStore, as: layout)
            return true
        }
        guard isLoaded == nil else { return }
        // A replay from the first entry, or a new replica, must find no rows.
        var batch = WriteBatch()
        batch.deleteRange(from: space.prefix, to: space.end, in: .state)
        try stateStore.write(batch, sync: false)
    }

    /// Deletes the chunks of the snapshots that were being written or received when the node last
    /// stopped.
    func discardIncompleteSnapshots() throws {
        var batch = WriteBatch()
        for partition in map.shipped {
            _ = try ignoringCorruption {
                try RaftSnapshotStore(logStore).discardIncomplete(of: partition, into: &batch)
                return true
            }
        }
        if !batch.isEmpty { try logStore.write(batch, sync: true) }
    }

    private func ignoringCorruption<Value>(_ body: () throws -> Value?) throws -> Value? {
        do {
            return try body()
        } catch let error as StoreError where error.code == .corruption {
            return nil
        }
    }
}
