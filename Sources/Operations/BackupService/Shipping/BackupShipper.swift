package import BackupFormat
package import Configuration
import Dispatch
import Homeserver
package import Logging
import MultiRaft
import Observability
package import Partitions
package import Platform
package import Primitives
import Projections
import Synchronization

/// A service that ships the log to every backup target while this node leads the control partition.
/// Writes never wait for it, and no target waits for another.
///
/// `@unchecked Sendable`: `targets`, `leaving` and `baseQueues` are accessed only on the queue.
package final class BackupShipper: @unchecked Sendable {
    /// The interval between checks for new entries.
    private static let pauseSeconds = 2
    /// The longest wait in `stop`, so that a hung target cannot block shutdown.
    private static let stopSeconds = 5
    /// The time for which a stopping node waits for a quorum.
    private static let stopQuorumMilliseconds: UInt64 = 1_000
    /// The shipping node sends a report on every pass. After this long without one, a node reports
    /// that no backup is running.
    private static let reportTimeoutMilliseconds: UInt64 = 15_000

    /// The backup status that another node last reported.
    private struct RemoteReport {
        /// The reporting node, or nil before the first report.
        var node: NodeID?
        var errors: [ByteString: String] = [:]
        var receivedAt = MonotonicTime.now
    }

    private let source: SnapshotSource
    private let partitions: @Sendable () -> [PartitionStatus]
    private let drills: BackupDrills
    private let settings: Configuration.Testing
    private let broadcast: @Sendable (any PeerPayload) -> Void
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-backup")
    private let quorumDeadline = Shared(MonotonicTime.distantFuture)
    private var targets: [ByteString: TargetShipper] = [:]
    /// Shippers that were asked to stop and may still be writing.
    private var leaving: [ByteString: TargetShipper] = [:]
    /// The queue of each target's base backups, whose last upload can outlast its shipper.
    private var baseQueues: [ByteString: DispatchQueue] = [:]
    /// The errors of the targets to which this node ships.
    private let errors = Mutex<[ByteString: String]>([:])
    /// The last report, or nil while this node ships.
    private let report = Mutex<RemoteReport?>(RemoteReport())
    private let activeProbes = Mutex<Set<ByteString>>([])
    /// The callers of `awaitReport`.
    private let waiters = Mutex<[DispatchSemaphore]>([])
    private let erasures = Atomic(0)
    /// The ages of log entries. Every node tracks them, because any node can be asked for the
    /// backup status.
    package let ages = LogEntryAgeTracker()
    /// The last confirmed state of each target, whichever node ships.
    package let confirmed = ConfirmedBackups()
    /// Whether the targets are protected from this node.
    package let protection = TargetProtection()
    private let work = DispatchGroup()

    /// Creates the service.
    ///
    /// - Parameter broadcast: Sends the backup status to all other nodes.
    package init(
        _ source: SnapshotSource,
        partitions: @escaping @Sendable () -> [PartitionStatus],
        drills: BackupDrills,
        settings: Configuration.Testing,
        broadcast: @escaping @Sendable (any PeerPayload) -> Void,
        logger: Logger
    ) {
        self.source = source
        self.partitions = partitions
        self.drills = drills
        self.settings = settings
        self.broadcast = broadcast
        self.logger = logger
    }

    /// Removes the files of interrupted shipments, and returns the job that starts new ones. The job
    /// fails while a target to which this node ships is stalled.
    package func start() -> [Job] {
        let job = Job(
            "backup",
            every: .seconds(Self.pauseSeconds),
            after: .seconds(1),
            executor: .queue(queue),
            work: { [self] run in
                try pass()
                try protection.refresh(source)
                if errors.withLock({ !$0.isEmpty }) { run.failWithoutLogging() }
            },
            logFailure: logFailedPass
        )
        return [job]
    }

    private func logFailedPass(_ error: any Error) {
        logger.log(
            .error,
            "cannot read backup targets",
            [.code: LogValue(.backupTarget), .reason: LogValue("\(error)")]
        )
    }

    /// Starts a pass immediately. If another node ships, it notices the change within two seconds.
    package func wake() { queue.async { [self] in try? pass() } }

    /// Ships the remaining entries and stops, because no other node may be left to ship them.
    package func stop() {
        let end = DispatchTime.now() + .seconds(Self.stopSeconds)
        quorumDeadline.withLock {
            $0 = MonotonicTime.now.adding(milliseconds: Self.stopQuorumMilliseconds)
        }
        // The second pass records the files that the first one has uploaded.
        for _ in 0..<2 where work.wait(timeout: end) == .success && DispatchTime.now() < end {
            do { try queue.sync { try pass(isLast: true) } } catch { logFailedPass(error) }
            _ = work.wait(timeout: end)
            for target in queue.sync(execute: { targets }).values {
                _ = target.background.wait(timeout: end)
            }
        }
        queue.sync { stopShippers(where: { _ in true }) }
        _ = work.wait(timeout: .now() + .seconds(1))
    }

    /// Records that a key was erased, so that later shipments do not contain it.
    package func noteErasure() { erasures.add(1, ordering: .relaxed) }

    /// Returns whether each target needs a check: a directory always, and a remote while it fails.
    package func targetsToCheck() throws -> [String: Bool] {
        let plans = try source.node.view().reader(.control).backupPlans()
        return Dictionary(
            uniqueKeysWithValues: plans.map { ($0, $1.access.isEmpty || failure(of: $0) != nil) }
        )
    }

    /// Throws or blocks if this node cannot reach a target.
    package func check(target: String) throws {
        for (name, plan) in try source.node.view().reader(.control).backupPlans()
        where name == target {
            try source.open(name, by: plan, fence: nil).check(id: plan.id)
        }
    }

    /// Returns false if the target is already being queried, so that a hung target blocks only one
    /// thread.
    package func beginProbe(at target: String) -> Bool {
        activeProbes.withLock { $0.insert(ByteString(target)).inserted }
    }
    package func endProbe(at target: String) {
        _ = activeProbes.withLock { $0.remove(ByteString(target)) }
    }

    /// The targets to which this node ships, and whether each is healthy.
    var shipped: [(target: String, isGood: Bool)] {
        let names = queue.sync { targets.keys.sorted() }
        return errors.withLock { errors in names.map { ($0.raw, errors[$0] == nil) } }
    }

    /// The progress of the targets to which this node ships.
    ///
    /// The lag is the age of the oldest entry that the target lacks. Until this node knows a
    /// manifest, it is the time since this node began to ship, and `restorableUntil` is zero.
    package var progress: [(target: String, lagNanoseconds: UInt64, restorableUntil: WallTime)] {
        let now = MonotonicTime.now
        return queue.sync { targets }.sorted { $0.key < $1.key }.map { name, target in
            guard let stored = target.progress.withLock({ $0 }) else {
                // A change of the leader during an outage must not reset the lag.
                if let known = confirmed.state(of: target.plan.id, keys: target.keys).manifest {
                    let lag = ages.nanoseconds(behind: known, now: now, wall: .now)
                    return (name.raw, lag, known.state.clock.wallTime)
                }
                return (name.raw, now.nanoseconds(since: target.createdAt), WallTime.zero)
            }
            let lag = ages.nanoseconds(behind: stored.ends, now: now)
            return (name.raw, lag, stored.restorableUntil)
        }
    }

    /// The uploaded files that each target to which this node ships lacks, if they are known.
    package var pendingFiles: [(target: String, files: BackupManifest.Files)] {
        queue.sync { targets }.sorted { $0.key < $1.key }.compactMap { name, target in
            target.pendingFiles.withLock { $0 }.map { (name.raw, $0) }
        }
    }

    /// Returns the shipper of a target's uploaded files, if it runs on this node.
    func mediaShipper(for plan: BackupPlan) -> MediaShipper? {
        queue.sync { targets }.values.first { $0.plan == plan }?.media
    }

    /// The results of the background checks of the targets to which this node ships.
    var checks: [(target: String, summary: CheckSummary)] {
        queue.sync {
            targets.keys.sorted().compactMap { name in checkSummary(of: name).map { (name.raw, $0) }
            }
        }
    }

    private func checkSummary(of name: ByteString) -> CheckSummary? {
        targets[name].flatMap { target in target.checkSummary.withLock { $0 } }
    }

    /// Returns the error that stalls the backup to a target, whichever node ships it, or nil if
    /// there is none.
    package func failure(of target: String) -> String? {
        let target = ByteString(target)
        guard let report = report.withLock({ $0 }) else { return errors.withLock { $0[target] } }
        guard
            MonotonicTime.now
                < report.receivedAt.adding(milliseconds: Self.reportTimeoutMilliseconds)
        else {
            return "no node is running the backup, because partition 0 has no leader or this "
                + "node cannot reach the leader; run `warbler cluster status`"
        }
        return report.errors[target].map { failure in
            report.node.map { "node \($0): \(failure)" } ?? failure
        }
    }

    package func receive(_ message: BackupErrors, from node: NodeID) {
        report.withLock { report in
            // While this node ships, it ignores reports from a former leader.
            if report != nil { report = RemoteReport(node: node, errors: message.errors) }
        }
        wakeWaiters()
    }

    /// Records the state of a target that the shipping node has sent.
    package func receive(_ message: BackupConfirmation) {
        queue.async { [self] in
            // This node may lack the plan or the keys for a moment. The message is sent repeatedly.
            let plans = (try? source.node.view().reader(.control).backupPlans()) ?? []
            guard plans.contains(where: { $0.plan.id == message.targetID }) else { return }
            try? confirmed.receive(message, keys: source.backupKeys)
        }
    }

    /// Records the state of a target to which this node ships, and sends it to the other nodes.
    private func confirm(_ target: TargetShipper) throws {
        let (id, keys) = (target.plan.id, target.keys)
        if let manifest = target.confirmed.withLock({ $0 }) {
            confirmed.record(manifest, of: id, keys: keys)
        }
        if let files = target.pendingFiles.withLock({ $0 }) {
            confirmed.setPending(files, of: id, keys: keys)
        }
        let isFailing = failure(of: target.name) != nil
        if isFailing { confirmed.setFailing(since: .now, of: id, keys: keys) }
        let state = confirmed.state(of: id, keys: keys)
        guard !source.node.isSingleNode, let manifest = state.manifest else { return }
        let message = BackupConfirmation(
            targetID: id,
            signedManifest: try manifest.signed(by: keys.signer),
            failingSince: isFailing ? state.failingSince : nil,
            files: state.files
        )
        broadcast(message)
    }

    /// Blocks until the shipping node next reports the state of the targets, at most for `seconds`.
    package func awaitReport(seconds: Int) {
        let waiter = DispatchSemaphore(value: 0)
        waiters.withLock { $0.append(waiter) }
        _ = waiter.wait(timeout: .now() + .seconds(seconds))
        waiters.withLock { all in all.removeAll { $0 === waiter } }
    }

    private func wakeWaiters() {
        for waiter in waiters.withLock({ $0 }) { waiter.signal() }
    }

    // MARK: Shipping

    private func stopShippers(where shouldStop: (ByteString) -> Bool) {
        for (name, target) in targets where shouldStop(name) {
            target.fence.revoke()
            leaving[name] = target
            targets[name] = nil
            errors.withLock { $0[name] = nil }
        }
        // A shipper holds an rclone process.
        leaving = leaving.filter { $0.value.isRunning }
    }

    private func pass(isLast: Bool = false) throws {
        ages.record(source.shippedEnds, now: .now)
        let seen = isLast ? source.node.partitions() : partitions()
        guard let control = seen.first(where: { $0.partition == .control }), control.isLeader else {
            report.withLock { $0 = $0 ?? RemoteReport() }
            return stopShippers(where: { _ in true })
        }
        report.withLock { $0 = nil }
        defer {
            broadcast(BackupErrors(errors.withLock { $0 }))
            wakeWaiters()
        }
        let plans = try source.node.view().reader(.control).backupPlans()
        let keys = try source.backupKeys
        // A shipper from an earlier term is stale, because another node may have shipped since.
        stopShippers { name in
            !plans.contains {
                ByteString($0.target) == name
                    && targets[name]?.isFor($0.plan, control.term.raw) == true
            }
        }
        for (location, plan) in plans {
            let name = ByteString(location)
            guard leaving[name] == nil else { continue }
            let baseQueue =
                baseQueues[name] ?? DispatchQueue(label: "wbl-backup-base", qos: .utility)
            baseQueues[name] = baseQueue
            let target =
                targets[name]
                ?? TargetShipper(
                    source,
                    to: location,
                    by: plan,
                    keys: keys,
                    fence: LeadershipFence(
                        source.node,
                        term: control.term.raw,
                        quorumDeadline: quorumDeadline
                    ),
                    settings: settings,
                    baseQueue: baseQueue,
                    erasures: { [self] in erasures.load(ordering: .relaxed) },
                    report: { [self] in setFailure($0, of: name) },
                    reportDamage: { [self] in logDamage($0, in: name) }
                )
            targets[name] = target
            target.ship(seen, in: work)
            try confirm(target)
        }
        guard !isLast else { return }
        reportShipped(to: plans.map { ByteString($0.target) })
        // Stalled targets are not drilled.
        let halted = errors.withLock { $0 }
        drills.startIfDue(at: plans.filter { halted[ByteString($0.target)] == nil }) { name in
            let summary = checkSummary(of: ByteString(name))
            return summary?.damagedCount == 0 ? summary?.state.completedAt : nil
        }
    }

    /// Publishes the positions up to which no target needs the logs, so that they can be truncated.
    private func reportShipped(to names: [ByteString]) {
        let all = names.map { name in
            targets[name].map { target in target.durableEnds.withLock { $0 } } ?? [:]
        }
        guard !all.isEmpty else { return }
        var ends: [PartitionID: LogIndex] = [:]
        for partition in source.node.map.shipped {
            ends[partition] = all.map { $0[partition] ?? .zero }.min()
        }
        source.node.reportShipped(ends)
    }

    private func logDamage(_ names: [String], in target: ByteString) {
        logger.log(
            .warning,
            "damaged backup files found; repairing",
            [
                .code: LogValue(.backupDamaged), .target: LogValue(target.raw),
                .count: LogValue(names.count),
                .reason: LogValue("missing or corrupt: \(names.prefix(5).joined(separator: " "))"),
            ]
        )
    }

    /// Records the result of shipping to a target. Nil means success.
    private func setFailure(_ failure: String?, of target: ByteString) {
        let before = errors.withLock { errors in
            defer { errors[target] = failure }
            return errors[target]
        }
        guard (before == nil) != (failure == nil) else { return }
        guard let failure else {
            return logger.log(.notice, "backup resumed", [.target: LogValue(target.raw)])
        }
        logger.log(
            .error,
            "backup stalled; retrying",
            [
                .code: LogValue(.backupTarget), .target: LogValue(target.raw),
                .reason: LogValue(failure),
            ]
        )
    }
}
