package import Backups
import Dispatch
import Homeserver
package import Logging
import MultiRaft
import Observability
package import Partitions
package import Primitives
import Projections
import Synchronization
import Platform

/// Ships the log to every target that the cluster has, as long as this node leads the control plane (architecture 2.8).
/// Chat never waits for it, and no target for another.
///
/// `@unchecked Sendable`: `timer` is written once by `start`, before anybody else has this object, and `targets` belongs
/// to the queue.
package final class BackupShipper: @unchecked Sendable {
    /// Between two looks for news.
    private static let pauseSeconds = 2
    /// A target that hangs does not keep a node from stopping.
    private static let stopSeconds = 5
    /// Whoever ships says so with each look. Who hears nothing for so long says that nobody does.
    private static let silenceMilliseconds: UInt64 = 15_000

    /// How the backups go on, as another node said last.
    private struct Word {
        /// Nil before any did.
        var node: NodeID?
        var troubles: [ByteString: String] = [:]
        var heardAt = MonotonicTime.now
    }

    private let source: SnapshotSource
    private let partitions: @Sendable () -> [PartitionPicture]
    private let drills: BackupDrills
    private let retrySeconds: Int
    private let tell: @Sendable (BackupTroubles) -> Void
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-backup")
    private var timer: (any DispatchSourceTimer)?
    private var targets: [ByteString: TargetShipper] = [:]
    /// Those that were told to end, and may still be writing.
    private var leaving: [ByteString: TargetShipper] = [:]
    /// Of what this node ships.
    private let troubles = Mutex<[ByteString: String]>([:])
    /// Nil while this node ships.
    private let word = Mutex<Word?>(Word())
    private let looks = Mutex<Set<ByteString>>([])
    private let erasures = Atomic(0)
    /// Of what is shipped, on every node: any is asked how it stands.
    package let ages = RecordAges()
    private let work = DispatchGroup()

    /// - Parameter tell: has all other nodes hear how the backups go on.
    package init(
        _ source: SnapshotSource,
        partitions: @escaping @Sendable () -> [PartitionPicture],
        drills: BackupDrills,
        retrySeconds: Int,
        tell: @escaping @Sendable (BackupTroubles) -> Void,
        logger: Logger
    ) {
        self.source = source
        self.partitions = partitions
        self.drills = drills
        self.retrySeconds = retrySeconds
        self.tell = tell
        self.logger = logger
    }

    package func start() {
        Spool.removeLeftovers(in: source.spool)
        let timer = DispatchSource.makeTimerSource(queue: queue)
        timer.schedule(deadline: .now() + 1, repeating: Double(Self.pauseSeconds))
        timer.setEventHandler { [self] in pass() }
        timer.resume()
        self.timer = timer
    }

    /// There is something new to do. Where another node ships, that one sees it within two seconds.
    package func wake() { queue.async { [self] in pass() } }

    /// Ships what was said last, too: nobody may be there to do so later.
    package func stop() {
        timer?.cancel()
        let end = DispatchTime.now() + .seconds(Self.stopSeconds)
        if work.wait(timeout: end) == .success {
            queue.sync { pass(isLast: true) }
            _ = work.wait(timeout: end)
        }
        queue.sync { leave(where: { _ in true }) }
        _ = work.wait(timeout: .now() + .seconds(1))
    }

    /// A key is gone for good: what is shipped from now on must not hold it.
    package func noteErasure() { erasures.add(1, ordering: .relaxed) }

    /// Whether nobody looks at a target already: one that hangs shall not hold up more threads.
    package func beginLook(at target: String) -> Bool {
        looks.withLock { $0.insert(ByteString(target)).inserted }
    }
    package func endLook(at target: String) { _ = looks.withLock { $0.remove(ByteString(target)) } }

    /// Those that this node ships to, and whether the backup goes on there.
    var shipped: [(target: String, isGood: Bool)] {
        let names = queue.sync { targets.keys.sorted() }
        return troubles.withLock { troubles in names.map { ($0.raw, troubles[$0] == nil) } }
    }

    /// What keeps a backup from going on, whichever node ships it; nil where all is well.
    package func trouble(of target: String) -> String? {
        let target = ByteString(target)
        guard let word = word.withLock({ $0 }) else { return troubles.withLock { $0[target] } }
        guard MonotonicTime.now < word.heardAt.adding(milliseconds: Self.silenceMilliseconds) else {
            return "no node is running the backup, because partition 0 has no leader or this "
                + "node cannot reach the leader; run `warbler cluster status`"
        }
        return word.troubles[target].map { trouble in
            word.node.map { "node \($0): \(trouble)" } ?? trouble
        }
    }

    package func hear(_ told: BackupTroubles, from node: NodeID) {
        word.withLock { word in
            // Who ships knows better than one that has just lost the lead.
            if word != nil { word = Word(node: node, troubles: told.troubles) }
        }
    }

    // MARK: On the queue

    private func leave(where isOver: (ByteString) -> Bool) {
        for (name, target) in targets where isOver(name) {
            target.end()
            leaving[name] = target
            targets[name] = nil
            troubles.withLock { $0[name] = nil }
        }
    }

    private func pass(isLast: Bool = false) {
        ages.note(source.shippedEnds, now: .now)
        let seen = isLast ? source.node.partitions() : partitions()
        guard let control = seen.first(where: { $0.partition == .control }), control.isLeader else {
            word.withLock { $0 = $0 ?? Word() }
            return leave(where: { _ in true })
        }
        word.withLock { $0 = nil }
        defer { tell(BackupTroubles(troubles.withLock { $0 })) }
        let plans: [(target: String, plan: BackupPlan)]
        do { plans = try source.node.view().reader(.control).backupPlans() } catch {
            return logger.record(
                .error,
                "cannot read backup targets",
                [.code: "E-BACKUP-TARGET", .reason: LogValue("\(error)")]
            )
        }
        // Another node may have shipped since an earlier term.
        leave { name in
            !plans.contains {
                ByteString($0.target) == name
                    && targets[name]?.isFor($0.plan, control.term.raw) == true
            }
        }
        leaving = leaving.filter { $0.value.isAtWork }
        for (location, plan) in plans {
            let name = ByteString(location)
            guard leaving[name] == nil else { continue }
            let target =
                targets[name]
                ?? TargetShipper(
                    source,
                    to: location,
                    by: plan,
                    term: control.term.raw,
                    retrySeconds: retrySeconds,
                    erasures: { [self] in erasures.load(ordering: .relaxed) },
                    note: { [self] in note($0, of: name) }
                )
            targets[name] = target
            target.ship(seen, in: work)
        }
        guard !isLast else { return }
        // What stands still has trouble enough.
        let halted = troubles.withLock { $0 }
        drills.look(at: plans.filter { halted[ByteString($0.target)] == nil })
    }

    /// What became of a target, nil for good.
    private func note(_ trouble: String?, of target: ByteString) {
        let before = troubles.withLock { troubles in
            defer { troubles[target] = trouble }
            return troubles[target]
        }
        guard (before == nil) != (trouble == nil) else { return }
        guard let trouble else {
            return logger.record(.notice, "backup resumed", [.target: LogValue(target.raw)])
        }
        logger.record(
            .error,
            "backup stalled; retrying",
            [.code: "E-BACKUP-TARGET", .target: LogValue(target.raw), .reason: LogValue(trouble)]
        )
    }
}
