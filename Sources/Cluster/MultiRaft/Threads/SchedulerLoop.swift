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

/// An input of `SchedulerLoop`.
enum SchedulerItem: Sendable {
    case input(SchedulerInput)
    /// The support between nodes has changed.
    case support(NodeSupport)
    /// A closure to run on the scheduler between two iterations.
    case control(@Sendable (inout ReplicaScheduler) -> Void)
    case stop
}

/// The I/O shell around `ReplicaScheduler`. It owns a node's replicas, runs one scheduler iteration
/// per pass and performs the resulting effects.
///
/// Both the scheduler thread and the simulator run this loop. It contains no Matrix or Raft logic.
/// It is a class because reading a property of an optional struct would copy the whole scheduler.
final class SchedulerLoop<Store: KeyValueStore> {
    /// The node owns the loop.
    private unowned let node: Node<Store>
    private let time: NodeTime
    private var scheduler: ReplicaScheduler
    private var tickCounter: TickCounter
    private var heartbeats = HeartbeatTimes()
    private var needsIteration = false
    private var ticksToSleep: UInt64 = 1
    /// The time at which deferred work must run.
    private var pauseEnd: MonotonicTime?
    private static var pauseNanoseconds: UInt64 { 500_000 }
    private var inputs: [SchedulerInput] = []
    private(set) var load: SchedulerLoad

    init(_ scheduler: ReplicaScheduler, of node: Node<Store>) {
        self.scheduler = scheduler
        self.node = node
        time = node.time
        tickCounter = TickCounter(startingAt: time.monotonic())
        load = SchedulerLoad(startingAt: time.monotonic())
    }

    /// The time of the next pass if no input arrives, or `.zero` if a pass is due immediately.
    var due: MonotonicTime {
        guard !needsIteration else { return .zero }
        let skipped = (ticksToSleep - 1) * TickCounter.tickNanoseconds
        return min(tickCounter.next.adding(nanoseconds: skipped), pauseEnd ?? .distantFuture)
    }

    var isHoldingWrites: Bool { scheduler.isHoldingWrites }

    private static func latestSupport(_ items: [SchedulerItem]) -> NodeSupport? {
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
    func pass(_ items: [SchedulerItem]) throws -> Bool {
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
        let node = node
        let shared = node.shared
        let output = try scheduler.run(inputs, now: time.wall(), entropy: shared.random(32))
        shared.recordStep()
        if let log = output.log { node.storage.submit(log) }
        // These messages need no disk write, or their write is already durable.
        if output.hasPeerMessages { node.delegate.send(output.peers) }
        for read in output.logReads { node.catchUp.inbox.put(read) }
        // The clock and the homes must be known before the iteration's rows become readable.
        shared.observe(output.clock)
        shared.homes.record(output.applied)
        for cut in output.snapshotCuts {
            try node.stateStore.write(cut.rows, sync: false)
            scheduler.beginSnapshot(cut, from: node.stateStore.view())
        }
        if let task = output.snapshotTask { node.snapshotThread.inbox.put(task) }
        if !output.state.isEmpty { try node.stateStore.write(output.state, sync: false) }
        shared.recordStep()
        if let heartbeat = output.heartbeat { heartbeats.record(heartbeat, at: now) }
        node.publishAndRespond(output)
        // Freshness is reported after publishing, so that a reader who sees it also finds the
        // published rows.
        for (partition, heartbeat) in output.fresh {
            guard let time = heartbeats.time(of: heartbeat) else { continue }
            shared.recordUpToDate(partition, at: time)
        }
        needsIteration = output.needsAnotherIteration || !output.snapshotCuts.isEmpty
        ticksToSleep = output.ticksToSleep
        pauseEnd =
            output.hasDeferredWork
            ? pauseEnd ?? now.adding(nanoseconds: Self.pauseNanoseconds) : nil
        for joining in output.admitted {
            let (replica, rows) = try node.makeReplica(joining)
            scheduler.begin(replica, rows: rows)
            shared.recordStep()
            needsIteration = true
        }
        load.recordPass(from: now, to: time.monotonic(), entries: output.log?.entries ?? 0)
        return keepAlive
    }
}

extension Node {
    /// Publishes the changes of an iteration whose rows are written, and then releases its responses.
    fileprivate func publishAndRespond(_ output: SchedulerOutput) {
        transfers.perform(output, shared, stateStore)
        for applied in output.applied {
            shared.setApplied(applied.partition, applied.applied)
            if applied.partition == .control { shared.readTopology(from: stateStore, map) }
            if applied.partition == .keys { keys.reloadGenerations() }
            for case .keysDestroyed(let ids) in applied.changes {
                keys.forget(ids)
                scheduler.submitInline(.input(.keysChanged(ids)))
            }
            // The control partition matters too, because it lists the removed nodes.
            if PartitionFault.isVital(applied.partition) { shared.keyRowsChanged() }
        }
        shared.record(output.faults)
        shared.recordClocks(of: output)
        if let ids = output.unreachablePartitions { shared.unreachablePartitions = ids }
        shared.setFloor(output.floor)
        if let nodes = output.peerNodes {
            shared.others = nodes
            liveness.inbox.put(.peers(nodes))
        }
        if let voters = output.voterNodes { liveness.inbox.put(.voters(voters)) }
        if !output.applied.isEmpty { delegate.publish(shared.publishable(output.applied)) }
        for found in output.divergences { settings.recordDivergence?(found) }
        if let ids = output.partitionsBehind { shared.partitionsBehind = ids }
        for typing in output.typing { delegate.receive(typing) }
        shared.recordApplied(output.appliedEntries, bytes: output.state.byteSize)
        if !output.responses.isEmpty {
            delegate.batchResponses { shared.complete(output.responses) }
        }
    }
}
