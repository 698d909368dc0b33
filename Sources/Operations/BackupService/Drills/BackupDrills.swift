import AdminProtocol
import BackupFormat
import Dispatch
import Glibc
package import Homeserver
package import Logging
package import MatrixModel
import MultiRaft
package import NodeStorage
import Observability
import Partitions
import Platform
import Primitives
import Projections
import Synchronization

/// A service that runs restore drills. A drill rebuilds the state store from a backup target in a
/// temporary directory and compares every row with the live data.
package final class BackupDrills: Sendable {
    /// The error that ends a drill when the node stops.
    private struct Stopped: Error {}

    /// The factor by which a state store can exceed its final size while it is written.
    private static let spaceFactor: UInt64 = 2
    private static let stopSeconds = 10
    private static let catchUpSeconds: UInt64 = 60
    /// The delay before retrying a drill that could not start or whose result could not be
    /// recorded.
    private static let retryMilliseconds: UInt64 = 600_000

    private let source: SnapshotSource
    private let files: NodeFiles
    private let disk: DiskReserve
    private let logger: Logger
    private let isBusy = Atomic(false)
    private let isStopped = Atomic(false)
    private let tried = Mutex<[ByteString: WallTime]>([:])
    private let work = DispatchGroup()

    package init(
        _ source: SnapshotSource,
        _ files: NodeFiles,
        _ disk: DiskReserve,
        _ logger: Logger
    ) {
        self.source = source
        self.files = files
        self.disk = disk
        self.logger = logger
    }

    /// Cancels the running drill. The wait is bounded, so that a hung target cannot block shutdown.
    package func stop() {
        isStopped.store(true, ordering: .relaxed)
        _ = work.wait(timeout: .now() + .seconds(Self.stopSeconds))
    }

    // MARK: Scheduling

    /// Starts a drill in the background if one is due.
    ///
    /// - Parameter checkedAt: Returns the time at which the background check last read all of a
    ///   target, or nil if damage awaits repair.
    func startIfDue(
        at plans: [(target: String, plan: BackupPlan)],
        checkedAt: (_ target: String) -> WallTime?
    ) {
        guard !isBusy.load(ordering: .acquiring) else { return }
        let now = WallTime.now
        guard
            let due = plans.first(where: { isDue($0.target, $0.plan, now, checkedAt($0.target)) }),
            !isBusy.exchange(true, ordering: .acquiring)
        else { return }
        tried.withLock { $0[ByteString(due.target)] = now }
        work.enter()
        let thread = DedicatedThread { [self] in
            defer {
                isBusy.store(false, ordering: .releasing)
                work.leave()
            }
            // Lower the priority of this thread only, so that user requests come first.
            setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
            _ = try? run(due.target, due.plan, waits: false) { _ in }
        }
        thread.start()
        thread.detach()
    }

    private func isDue(
        _ target: String,
        _ plan: BackupPlan,
        _ now: WallTime,
        _ checkedAt: WallTime?
    ) -> Bool {
        let last = try? source.node.view().reader(.control).backupDrill(.servers, of: target)
        if let tried = tried.withLock({ $0[ByteString(target)] }), tried > (last?.beganAt ?? .zero),
            now >= tried, now < tried.adding(milliseconds: Self.retryMilliseconds)
        {
            return false
        }
        // The damage that failed the last drill may have been repaired since.
        if let last, !last.succeeded, let checkedAt,
            last.beganAt.adding(milliseconds: last.milliseconds) < checkedAt, checkedAt <= now
        {
            return true
        }
        var seconds = time_t(now.milliseconds / 1_000)
        var parts = tm()
        localtime_r(&seconds, &parts)
        return DrillSchedule.isDue(
            startedAt: plan.startedAt,
            last: last?.beganAt,
            isDone: last.map { $0.succeeded && $0.firstSkippedPartition == 0 } ?? false,
            now: now,
            hour: Int(parts.tm_hour)
        )
    }

    // MARK: Running a drill

    /// Restores the backup at a target and records the result.
    ///
    /// - Parameter waits: Whether to wait for a running drill or rebuild check.
    package func run(
        _ target: String,
        _ plan: BackupPlan,
        waits: Bool = true,
        _ progress: (JSONValue) -> Void
    ) throws -> BackupDrill {
        var drill = BackupDrill(beganAt: WallTime.now)
        do {
            try RebuildCheck(files).exclusively(waits: waits) {
                drill.beganAt = .now
                try restore(target, plan, &drill, progress)
            }
        } catch let error as Stopped { throw error } catch let error as AdminFailure
            where error.code == "unavailable" || error.errorCode == ErrorCode.adminBusy
        { throw error } catch ArchiveError.unreachable(let why) {
            throw CutFailure(description: why)
        } catch let error as StorageError { throw CutFailure(description: "\(error)") } catch let
            error
            as CutFailure
        { throw error } catch { drill.errorMessage = "\(error)" }
        while drill.errorMessage.utf8.count > BackupDrill.errorMessageBytesMax {
            drill.errorMessage.removeLast()
        }
        drill.milliseconds = WallTime.now.milliseconds(since: drill.beganAt)
        try record(drill, .servers, of: target)
        return drill
    }

    package func record(_ drill: BackupDrill, _ key: DrillKind, of target: String) throws {
        if drill.succeeded {
            logger.log(
                .notice,
                "restore drill passed",
                [.target: LogValue(target), .duration: LogValue(drill.milliseconds)]
            )
        } else {
            logger.log(
                .error,
                "restore drill failed",
                [
                    .code: LogValue(.backupDrill), .target: LogValue(target),
                    .reason: LogValue(drill.errorMessage),
                ]
            )
        }
        let node = source.node
        let command = Command(
            id: node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: .recordDrill(
                RecordDrill(BackupDrilled(target: target, key: key, drill: drill))
            )
        )
        let outcome = try blocking { await node.submit(command, to: .control) }
        if case .rejected(let error) = outcome {
            throw AdminFailure(code: error.code.rawValue, message: error.message)
        }
        guard case .completed = outcome else {
            throw AdminFailure(
                .adminUnknown,
                "The result of the restore drill could not be recorded (\(outcome)). "
                    + "Check `warbler cluster status`, then run the drill again."
            )
        }
    }

    private func checkNotStopped() throws {
        if isStopped.load(ordering: .relaxed) { throw Stopped() }
    }

    private func restore(
        _ target: String,
        _ plan: BackupPlan,
        _ drill: inout BackupDrill,
        _ progress: (JSONValue) -> Void
    ) throws {
        let last = try source.node.view().reader(.control).backupDrill(.servers, of: target)
        let (partitions, left) = try choose(from: last?.firstSkippedPartition ?? 0)
        (drill.partitions, drill.firstSkippedPartition) = (UInt16(partitions.count), left)
        let keys = try source.backupKeys
        let place: BackupTarget
        let manifest: BackupManifest
        do {
            place = try source.open(target, by: plan, fence: nil)
            try place.check(id: plan.id)
            guard let (newest, isTrusted) = try keys.newestManifest(in: place), isTrusted,
                newest.state.clock > .zero, try source.lineage() == newest.lineage
            else {
                throw CutFailure(
                    description:
                        "The first backup is still in progress. Run the drill again when it is "
                        + "complete."
                )
            }
            manifest = newest
        } catch let error as CutFailure { throw error } catch {
            // `backup status` reports an unreadable target. It is not evidence about the backup's
            // contents, so it is not recorded.
            throw CutFailure(description: "Cannot read the backup target \(target): \(error)")
        }
        var reader = try BackupReader(place, with: keys.credentials(keys.trusted))
        drill.restorePoint = reader.manifest.clock.wallTime
        let ends = reader.newest.ends
        try awaitCatchUp(partitions, to: ends)
        func nextItem() throws -> SnapshotItem? {
            do { return try reader.next() } catch let damage as DamagedObject {
                guard let (current, isTrusted) = try keys.newestManifest(in: place), isTrusted,
                    !current.objects.contains(damage.object)
                else { throw damage }
                throw CutFailure(
                    description: "A part of the backup expired during the drill. Run it again."
                )
            }
        }
        var sample = MessageSample()
        let result = try RebuildCheck(files).run(
            partitions,
            backupEnds: ends,
            backup: { rows in
                var lastProgress = WallTime.now
                while let item = try nextItem() {
                    try checkNotStopped()
                    switch item {
                    case .raftSnapshot(let snapshot): try rows.begin(snapshot)
                    case .raftSnapshotChunk(let partition, let number, let bytes):
                        try rows.load(chunk: number, bytes, of: partition)
                    case .records(let partition, let entries):
                        drill.entries += UInt64(entries.count)
                        guard rows.has(partition) else { continue }
                        try rows.apply(try entries.map { try ApplyInput($0) }, of: partition)
                    default: continue
                    }
                    guard WallTime.now > lastProgress.adding(milliseconds: 1_000) else { continue }
                    lastProgress = WallTime.now
                    progress(["percent": .integer(Int64(reader.progress * 100))])
                }
                for partition in partitions {
                    try checkNotStopped()
                    try sample.take(from: rows.reader(partition))
                }
            }
        ) { step in
            try checkNotStopped()
            progress(step)
        }
        drill.rows = UInt64(result.rows)
        if let first = result.firstDifference {
            throw ArchiveError.corrupt(
                "the restored data differs from the live data: partition "
                    + "\(first.partition), \(first.table), \(first.problem)"
            )
        }
        drill.messages = UInt64(try sample.open(with: source.node))
        try DrillMediaCheck(source: source, target: place, manifest: manifest).check {
            [self] in try checkNotStopped()
        }
    }

    /// Waits until this node has applied everything in the backup. Another node may have shipped
    /// entries that have not arrived here yet.
    private func awaitCatchUp(_ partitions: [PartitionID], to ends: [PartitionID: LogIndex]) throws
    {
        let end = WallTime.now.adding(milliseconds: Self.catchUpSeconds * 1_000)
        while let late = partitions.first(where: { source.node.applied($0) < ends[$0] ?? .zero }) {
            try checkNotStopped()
            guard WallTime.now < end else {
                throw CutFailure(
                    description:
                        "Partition \(late) on this node is behind the backup. Run the drill "
                        + "again when the node has caught up."
                )
            }
            usleep(50_000)
        }
    }

    /// Chooses all partitions, or as many as fit on the disk.
    ///
    /// - Parameter first: The partition at which the previous drill stopped.
    private func choose(from first: UInt16) throws -> (partitions: [PartitionID], left: UInt16) {
        let all = source.node.map.all + [.audit]
        let directory = files.directory + "/state"
        let size = try fileNames(in: directory).reduce(0) {
            $0 + UInt64(fileSize("\(directory)/\($1)"))
        }
        let free = disk.bytesForCopies
        guard size * Self.spaceFactor > free else { return ([.control] + all, 0) }
        let records = all.reduce(1) { $0 + source.node.applied($1).raw }
        let start = all.firstIndex { $0.raw == first } ?? 0
        var (chosen, room) = ([PartitionID](), Double(free))
        for partition in all[start...] + all[..<start] {
            let share = Double(source.node.applied(partition).raw) / Double(records)
            room -= share * Double(size * Self.spaceFactor)
            guard room > 0 else {
                guard chosen.isEmpty else { return ([.control] + chosen, partition.raw) }
                throw AdminFailure(
                    .diskLow,
                    "There is not enough disk space for a restore drill. Free about "
                        + "\(size >> 20) MiB in \(files.directory)."
                )
            }
            chosen.append(partition)
        }
        return ([.control] + chosen, 0)
    }
}
