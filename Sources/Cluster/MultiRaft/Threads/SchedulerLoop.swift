import Homeserver
import KeyValue
import Partitions
package import Primitives
import Projections
import Platform

/// A node's source of time: the system clocks or the clocks of a simulation.
package struct NodeTime: Sendable {
    package let monotonic: @Sendable () -> MonotonicTime
    package let wall: @Sendable () -> WallTime

    package init(
        monotonic: @escaping @Sendable () -> MonotonicTime,
        wall: @escaping @Sendable () -> WallTime
    ) {
        self.monotonic = monotonic
        self.wall = wall
    }

    package static let machine = NodeTime(
        monotonic: { MonotonicTime.now },
        wall: { WallTime.now }
    )
}

/// The I/O shell around `ReplicaScheduler`. It owns a node's replicas, runs one scheduler iteration
/// per pass and performs the resulting effects.
///
/// Both the scheduler thread and the simulator run this loop. It contains no Matrix or Raft logic.
/// It is a class because reading a property of an optional struct would copy the whole scheduler.
final class SchedulerLoop {
    enum Item: Sendable {
        case input(SchedulerInput)
        /// The support between nodes has changed.
        case support(NodeSupport)
        /// A closure to run on the scheduler between two iterations.
        case control(@Sendable (inout ReplicaScheduler) -> Void)
        case stop
    }

    /// The side effects of a pass, in the order in which they occur.
    struct Effects: Sendable {
        /// Submits a batch to the storage thread.
        let store: @Sendable (LogBatch) -> Void
        /// Sends the messages that need no disk write or whose write is already durable.
        let send: @Sendable (SchedulerOutput) -> Void
        /// Requests a log read for a follower.
        let read: @Sendable (LogRead) -> Void
        /// Starts a step of a Raft snapshot, or a compaction.
        let runSnapshotTask: @Sendable (SnapshotTask) -> Void
        /// Receives the timestamp and the changes of each iteration before its rows become readable.
        let observe: @Sendable (HybridTimestamp, [AppliedChanges]) -> Void
        let rows: any KeyValueStore
        /// Random bytes from the kernel.
        let entropy: @Sendable (Int) -> [UInt8]
        /// Receives the time, on `NodeTime.monotonic`, at which a partition's rows were last known
        /// to be up to date.
        let recordUpToDate: @Sendable (PartitionID, MonotonicTime) -> Void
        /// Publishes the changes and then releases the responses.
        let after: @Sendable (SchedulerOutput) -> Void
        /// Called between potentially slow operations to show the watchdog that the scheduler is
        /// making progress.
        let keepAlive: @Sendable () -> Void
    }

    /// Creates a requested replica and returns it with the initial rows of its log.
    typealias ReplicaFactory =
        @Sendable (AddReplicaRequest.Replica) throws -> (PartitionReplica, rows: WriteBatch)

    private let effects: Effects
    private let time: NodeTime
    private let make: ReplicaFactory
    private var scheduler: ReplicaScheduler
    private var tickCounter: TickCounter
    private var heartbeats = HeartbeatTimes()
    private var needsIteration = false
    /// The time at which deferred work must run.
    private var pauseEnd: MonotonicTime?
    private static var pauseNanoseconds: UInt64 { 500_000 }
    private var inputs: [SchedulerInput] = []
    private(set) var load: SchedulerLoad

    init(
        _ scheduler: ReplicaScheduler,
        _ effects: Effects,
        _ time: NodeTime,
        make: @escaping ReplicaFactory
    ) {
        self.scheduler = scheduler
        self.make = make
        self.effects = effects
        self.time = time
        tickCounter = TickCounter(startingAt: time.monotonic())
        load = SchedulerLoad(startingAt: time.monotonic())
    }

    /// The time of the next pass if no input arrives, or `.zero` if a pass is due immediately.
    var due: MonotonicTime {
        needsIteration ? .zero : min(tickCounter.next, pauseEnd ?? .distantFuture)
    }

    private static func latestSupport(_ items: [Item]) -> NodeSupport? {
        for case .support(let support) in items.reversed() { return support }
        return nil
    }

    /// Returns the status of every replica, in partition order.
    func partitionStatuses() -> [PartitionStatus] { scheduler.statuses() }
    func clusterStatus() -> ClusterStatus? { scheduler.clusterStatus() }
    func handoverProgress() -> HandoverProgress { scheduler.handoverProgress() }

    /// Runs one scheduler iteration over `items` and performs its effects.
    ///
    /// - Returns: False if this was the last pass.
    func pass(_ items: [Item]) throws -> Bool {
        inputs.removeAll(keepingCapacity: true)
        // Ticks go first, because other inputs may rely on support that has since expired. Only the
        // latest support update precedes them, backdated, because other nodes continued to grant
        // support while this thread was delayed.
        let now = time.monotonic()
        let ticks = tickCounter.ticks(until: now)
        if let support = Self.latestSupport(items) {
            let missed = UInt64(ticks) * TickCounter.tickNanoseconds
            let before = MonotonicTime(nanoseconds: now.nanoseconds - missed)
            inputs.append(.support(support, now: before))
        }
        for _ in 0..<ticks { inputs.append(.tick) }
        if let end = pauseEnd, end <= now {
            inputs.append(.pauseOver)
            pauseEnd = nil
        }
        var keepAlive = true
        for item in items {
            switch item {
            case .input(let input): inputs.append(input)
            case .support: break
            case .control(let change): change(&scheduler)
            case .stop: keepAlive = false
            }
        }
        let output = try scheduler.run(
            inputs,
            now: time.wall(),
            entropy: effects.entropy(32)
        )
        effects.keepAlive()
        if let log = output.log { effects.store(log) }
        if output.hasPeerMessages { effects.send(output) }
        for read in output.logReads { effects.read(read) }
        effects.observe(output.clock, output.applied)
        for cut in output.snapshotCuts {
            try effects.rows.write(cut.rows, sync: false)
            scheduler.beginSnapshot(cut, from: effects.rows.view())
        }
        if let task = output.snapshotTask { effects.runSnapshotTask(task) }
        if !output.state.isEmpty { try effects.rows.write(output.state, sync: false) }
        effects.keepAlive()
        if let heartbeat = output.heartbeat { heartbeats.record(heartbeat, at: now) }
        effects.after(output)
        // Freshness is reported after publishing, so that a reader who sees it also finds the
        // published rows.
        for (partition, heartbeat) in output.fresh {
            if let time = heartbeats.time(of: heartbeat) { effects.recordUpToDate(partition, time) }
        }
        needsIteration = output.needsAnotherIteration || !output.snapshotCuts.isEmpty
        pauseEnd =
            output.hasDeferredWork
            ? pauseEnd ?? now.adding(nanoseconds: Self.pauseNanoseconds) : nil
        for joining in output.admitted {
            let (replica, rows) = try make(joining)
            scheduler.begin(replica, rows: rows)
            effects.keepAlive()
            needsIteration = true
        }
        load.recordPass(from: now, to: time.monotonic(), entries: output.log?.entries ?? 0)
        return keepAlive
    }
}
