package import AdminProtocol
import Backups
import Dispatch
import Glibc
package import Homeserver
import KeyFiles
import Keyspace
package import Logging
import MatrixModel
import MultiRaft
package import NodeRuntime
import Observability
import Partitions
import Primitives
import Synchronization
import Platform

/// Restores backups for practice, into a folder that goes with it: every row that the server serves is made once more from
/// what lies at the target, and compared.
package final class BackupDrills: Sendable {
    /// The node stops.
    private struct IsOver: Error {}

    /// Rows take up to so many times their place while they are written.
    private static let spaceFactor: UInt64 = 2
    private static let stopSeconds = 10
    private static let catchUpSeconds: UInt64 = 60
    /// One that could not begin, or could not be noted, is not tried again at once.
    private static let retryMilliseconds: UInt64 = 600_000

    private let source: SnapshotSource
    private let files: NodeFiles
    private let disk: DiskReserve
    private let logger: Logger
    private let isBusy = Atomic(false)
    private let isOver = Atomic(false)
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

    /// Ends what is under way. A target that hangs does not keep a node from stopping.
    package func stop() {
        isOver.store(true, ordering: .relaxed)
        _ = work.wait(timeout: .now() + .seconds(Self.stopSeconds))
    }

    // MARK: By schedule

    /// Begins the drill that is due, if any, beside everything else.
    func look(at plans: [(target: String, plan: BackupPlan)]) {
        guard !isBusy.load(ordering: .acquiring) else { return }
        let now = WallTime.now
        guard let due = plans.first(where: { isDue($0.target, $0.plan, now) }),
            !isBusy.exchange(true, ordering: .acquiring)
        else { return }
        tried.withLock { $0[ByteString(due.target)] = now }
        work.enter()
        let thread = OwnThread { [self] in
            defer {
                isBusy.store(false, ordering: .releasing)
                work.leave()
            }
            // Of this thread alone: people come first.
            setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
            _ = try? run(due.target, due.plan) { _ in }
        }
        thread.start()
        thread.detach()
    }

    private func isDue(_ target: String, _ plan: BackupPlan, _ now: WallTime) -> Bool {
        let last = try? source.node.view().reader(.control).backupDrill(.servers, of: target)
        if let tried = tried.withLock({ $0[ByteString(target)] }), tried > (last?.beganAt ?? .zero),
            now >= tried, now < tried.adding(milliseconds: Self.retryMilliseconds)
        {
            return false
        }
        var seconds = time_t(now.milliseconds / 1_000)
        var parts = tm()
        localtime_r(&seconds, &parts)
        return DrillSchedule.isDue(
            startedAt: plan.startedAt,
            last: last?.beganAt,
            isDone: last.map { $0.isGood && $0.left == 0 } ?? false,
            now: now,
            hour: Int(parts.tm_hour)
        )
    }

    // MARK: A drill

    /// Restores what lies at a target, and notes what came of it.
    package func run(
        _ target: String,
        _ plan: BackupPlan,
        _ progress: (AdminValue) -> Void
    ) throws -> BackupDrill {
        var drill = BackupDrill(beganAt: WallTime.now)
        do {
            try RebuildCheck(files).alone { try restore(target, plan, &drill, progress) }
        } catch let error as IsOver { throw error } catch let error as AdminFailure
            where error.code == "unavailable"
        { throw error } catch ArchiveError.unreachable(let why) {
            throw CutFailure(description: why)
        } catch let error as RcloneError { throw CutFailure(description: "\(error)") } catch let
            error
            as CutFailure
        { throw error } catch { drill.trouble = "\(error)" }
        while drill.trouble.utf8.count > BackupDrill.troubleBytesMax { drill.trouble.removeLast() }
        drill.milliseconds = WallTime.now.milliseconds(since: drill.beganAt)
        try note(drill, .servers, of: target)
        return drill
    }

    package func note(_ drill: BackupDrill, _ key: DrillKind, of target: String) throws {
        if drill.isGood {
            logger.record(
                .notice,
                "restore drill passed",
                [.target: LogValue(target), .duration: LogValue(drill.milliseconds)]
            )
        } else {
            logger.record(
                .error,
                "restore drill failed",
                [
                    .code: "E-BACKUP-DRILL", .target: LogValue(target),
                    .reason: LogValue(drill.trouble),
                ]
            )
        }
        let node = source.node
        let command = Command(
            id: node.mintCommandID(),
            answerLifetime: Command.mintedLifetime,
            action: .recordDrill(
                RecordDrill(BackupDrilled(target: target, key: key, drill: drill))
            )
        )
        let outcome = try blocking { await node.submit(command, to: .control) }
        if case .rejected(let error) = outcome {
            throw AdminFailure(code: error.code.rawValue, message: error.message)
        }
        guard case .answered = outcome else {
            throw AdminFailure(
                code: "E-ADMIN-UNKNOWN",
                message: "The result of the restore drill could not be recorded (\(outcome)). "
                    + "Check `warbler cluster status`, then run the drill again."
            )
        }
    }

    private func goOn() throws {
        if isOver.load(ordering: .relaxed) { throw IsOver() }
    }

    private func restore(
        _ target: String,
        _ plan: BackupPlan,
        _ drill: inout BackupDrill,
        _ progress: (AdminValue) -> Void
    ) throws {
        let last = try source.node.view().reader(.control).backupDrill(.servers, of: target)
        let (partitions, left) = try choose(from: last?.left ?? 0)
        (drill.partitions, drill.left) = (UInt16(partitions.count), left)
        let place: BackupTarget
        let manifest: BackupManifest
        do {
            place = try source.open(target, by: plan)
            try place.check(id: plan.id)
            let newest = try place.newestManifest(signedBy: source.signer.publicKey)
            guard let newest, newest.state.clock > .zero, try source.lineage() == newest.lineage
            else {
                throw CutFailure(
                    description:
                        "The first backup is still in progress. Run the drill again when it is "
                        + "complete."
                )
            }
            manifest = newest
        } catch let error as CutFailure { throw error } catch {
            // `backup status` says so as long as that is so: it says nothing of what lies there.
            throw CutFailure(description: "Cannot read the backup target \(target): \(error)")
        }
        var reader = try BackupReader(place, with: try source.opener)
        drill.moment = reader.manifest.clock.wallTime
        var sample = MessageSample()
        let result = try RebuildCheck(files).run(
            partitions,
            backup: { rows in
                var told = WallTime.now
                while let item = try reader.next() {
                    try goOn()
                    guard case .records(let partition, let entries) = item else { continue }
                    drill.records += UInt64(entries.count)
                    guard rows.has(partition) else { continue }
                    let inputs = try entries.map { try FoldInput($0) }
                    for input in inputs { sample.take(input.facts) }
                    try rows.fold(inputs, of: partition)
                    guard WallTime.now > told.adding(milliseconds: 1_000) else { continue }
                    told = WallTime.now
                    progress(["percent": .integer(Int64(reader.part * 100))])
                }
                try awaitRows(partitions, behind: rows)
            }
        ) { step in
            try goOn()
            progress(step)
        }
        drill.rows = UInt64(result["rows"]?.integer ?? 0)
        guard result["equal"]?.bool == true else {
            let first = result["first_difference"] ?? .null
            throw ArchiveError.damaged(
                "the restored data differs from the live data: partition "
                    + "\(first["partition"]?.string ?? "?"), \(first["table"]?.string ?? "?"), "
                    + (first["problem"]?.string ?? "?")
            )
        }
        drill.messages = UInt64(try sample.open(with: source.node))
        try DrilledFiles(source: source, place: place, manifest: manifest).check { try goOn() }
    }

    /// Another node may have shipped what is still on its way here.
    private func awaitRows(_ partitions: [PartitionID], behind rows: RebuiltRows) throws {
        let end = WallTime.now.adding(milliseconds: Self.catchUpSeconds * 1_000)
        while let late = partitions.first(where: { source.node.applied($0) < rows.end(of: $0) }) {
            try goOn()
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

    /// All partitions, or as many as there is room for.
    ///
    /// - Parameter first: Where the last drill left off.
    private func choose(from first: UInt16) throws -> (partitions: [PartitionID], left: UInt16) {
        let all = source.node.map.all + [.audit]
        let folder = files.directory + "/state"
        let size = try fileNames(in: folder).reduce(0) { $0 + UInt64(fileSize("\(folder)/\($1)")) }
        let free = disk.freeBytes > disk.lowBytes ? disk.freeBytes - disk.lowBytes : 0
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
                    code: "E-DISK-LOW",
                    message: "There is not enough disk space for a restore drill. Free about "
                        + "\(size >> 20) MiB in \(files.directory)."
                )
            }
            chosen.append(partition)
        }
        return ([.control] + chosen, 0)
    }
}
