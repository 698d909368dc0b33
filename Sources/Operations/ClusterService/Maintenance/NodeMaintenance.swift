package import ChangeFeeds
import ClusterReports
import Dispatch
import Homeserver
package import KeyFiles
import KeyValue
package import Logging
package import MultiRaft
package import NodeStorage
import Observability
package import Partitions
package import Platform
package import Primitives
import RocksKeyValue
import Synchronization

/// A node's periodic maintenance, such as flushing the state store, rotating the data key and
/// sweeping the change feed.
///
/// `@unchecked Sendable`: each variable is accessed by only one job.
package final class NodeMaintenance: @unchecked Sendable {
    static let entriesMax = 100_000
    static let bytesMax = 64 << 20
    static let flushSeconds = 60
    /// The minimum rate, about 200 KB per second. The scrub of a large node reads faster.
    private static let scrubEntriesPerSecond = 200
    private static let scrubStepsPerSave = 60

    private let node: RocksNode
    private let feed: ChangeFeed
    private let health: Health
    private let rotation: KeyRotation
    private let clockCheckSeconds: Int
    private let logger: Logger
    private var secondsSinceFlush: Int
    private let flushedAt = Mutex<WallTime?>(nil)
    /// The unavailable partitions that have already been logged.
    private let reportedFaults = Mutex<Set<PartitionID>>([])
    private let seen = Mutex<[PartitionStatus]>([])
    private let led = Mutex<[PartitionID]>([])
    private let goalMet = Mutex(true)
    private let seenCluster = Mutex<ClusterStatus?>(nil)
    private let leaders = Mutex(LeaderChangeCounter())
    private var scrubbed: LogScrub
    private var scrubSteps = 0
    private let scrubFile: ScrubFile
    /// The queue on which old rows are deleted. That rewrites files and can take minutes, and
    /// closing the store cancels it.
    private let oldRowsQueue = DispatchQueue(label: "wbl-old-rows")
    private var closedTime: ClosedTimestampFile
    private var uploadPauses: [PartitionID: UploadPause] = [:]
    private var snapshotAlarms = SnapshotAlarms()

    package init(
        node: RocksNode,
        feed: ChangeFeed,
        health: Health,
        rotation: KeyRotation,
        seal: DirectorySeal,
        clockCheckSeconds: Int,
        logger: Logger
    ) {
        closedTime = ClosedTimestampFile(seal)
        scrubFile = ScrubFile(directory: seal.directory)
        scrubbed = LogScrub(resumingAt: scrubFile.read())
        secondsSinceFlush = Self.flushOffsetSeconds(of: node.number)
        self.node = node
        self.feed = feed
        self.health = health
        self.rotation = rotation
        self.clockCheckSeconds = clockCheckSeconds
        self.logger = logger
    }

    /// Returns how much earlier a node's first flush is due. Nodes that start together would
    /// otherwise flush together every minute. The step keeps any five consecutive IDs 9 s apart.
    private static func flushOffsetSeconds(of node: NodeID) -> Int {
        max(Int(node.raw) - 1, 0) * 23 % flushSeconds
    }

    var isHealthy: Bool { health.isHealthy }

    /// Reads the node's status for the first time, and returns the maintenance jobs.
    package func start() -> [Job] {
        refreshStatus()
        logFaults()
        rotateKey(JobRun())
        oldRowsQueue.async { [self] in dropOldRows() }
        let directory = closedTime.seal.directory
        let contact = ContactFile(closedTime.seal)
        /// Returns a job that ends before the node's files are closed.
        func job(
            _ name: String,
            seconds: Int,
            work: @escaping @Sendable (JobRun) throws -> Void
        ) -> Job {
            Job(
                name,
                every: .seconds(seconds),
                after: .seconds(seconds),
                stopTimeout: nil,
                work: work
            )
        }
        return [
            job("node-status", seconds: 1) { [self] _ in updateStatus() },
            job("state-flush", seconds: 1, work: flushIfDue),
            job("key-rotation", seconds: 60, work: rotateKey),
            job("clock-skew", seconds: clockCheckSeconds) { [self] _ in logClockSkew() },
            job("closed-timestamp", seconds: 10) { [self] _ in try closedTime.update(node) },
            Job(
                "last-contact",
                every: .seconds(5),
                stopTimeout: nil,
                work: { [node] _ in try contact.save(from: node) },
                finish: { [node] in try? contact.save(from: node) }
            ),
            job("free-memory", seconds: 60) { _ in RocksKeyValueStore.returnFreeMemory() },
            job("old-directories", seconds: 3_600) { _ in
                try RecoveredDirectory.removeOld(in: directory)
            },
            Job(
                "log-scrub",
                every: .seconds(1),
                after: .seconds(1),
                stopTimeout: nil,
                work: scrub,
                finish: { [self] in try? scrubFile.write(scrubbed.position) }
            ),
            Job(
                "replaced-rows",
                every: .seconds(1),
                after: .seconds(1),
                executor: .queue(oldRowsQueue),
                stopTimeout: .zero
            ) { [node] _ in try node.dropReplacedRows() },
        ]
    }

    private func rotateKey(_ run: JobRun) {
        if !rotation.rotateIfDue(now: WallTime.now) { run.failWithoutLogging() }
    }

    private func dropOldRows() {
        do {
            let count = try node.dropOldRows()
            guard count > 0 else { return }
            logger.log(
                .notice,
                "deleted obsolete state store data",
                [.count: LogValue(count)]
            )
        } catch {
            // These errors mean that the node is stopping, which does not wait for this work.
            if let error = error as? StoreError, [.closed, .busy].contains(error.code) { return }
            logger.log(
                .warning,
                "cannot delete obsolete state store data; will retry at the next start",
                [.reason: LogValue("\(error)")]
            )
        }
    }

    /// Refreshes the partition status and the state of the survival goal.
    private func refreshStatus() {
        let partitions = node.partitions()
        seen.withLock { $0 = partitions }
        led.withLock { $0 = partitions.filter(\.isLeader).map(\.partition) }
        let topology = node.topology
        let cluster = node.isSingleNode && topology.policy == nil ? nil : node.cluster()
        seenCluster.withLock { $0 = cluster }
        leaders.withLock { $0.observe(partitions) }
        let isMet = topology.policy == nil || cluster?.placementProblems(topology).isEmpty == true
        goalMet.withLock { $0 = isMet }
    }

    private func logFaults() {
        for fault in node.faults
        where reportedFaults.withLock({ $0.insert(fault.partition).inserted }) {
            let failure = StartFailure(fault)
            logger.log(
                fault.isShared ? .error : .critical,
                "partition unavailable",
                [
                    .partition: LogValue(fault.partition.description),
                    .code: LogValue(failure.code), .reason: LogValue(failure.message),
                ]
            )
        }
    }

    private func logClockSkew() {
        let skew = node.takeClockSkewReport()
        // A node whose own clock is behind sees every peer as ahead.
        let isBehind = (skew.aheadMilliseconds ?? 0) > 0
        for refused in skew.refused where !isBehind {
            logger.log(
                .error,
                "peer clock is too far ahead; rejecting its messages",
                [
                    .code: LogValue(.clockSkew), .node: LogValue(refused.replica.node),
                    .reason: LogValue("\(refused.aheadMilliseconds) ms ahead"),
                ]
            )
        }
        if let ahead = skew.aheadMilliseconds {
            logger.log(
                .error,
                "clock skew detected; using the time of the majority",
                [
                    .code: LogValue(.clockSkew),
                    .reason: LogValue("the local clock is \(-ahead) ms ahead of the majority"),
                ]
            )
        }
    }

    private func logUploadPauses() {
        for status in partitions where uploadPauses[status.partition] != status.uploadPause {
            uploadPauses[status.partition] = status.uploadPause
            guard let pause = status.uploadPause else { continue }
            let nodes = pause.awaitedNodes.map { "\($0.raw)" }.joined(separator: ",")
            logger.log(
                pause.retries == 0 ? .info : .warning,
                "voter change waits for nodes to copy files; check their disk space and network",
                [.partition: LogValue(status.partition.description), .node: LogValue(nodes)]
            )
        }
    }

    private func logTransfers() {
        for (id, event) in node.takeTransferEvents() {
            let partition = LogValue(id.description)
            switch event {
            case .downloading(let byteCount):
                logger.log(
                    .info,
                    "downloading a Raft snapshot",
                    [.partition: partition, .bytes: LogValue(byteCount)]
                )
            case .installed(let index):
                logger.log(
                    .info,
                    "installed a Raft snapshot",
                    [.partition: partition, .index: LogValue(index.raw)]
                )
            case .failed(let reason):
                logger.log(
                    .error,
                    "cannot install a Raft snapshot; retrying",
                    [.partition: partition, .reason: LogValue(reason)]
                )
            case .corrupt(let reason):
                logger.log(
                    .error,
                    "corrupt Raft snapshot detected; taking a new one",
                    [
                        .code: LogValue(.logCorrupt), .partition: partition,
                        .reason: LogValue(reason),
                    ]
                )
            }
        }
    }

    /// Reads part of the logs and Raft snapshots to find corruption before the data is needed.
    private func scrub(_ run: JobRun) throws {
        run.attempt {
            for finding in try node.scrub(&scrubbed, entryCount: Self.scrubEntriesPerSecond) {
                logger.record(finding)
            }
        }
        scrubSteps += 1
        if scrubSteps.isMultiple(of: Self.scrubStepsPerSave) {
            try scrubFile.write(scrubbed.position)
        }
    }

    private func updateStatus() {
        refreshStatus()
        snapshotAlarms.update(partitions, logger)
        logFaults()
        logTransfers()
        logUploadPauses()
        feed.sweep(now: WallTime.now)
    }

    private func flushIfDue(_ run: JobRun) {
        secondsSinceFlush += 1
        let (entries, bytes) = node.unflushed
        let isDue =
            entries >= Self.entriesMax || bytes >= Self.bytesMax
            || secondsSinceFlush >= Self.flushSeconds
        if entries > 0, isDue {
            secondsSinceFlush = 0
            do {
                try node.flush()
                flushedAt.withLock { $0 = WallTime.now }
                health.remove(.faulty)
            } catch {
                health.add(.faulty)
                logger.log(.error, "cannot flush the state store", [.reason: LogValue("\(error)")])
            }
        }
        if health.reasons.contains(.faulty) { run.failWithoutLogging() }
    }

    /// The status of all partitions, at most one second old. It is cached so that metrics do not
    /// wait for the scheduler.
    package var partitions: [PartitionStatus] { seen.withLock { $0 } }

    /// The partitions whose replicas differ and cannot be repaired, at most one second ago.
    package var divergedPartitions: [PartitionID] {
        partitions.filter { $0.snapshot.problem == .diverged }.map(\.partition)
    }

    /// The partitions that this node leads, at most one second ago.
    package var leadership: Leadership {
        Leadership { [self] in led.withLock { $0 } }
    }

    /// The status of the cluster, at most one second old. It is nil on a single node without a
    /// placement policy.
    package var cluster: ClusterStatus? { seenCluster.withLock { $0 } }

    /// The number of leader changes that this node has observed.
    var leaderChanges: Int { leaders.withLock(\.count) }

    var transferStatistics: TransferStatistics { node.transferStatistics }

    /// Whether the cluster met its survival goal at most one second ago. True without a policy.
    var isGoalMet: Bool { goalMet.withLock { $0 } }

    /// The time at which the state store was last flushed because of the age or number of unflushed
    /// entries.
    package var lastFlush: WallTime? { flushedAt.withLock { $0 } }
}

extension Logger {
    package func record(_ finding: LogFinding) {
        log(
            .error,
            "corrupt log entry detected",
            [
                .code: LogValue(.logCorrupt), .partition: LogValue(finding.partition.description),
                .reason: LogValue("\(finding.result)"),
            ]
        )
    }
}
