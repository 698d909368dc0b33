package import KeyValue
import MessageLog
import Partitions
import Platform
package import Primitives
import Projections
import RaftSnapshots
import Synchronization

/// The node's part in transferring and installing Raft snapshots.
extension Node {
    /// The number of generations of one partition from which no download begins.
    private static var generationsMax: Int { 128 }
    private static var progressMilliseconds: UInt64 { 5_000 }

    package var transferStatistics: TransferStatistics { transfers.statistics }

    /// Returns the events since the last call.
    package func takeTransferEvents() -> [(partition: PartitionID, event: TransferEvent)] {
        transfers.takeEvents()
    }

    /// Blocks until the node serves all partitions, and reports the downloads that it waits for.
    func awaitServing(_ progress: (String) -> Void) {
        let changed = Semaphore()
        let isServing = Mutex(false)
        whenServing {
            isServing.withLock { $0 = true }
            changed.signal()
        }
        var reportedBytes: UInt64 = 0
        while true {
            _ = changed.wait(
                until: MonotonicTime.now.adding(milliseconds: Self.progressMilliseconds)
            )
            if isServing.withLock({ $0 }) { return }
            for case (let partition, .failed(let reason)) in takeTransferEvents() {
                progress("cannot install the Raft snapshot of partition \(partition): \(reason)")
            }
            let bytes = transferStatistics.bytesReceived
            if bytes > reportedBytes { progress("downloaded \(bytes >> 20) MiB of Raft snapshots") }
            reportedBytes = bytes
        }
    }

    /// Makes the replica replace a corrupt Raft snapshot.
    ///
    /// - Parameter index: The index of the snapshot, or nil if its description is unreadable.
    func reportCorruptSnapshot(of partition: PartitionID, at index: LogIndex?, _ error: StoreError)
    {
        transfers.record(.corrupt(reason: error.message), in: partition)
        scheduler.inbox.put(.control { $0.discardCorruptSnapshot(of: partition, at: index) })
    }

    /// Returns a partition's log as stored in a view. Only its last entry is verified.
    func storedLog(_ partition: PartitionID, in view: Store.View) throws -> MessageLog {
        var settings = MessageLogSettings()
        settings.recoveryEntries = 1
        return try MessageLog.recover(partition, from: view, watermark: nil, settings: settings).log
    }

    /// Adds an empty generation for the rows of a Raft snapshot. Unless the snapshot is installed,
    /// the generation is deleted when the lease has ended or the node has restarted.
    func beginIncompleteGeneration(of partition: PartitionID) throws -> RowSpaceLeases.Lease {
        try shared.leases.changingGenerations {
            var generations = try RowGenerations(of: partition, in: stateStore)
            guard generations.layouts.count < Self.generationsMax else {
                throw TransferFailure(description: "earlier rows have not been deleted yet")
            }
            let space = RowSpace(partition, generations.begin(.incomplete))
            var batch = WriteBatch()
            if try !stateStore.rows(from: space.prefix, to: space.end, in: .state, limit: 1).isEmpty
            {
                batch.deleteRange(from: space.prefix, to: space.end, in: .state)
            }
            batch.put(RowGenerations.key(of: partition), generations.encoded, in: .state)
            try stateStore.write(batch, sync: false)
            return shared.leases.lease(space)
        }
    }
}

extension TransferThread {
    /// Performs the effects of a scheduler iteration: requests downloads, and directs readers to
    /// the rows of installed snapshots. Call it before the iteration's changes are published.
    func perform(_ output: SchedulerOutput, _ shared: NodeShared, _ state: some KeyValueStore) {
        for demand in output.snapshotDemands { inbox.put(.demand(demand)) }
        for loaded in output.installed {
            let (space, snapshot) = (loaded.space, loaded.snapshot)
            do {
                try shared.leases.changingGenerations {
                    let replaced = shared.spaces[space.partition]
                    shared.spaces.use(space)
                    shared.leases.retire(replaced)
                    // If a crash loses this write, startup loads the snapshot again.
                    var generations = try RowGenerations(of: space.partition, in: state)
                    generations.complete(space.generation, as: loaded.layout)
                    var batch = WriteBatch()
                    batch.put(
                        RowGenerations.key(of: space.partition),
                        generations.encoded,
                        in: .state
                    )
                    try state.write(batch, sync: false)
                }
            } catch { failed(error) }
            shared.recordApplied(1, bytes: Int(snapshot.byteCount))
            count { $0.installed += 1 }
            record(.installed(snapshot.index), in: space.partition)
        }
    }
}

extension LogRecovery {
    /// Deletes the Raft snapshots that have lost chunks or do not reach their logs, so that the
    /// replicas take new ones. It reads all snapshots.
    package func removeCorruptSnapshots(from store: some KeyValueStore) throws {
        let snapshots = RaftSnapshotStore(log)
        var batch = WriteBatch()
        for partition in try partitions() {
            do throws(StoreError) {
                guard let snapshot = try snapshots.current(partition) else { continue }
                for number in snapshot.chunks.indices {
                    _ = try snapshots.chunk(number, of: snapshot)
                }
                let base = (try? recover(partition))?.log.base.index ?? .zero
                if base <= snapshot.index { continue }
            } catch {
                guard error.code == .corruption else { throw error }
            }
            RaftSnapshotStore.removeAll(of: partition, into: &batch)
        }
        if !batch.isEmpty { try store.write(batch, sync: true) }
    }
}
