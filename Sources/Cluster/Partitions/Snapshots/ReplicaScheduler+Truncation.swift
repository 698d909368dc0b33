import Homeserver
import KeyValue
import MessageLog
import Primitives
import Raft
import RaftSnapshots

/// Truncates each log behind its current Raft snapshot, and later compacts both databases so that
/// the deleted bytes leave the disk.
extension ReplicaScheduler {
    /// The minimum interval between compactions (1 s).
    private static var compactionTicks: UInt64 { 10 }
    /// The pause after a compaction, as a multiple of its duration.
    private static var compactionPauseFactor: UInt64 { 10 }
    /// Two partitions are compacted together if less than about one table file lies between them.
    /// Separate compactions would rewrite that file twice.
    private static var compactionGapBytes: UInt64 { 32 << 20 }

    /// Records which entries the backup targets still need, and tells the other nodes.
    mutating func take(shipped: ShippedEnds, isLocal: Bool, _ output: inout SchedulerOutput) {
        snapshots.shippedEnds = shipped.ends
        guard isLocal else { return }
        for node in peerTracker.nodes { output.peerMessages.append((node, .shippedEnds(shipped))) }
    }

    mutating func truncateLogs(
        _ stores: SnapshotStores,
        _ log: inout LogBatch,
        _ reading: ClockReading
    ) throws {
        let pending = snapshotPartitions.filter { id in
            with(id) { replica in
                if replica.snapshotting.truncation == nil {
                    replica.snapshotting.truncation = RaftSnapshotStore(stores.log).truncation(
                        of: id
                    )
                }
                // After a restart, the replica may still need the entries for its own rows.
                return replica.raft.reader.log.base.index < replica.snapshotIndex
                    && replica.snapshotIndex <= replica.visible
            } ?? false
        }
        guard !pending.isEmpty, !snapshotsPaused else { return }
        // A control partition that is behind may not know of a target yet.
        let hasNoTargets =
            try isServing(.control)
            && !(settings.snapshots.awaitsBackup && snapshots.shippedEnds.isEmpty)
            && with(.control) { try $0.decider.rows.backupPlans().isEmpty } == true
        var commits: [PartitionID: [ReplicaID: LogIndex]] = [:]
        for node in peerTracker.nodes {
            for other in peerTracker.lastHeartbeats[node] ?? [] where other.state != .gone {
                commits[other.partition, default: [:]][other.replica] = other.commit
            }
        }
        for id in pending {
            let shipped = hasNoTargets ? nil : snapshots.shippedEnds[id] ?? .zero
            try with(id) { [settings] replica in
                let own = replica.raft.id
                let others = replica.raft.configuration.members.filter { $0 != own }
                let replicated = others.map { commits[id]?[$0] ?? .zero }.min()
                try replica.truncateLog(
                    replicated: replicated,
                    shipped: shipped,
                    settings.snapshots,
                    reading,
                    into: &log
                )
            }
        }
    }

    // MARK: Compaction

    /// Returns whether garbage must leave the disk now, because of its size or its age.
    private mutating func isCompactionDue(_ reading: ClockReading) -> Bool {
        let ids = snapshotPartitions
        if space != .enough
            || ids.contains(where: { with($0) { $0.snapshotting.hasGarbage } == true })
        {
            return true
        }
        guard hasCompactionTurn(at: reading.wallTime) else { return false }
        let seconds = settings.snapshots.intervalSeconds
        return logUsage().needsCompaction
            || ids.contains { id in
                with(id) { replica in
                    guard !replica.isCompacted else { return false }
                    guard let garbage = replica.snapshotting.deferredGarbage else { return true }
                    return reading.isAtLeast(seconds: seconds, from: garbage.since)
                } == true
            }
    }

    /// Returns whether it is this node's turn to start a compaction. All replicas have the same
    /// garbage, and would otherwise slow down together.
    private func hasCompactionTurn(at time: WallTime) -> Bool {
        guard let own = peerTracker.own else { return true }
        let turn = Int(time.milliseconds / settings.snapshots.turnMilliseconds)
        return turn % (peerTracker.nodes.count + 1) == peerTracker.nodes.count { $0 < own }
    }

    /// If a compaction is due, collects the partitions that were truncated since their last one.
    ///
    /// If disk space is short, it also collects those with expired rows. Removing these rows from
    /// the state store makes room for the snapshots that remove the other copy.
    mutating func planCompaction(_ log: LogBatch, _ reading: ClockReading) {
        guard snapshots.compaction == nil, tick >= snapshots.nextCompactionTick,
            isCompactionDue(reading)
        else { return }
        snapshots.nextCompactionTick = tick + Self.compactionTicks
        var plan = SnapshotCoordinator.Compaction()
        var gapBytes: UInt64 = 0
        for id in snapshotPartitions {
            with(id) { [space] replica in
                if space != .enough, replica.snapshotting.hasExpiredRows {
                    replica.snapshotting.hasExpiredRows = false
                    plan.expired.append(id)
                }
                guard !replica.isCompacted || replica.snapshotting.hasGarbage else {
                    gapBytes += replica.snapshotting.rows.snapshot.byteCount
                    gapBytes += replica.snapshotting.logBytes ?? 0
                    return
                }
                replica.snapshotting.hasGarbage = false
                replica.snapshotting.hasExpiredRows = false
                replica.beginDeferral(reading)
                plan.bases.append((id, replica.raft.reader.log.base.index))
                let previous = gapBytes < Self.compactionGapBytes ? plan.ranges.popLast() : nil
                plan.ranges.append((previous?.lowerBound ?? id)...id)
                gapBytes = 0
            }
        }
        guard !plan.bases.isEmpty || !plan.expired.isEmpty else { return }
        snapshots.compaction = plan
        snapshots.awaitedBatch = log.id
    }

    /// Returns the planned compaction once every view that can still read the deleted rows has been
    /// released. A compaction must keep those rows.
    mutating func compactionTask(_ stores: SnapshotStores) -> SnapshotTask? {
        guard var plan = snapshots.compaction else { return nil }
        let (log, state) = (stores.log.sequenceNumbers(), stores.state.sequenceNumbers())
        let needed = plan.sequences ?? (log: log.latest, state: state.latest)
        plan.sequences = needed
        plan.startTick = tick
        snapshots.compaction = plan
        guard log.oldestView >= needed.log, state.oldestView >= needed.state else { return nil }
        return SnapshotTask(compacting: plan, stores)
    }

    /// Records a finished compaction. A failed one is planned again after the pause.
    mutating func finishCompaction(isComplete: Bool, _ log: inout LogBatch) {
        guard let plan = snapshots.compaction.take() else { return }
        // While writes are rejected for lack of space, a long pause would only prolong the outage.
        let pause = (tick - plan.startTick) * (space == .enough ? Self.compactionPauseFactor : 1)
        snapshots.nextCompactionTick =
            tick + max(Self.compactionTicks, min(pause, settings.snapshots.pauseTicksMax))
        guard isComplete else {
            for id in plan.expired { with(id) { $0.snapshotting.hasExpiredRows = true } }
            for (id, _) in plan.bases { with(id) { $0.snapshotting.deferredGarbage = nil } }
            return
        }
        for (id, base) in plan.bases {
            with(id) { replica in
                guard var progress = replica.snapshotting.truncation else { return }
                progress.compactedIndex = base
                replica.store(progress, into: &log)
            }
        }
    }
}

extension PartitionReplica {
    /// Whether all truncated entries have left the disk.
    fileprivate var isCompacted: Bool {
        let base = raft.reader.log.base.index
        return snapshotting.truncation?.compactedIndex ?? base == base
    }

    /// Lets the entries that the log has now stay on the disk for a while after their truncation.
    fileprivate mutating func beginDeferral(_ reading: ClockReading) {
        let base = raft.reader.log.base
        let oldest = base.index > .zero ? base.clock.wallTime : firstEntryTime()
        snapshotting.deferredGarbage = .init(since: min(oldest, reading.wallTime))
    }

    /// Truncates the log as far towards the current snapshot as its other readers allow. A reader
    /// that has delayed the truncation for too long no longer counts.
    ///
    /// - Parameter replicated: The last index that all other replicas have, or nil without them.
    /// - Parameter shipped: The last index that no backup target needs, or nil if there are none.
    fileprivate mutating func truncateLog(
        replicated: LogIndex?,
        shipped: LogIndex?,
        _ settings: SnapshotSettings,
        _ reading: ClockReading,
        into log: inout LogBatch
    ) throws {
        guard let snapshot = raft.reader.currentSnapshot, var progress = snapshotting.truncation
        else { return }
        // The wait belongs to the oldest snapshot that the log still reaches behind. If each new
        // snapshot restarted it, a busy partition would wait for ever.
        if progress.waitingIndex <= raft.reader.log.base.index
            || progress.waitingIndex > snapshot.index
        {
            progress.waitingIndex = snapshot.index
            progress.waitingSince = snapshot.tail.clock.wallTime
        }
        var limit = snapshot.index
        #if PLANTED_BUGS
        if PlantedBug.truncatedPastSnapshot.isActive { limit = visible }
        #endif
        for (end, seconds) in [
            (replicated, settings.replicaWaitSeconds), (shipped, settings.truncationWaitSeconds),
        ] {
            guard let end, !reading.isAtLeast(seconds: seconds, from: progress.waitingSince)
            else { continue }
            limit = min(limit, end)
        }
        if limit >= progress.waitingIndex {
            if isCompacted { beginDeferral(reading) }
            do throws(LogError) {
                try raft.reader.log.truncatePrefix(through: limit, into: &log.rows)
                log.mustSync = true
                let replaced = snapshotting.replaced
                if limit == snapshot.index { snapshotting.replaced = (0, 0) }
                snapshotting.deferredGarbage?.bytes += replaced.bytes
                // An administrator may have shortened the retention to free disk space.
                if replaced.expiredBytes > settings.logBytes / 8 {
                    snapshotting.deferredGarbage = nil
                }
                // No snapshot between the new base and the current one is older than the base.
                progress.waitingIndex = snapshot.index
                progress.waitingSince = raft.reader.log.base.clock.wallTime
            } catch {
                guard case .corrupt = error else { throw error }
                // The entry that would become the base is unreadable. Its repair or the next
                // snapshot lets the truncation continue.
            }
        }
        store(progress, into: &log)
    }

    fileprivate mutating func store(_ progress: TruncationProgress, into log: inout LogBatch) {
        guard progress != snapshotting.truncation else { return }
        snapshotting.truncation = progress
        RaftSnapshotStore.put(progress, of: id, into: &log.rows)
        log.mustSync = true
    }
}
