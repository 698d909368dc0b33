import Homeserver
package import KeyValue
import Primitives
import Projections
import Raft
import RaftSnapshots

/// Takes Raft snapshots of all partitions except the key partition.
///
/// 1. The leader proposes `SnapshotDue`.
/// 2. Each replica that applies the entry writes its rows to the log database and reads them back.
/// 3. The replicas report their digests. When a majority agrees, the leader proposes
///    `SnapshotSealed`.
/// 4. Each replica with that digest makes the snapshot its current one, and can then truncate its
///    log. A replica with another digest is replaced.
///
/// Nothing about an unfinished snapshot is stored. A replica that restarts reports that it missed
/// the snapshot, and the leader proposes a new one.
///
/// No snapshot begins while the nodes have different row layouts, or before the upgrade to a new
/// layout is finalized. A replica ignores a `SnapshotDue` entry of another layout.
extension ReplicaScheduler {
    /// The interval between passes over all replicas when nothing happens (200 ms).
    private static var passTicks: UInt64 { 2 }
    /// The interval at which an unchanged report is sent again (1 s), and the age at which a report
    /// no longer counts (3 s).
    private static var reportTicks: UInt64 { 10 }
    private static var reportLifetimeTicks: UInt64 { 30 }

    /// The partitions that take Raft snapshots.
    var snapshotPartitions: [PartitionID] { partitions.filter(\.hasRaftSnapshots) }

    /// Whether the previous release could not read a snapshot of this node's rows. A rollback then
    /// needs the current snapshots and the logs after them.
    var snapshotsPaused: Bool { snapshots.stores.map { $0.layout.level > featureLevel } ?? false }

    /// Starts to write the snapshot for which `cut` ended a batch of rows.
    ///
    /// - Parameter view: A view of the state store that includes the rows of `cut` and no later
    ///   rows of its partition.
    package mutating func beginSnapshot(_ cut: SnapshotCut, from view: any KeyValueReader) {
        with(cut.partition) { replica in
            guard let attempt = replica.snapshotting.attempt, attempt.index == cut.index,
                case .awaitingView(let chunkBytes) = attempt.phase,
                let layout = replica.snapshotLayout
            else { return }
            let writer = RaftSnapshotWriter(
                replica.projector.keys.space,
                in: view,
                at: attempt.tail,
                layout: layout,
                chunkBytes: chunkBytes
            )
            replica.snapshotting.attempt?.phase = .encoding(writer)
        }
        if !snapshots.queue.contains(cut.partition) { snapshots.queue.append(cut.partition) }
        snapshots.nextPassTick = 0
    }

    mutating func take(_ report: SnapshotReport) {
        if snapshots.reports[report.from]?.report != report { snapshots.nextPassTick = 0 }
        snapshots.reports[report.from] = (report, tick)
    }

    /// Advances snapshots, truncation and compaction. Call it once in each iteration, before the
    /// replicas are settled.
    ///
    /// - Parameter oldestInFlight: The ID of the oldest log batch that is not durable yet.
    mutating func advanceSnapshots(
        _ log: inout LogBatch,
        oldestInFlight: UInt64?,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        guard let stores = snapshots.stores else { return }
        if let awaited = snapshots.awaitedBatch, oldestInFlight ?? .max > awaited {
            snapshots.awaitedBatch = nil
        }
        if let outcome = snapshots.outcome.take() { finishTask(outcome, &log) }
        if tick >= snapshots.nextPassTick {
            snapshots.nextPassTick = tick + Self.passTicks
            let own = try passOverReplicas(&log, reading, &output)
            report(own, stores.layout, &output)
            try proposeSnapshotEntries(own, stores.layout, reading, &output)
            try truncateLogs(stores, &log, reading)
            planCompaction(log, reading)
        }
        guard !snapshots.isTaskRunning, snapshots.awaitedBatch == nil else { return }
        output.snapshotTask = compactionTask(stores) ?? nextAttemptTask(stores)
        snapshots.isTaskRunning = output.snapshotTask != nil
    }

    // MARK: Tasks

    /// Returns the next task of the oldest attempt, so that a node writes one snapshot at a time.
    private mutating func nextAttemptTask(_ stores: SnapshotStores) -> SnapshotTask? {
        while let id = snapshots.queue.first {
            let task = with(id) { replica -> SnapshotTask? in
                guard let attempt = replica.snapshotting.attempt else { return nil }
                return SnapshotTask(
                    .init(partition: id, replica: replica.raft.id, index: attempt.index),
                    continuing: attempt.phase,
                    stores
                )
            }
            if let task = task ?? nil { return task }
            snapshots.queue.removeFirst()
        }
        return nil
    }

    private mutating func finishTask(_ outcome: SnapshotTask.Outcome, _ log: inout LogBatch) {
        snapshots.isTaskRunning = false
        let retryTick = tick + settings.snapshots.pauseTicksMax
        switch outcome.content {
        case .compacted(let isComplete): finishCompaction(isComplete: isComplete, &log)
        case .failed(let id, let reason):
            withAttempt(id) { $0.fail(.unreadable(reason), retryAt: retryTick) }
        case .advanced(let id, _, chunk: let chunk?) where space == .critical:
            withAttempt(id) {
                // A snapshot that has used up the space would soon do so again.
                guard chunk.number == 0 else { return $0.fail(.noSpace, retryAt: retryTick) }
                $0.abandon()
                $0.problem = .noSpace
            }
        case .advanced(let id, let phase, let chunk):
            guard withAttempt(id, { $0.advance(to: phase) }) else { return }
            if case .written = phase { snapshots.nextPassTick = 0 }
            guard let chunk else { return }
            RaftSnapshotStore.put(
                chunk: chunk.number,
                chunk.bytes,
                of: id.partition,
                at: id.index,
                into: &log.rows
            )
            log.snapshotBytes += chunk.bytes.count
            log.mustSync = true
            snapshots.awaitedBatch = log.id
        }
    }

    /// Calls `body` unless the attempt was abandoned while its task ran. Returns whether it did.
    @discardableResult
    private mutating func withAttempt(
        _ id: SnapshotTask.AttemptID,
        _ body: (inout SnapshotTaking) -> Void
    ) -> Bool {
        with(id.partition) { replica in
            guard replica.raft.id == id.replica, replica.snapshotting.attempt?.index == id.index
            else { return false }
            body(&replica.snapshotting)
            return true
        } ?? false
    }

    // MARK: Agreement

    /// Completes the sealed snapshots, and returns the progress of this node's replicas.
    private mutating func passOverReplicas(
        _ log: inout LogBatch,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws -> [PartitionID: SnapshotReport.Replica] {
        var progress: [PartitionID: SnapshotReport.Replica] = [:]
        let reports = peerTracker.nodes.compactMap { snapshots.reports[$0]?.report }
        for id in snapshotPartitions {
            let found = try with(id) { [tick] replica -> Divergence? in
                try replica.refreshSnapshotRows(tick)
                replica.finishSnapshot(into: &log)
                progress[id] = replica.snapshotProgress(tick)
                replica.compareDigest(with: reports, &output)
                return replica.divergenceFromSeal()
            }
            // This comes last, so that the peers still receive a discarded replica's digest. A
            // majority has sealed the same snapshot, so the discard needs no consent.
            if let found = found ?? nil {
                try discard(found, needsConsent: false, reading, &output)
            }
            // Asking for a missed snapshot is useless until there is space to write it.
            if space == .critical, progress[id]?.progress == .missed { progress[id] = nil }
        }
        return progress
    }

    private mutating func report(
        _ progress: [PartitionID: SnapshotReport.Replica],
        _ layout: RowLayout,
        _ output: inout SchedulerOutput
    ) {
        guard let own = peerTracker.own, !peerTracker.nodes.isEmpty else { return }
        let report = SnapshotReport(from: own, layout: layout, replicas: progress)
        if let sent = snapshots.sentReport, sent.report == report,
            tick - sent.tick < Self.reportTicks
        {
            return
        }
        snapshots.sentReport = (report, tick)
        for node in peerTracker.nodes {
            output.peerMessages.append((node, .snapshotReport(report)))
        }
    }

    /// Seals the snapshots on which the replicas agree, and starts at most one new snapshot.
    private mutating func proposeSnapshotEntries(
        _ own: [PartitionID: SnapshotReport.Replica],
        _ layout: RowLayout,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        let known = peerTracker.nodes.compactMap { snapshots.reports[$0] }
        let recent = known.filter { tick - $0.tick < Self.reportLifetimeTicks }.map(
            \.report.replicas
        )
        let ids = snapshotPartitions
        // A node with another layout could not take the snapshot.
        var mayStart =
            space != .critical && !snapshotsPaused
            && known.allSatisfy { $0.report.layout == layout }
            && !own.values.contains { $0.progress == .writing }
            && with(snapshots.lastStarted) { $0.awaitsSnapshotEntry } != true
        let limitsLog =
            logUsage().needsSnapshot || space != .enough
            || peerTracker.nodes.contains { peerTracker.spaces[$0] ?? .enough != .enough }
        let last = snapshots.lastStarted
        for id in ids.filter({ $0 > last }) + ids.filter({ $0 <= last }) {
            let fact = try with(id) { [settings, mayStart] replica -> Fact? in
                guard replica.decidesSnapshots else { return nil }
                let index = replica.snapshotting.rows.snapshot.index
                let members = replica.raft.configuration
                let reports = ([own[id]] + recent.map { $0[id] }).compactMap { $0 }
                    .filter { $0.index == index && members.contains($0.id) }
                let fact: Fact
                if let sealed = replica.seal(reports, reading.tick) {
                    fact = .snapshotSealed(sealed)
                } else if mayStart,
                    replica.isSnapshotDue(
                        reports,
                        limitsLog: limitsLog,
                        settings.snapshots,
                        reading
                    )
                {
                    let due = SnapshotDue(
                        layout: layout,
                        chunkBytes: settings.snapshots.chunkBytes,
                        time: reading.wallTime
                    )
                    fact = .snapshotDue(due)
                } else {
                    return nil
                }
                try replica.propose(snapshotFact: fact, reading, into: &output)
                return fact
            }
            guard let fact = fact ?? nil else { continue }
            touch(id)
            if case .snapshotDue = fact {
                mayStart = false
                snapshots.lastStarted = id
            }
        }
    }
}
