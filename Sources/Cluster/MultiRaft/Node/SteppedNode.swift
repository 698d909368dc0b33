package import KeyValue
package import MessageLog
package import Partitions
package import Primitives
import Projections
import Synchronization

/// A single-threaded driver for a node, whose owner decides when each loop takes a step and
/// controls the time.
///
/// It runs the same code as the threads do. A simulation can therefore run many nodes, crash them
/// between any two steps, and replay the whole run from a seed.
///
/// Do not call blocking methods of `Node` on a stepped node.
package final class SteppedNode<Store: KeyValueStore> {
    package let node: Node<Store>
    package let findings: [LogFinding]
    private let scheduler: SchedulerLoop<Store>
    private var storage = StorageOrder()
    private var liveness: LivenessLoop
    private var transfers: TransferLoop<Store>
    private var livenessInputs: [LivenessInput] = []
    private var items: [SchedulerItem] = []
    private var batches: [LogBatch] = []

    /// Recovers the stored state and opens a replica of every partition.
    ///
    /// - Parameter serving: Called once, during a pass, when the node serves all partitions.
    package init(
        _ node: Node<Store>,
        watermark: DurabilityWatermark?,
        willBegin: ([WatermarkEntry]) throws -> Void = { _ in },
        serving: @escaping @Sendable (Result<Void, any Error>) -> Void = { _ in }
    ) throws {
        self.node = node
        let stored = try node.recover(watermark: watermark, willBegin: willBegin) { _ in }
        findings = stored.findings
        scheduler = node.loop(floor: stored.floor)
        liveness = node.livenessLoop(stored)
        transfers = TransferLoop(node)
        try node.open(stored) { _ in }
        node.whenServing { serving(Result { try node.beginServing() }) }
    }

    /// Simulates a crash: in-flight requests never complete.
    package func abandon() { node.shared.abandonAll() }

    // MARK: Scheduler

    /// The time at which the scheduler next has work, or `.zero` if it has work now.
    package var due: MonotonicTime {
        let hasTasks =
            !node.catchUp.inbox.isEmpty || !node.transfers.inbox.isEmpty
            || !node.snapshotThread.inbox.isEmpty
        return node.scheduler.inbox.isEmpty && !hasTasks ? scheduler.due : .zero
    }

    /// Runs one scheduler pass over all queued inputs. Throws any error that would terminate the
    /// process.
    package func pass() throws {
        var transferItems: [TransferThread.Item] = []
        _ = node.transfers.inbox.take(into: &transferItems, until: .zero)
        try transfers.pass(transferItems)
        try node.dropReplacedRows()
        // Read results are queued after the inputs that arrived since the reads were requested,
        // because those inputs can make the results obsolete.
        var reads: [LogRead] = []
        _ = node.catchUp.inbox.take(into: &reads, until: .zero)
        for read in reads { node.scheduler.inbox.put(.input(read.run())) }
        var tasks: [SnapshotTask] = []
        _ = node.snapshotThread.inbox.take(into: &tasks, until: .zero)
        for task in tasks { node.scheduler.inbox.put(.input(task.run())) }
        items.removeAll(keepingCapacity: true)
        _ = node.scheduler.inbox.take(into: &items, until: .zero)
        _ = try scheduler.pass(items)
    }

    /// Writes a row as if the next entry of a partition had changed it on this node only.
    package func writeWrongRow(_ key: [UInt8], _ value: [UInt8], in partition: PartitionID) throws {
        var batch = WriteBatch()
        batch.put(key, value, in: .state)
        try node.stateStore.write(batch, sync: false)
        node.scheduler.inbox.put(.control { $0.addToNextEntry(key, value, of: partition) })
    }

    /// Returns the status of every replica, in partition order.
    package func partitionStatuses() -> [PartitionStatus] { scheduler.partitionStatuses() }
    package func clusterStatus() -> ClusterStatus? { scheduler.clusterStatus() }
    package func handoverProgress() -> HandoverProgress { scheduler.handoverProgress() }

    // MARK: Liveness

    /// The time at which the liveness loop next has work: `.zero` for now, or `.distantFuture` for
    /// never.
    package var livenessDue: MonotonicTime { node.liveness.inbox.isEmpty ? liveness.due : .zero }

    /// Runs one pass of the liveness loop, which is independent of the scheduler. Throws any error
    /// that would terminate the process.
    package func passLiveness() throws {
        livenessInputs.removeAll(keepingCapacity: true)
        _ = node.liveness.inbox.take(into: &livenessInputs, until: .zero)
        try liveness.pass(livenessInputs)
    }

    /// The nodes that this node considers alive.
    package var supported: [NodeID] { liveness.supported }

    // MARK: Storage

    /// Whether all writes that the scheduler has requested are complete.
    package var isStorageIdle: Bool { node.storage.inbox.isEmpty && storage.isIdle }

    /// Returns the next log write, or nil if none can start now. At most one write is in flight.
    package func nextWrite() -> StorageWrite? {
        batches.removeAll(keepingCapacity: true)
        _ = node.storage.inbox.take(into: &batches, until: .zero)
        storage.add(batches)
        guard let write = storage.next() else { return nil }
        let now = node.time.monotonic()
        node.storage.timer.withLock { $0.begin(write, now: now) }
        return write
    }

    /// Reports that a write is in the store, and is durable if it required a sync.
    ///
    /// - Returns: The watermark entries to write next, if any. Call `watermarkWritten` once they
    ///   are durable.
    package func wrote(_ write: StorageWrite) -> [WatermarkEntry] {
        node.storage.count(write)
        return handle(storage.wrote(write))
    }

    /// Reports that the watermark is durable, and returns the entries to write next.
    package func watermarkWritten() -> [WatermarkEntry] { handle(storage.watermarkWritten()) }

    private func handle(_ completion: StorageOrder.Completion?) -> [WatermarkEntry] {
        guard let completion else { return [] }
        let now = node.time.monotonic()
        node.storage.timer.withLock { $0.end(now: now) }
        node.scheduler.inbox.put(.input(.logSynced(batch: completion.synced)))
        node.liveness.diskSynced()
        return completion.watermarkEntries
    }
}
