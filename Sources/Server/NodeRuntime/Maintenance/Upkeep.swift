package import ChangeFeeds
import Dispatch
import Homeserver
import KeyValue
package import Logging
package import MultiRaft
import Observability
package import Partitions
package import Primitives
import Synchronization
import Platform

/// What must happen now and then: folded rows reach the disk, the data key changes, and the feed
/// forgets who left.
///
/// `@unchecked Sendable`: `timer` is written once by `start`, before anybody else has this object, and
/// `scrubbed` and `closedTime` belong to the queue.
package final class Upkeep: @unchecked Sendable {
    static let entriesMax = 100_000
    static let bytesMax = 64 << 20
    static let flushSeconds = 60
    /// Some 200 KB a second: a week for 100 GiB.
    private static let scrubbedRecords = 200
    private static let rotationCheckSeconds = 60
    private static let closedTimeSeconds = 10
    private static let oldFolderSeconds = 3_600
    private static let certificateCheckSeconds = 86_400

    private let node: RocksNode
    private let feed: ChangeFeed
    private let disk: DiskReserve
    private let health: Health
    private let rotation: KeyRotation
    private let clockCheckSeconds: Int
    private let checkCertificate: @Sendable () -> Void
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-upkeep")
    private var timer: (any DispatchSourceTimer)?
    private struct Times {
        var sinceFlush = 0
        var sinceStart = 0
        /// Milliseconds since 1970.
        var lastFlush: WallTime?
    }
    /// Partitions out of service that were told.
    private let told = Mutex<Set<PartitionID>>([])
    private let times = Mutex(Times())
    private let seen = Mutex<[PartitionPicture]>([])
    /// Of `everySecond` alone.
    private var scrubbed = LogScrub()
    private var closedTime: ClosedTime

    package init(
        node: RocksNode,
        feed: ChangeFeed,
        disk: DiskReserve,
        health: Health,
        rotation: KeyRotation,
        directory: String,
        clockCheckSeconds: Int,
        checkCertificate: @escaping @Sendable () -> Void,
        logger: Logger
    ) {
        closedTime = ClosedTime(directory: directory)
        self.node = node
        self.feed = feed
        self.disk = disk
        self.health = health
        self.rotation = rotation
        self.clockCheckSeconds = clockCheckSeconds
        self.checkCertificate = checkCertificate
        self.logger = logger
    }

    package func start() {
        let source = DispatchSource.makeTimerSource(queue: queue)
        node.note(disk.level)
        look()
        tellFaults()
        rotation.rotateIfDue(now: WallTime.now)
        source.schedule(deadline: .now() + 1, repeating: 1)
        source.setEventHandler { [self] in everySecond() }
        source.resume()
        timer = source
        // Rewrites files, for minutes perhaps; closing the store ends it.
        DispatchQueue(label: "wbl-old-rows").async { [self] in dropOldRows() }
    }

    private func dropOldRows() {
        do {
            let count = try node.dropOldRows()
            guard count > 0 else { return }
            logger.record(
                .notice,
                "deleted state store data in an obsolete format",
                [.count: LogValue(count)]
            )
        } catch {
            // A node that stops does not wait for it.
            if let error = error as? StoreError, [.closed, .busy].contains(error.code) { return }
            logger.record(
                .warning,
                "cannot delete state store data in an obsolete format; will retry at the next start",
                [.reason: LogValue("\(error)")]
            )
        }
    }

    package func stop() {
        timer?.cancel()
        queue.sync {}
    }

    /// At the partitions and the disk.
    private func look() {
        let partitions = node.partitions()
        seen.withLock { $0 = partitions }
        let (changed, level) = disk.look()
        // What others lead, they have room for.
        if level != .enough, partitions.contains(where: \.isLeader) {
            health.add(.outOfSpace)
        } else {
            health.remove(.outOfSpace)
        }
        guard changed else { return }
        node.note(level)
        switch level {
        case .enough: logger.record(.notice, "disk space recovered; accepting writes")
        case .low:
            logger.record(
                .error,
                "disk space low; rejecting writes to partitions led by this node",
                [.code: "E-DISK-LOW"]
            )
        case .critical:
            logger.record(
                .error,
                "disk space critical; also rejecting redactions and logouts",
                [.code: "E-DISK-CRITICAL"]
            )
        }
    }

    private func tellFaults() {
        for fault in node.faults where told.withLock({ $0.insert(fault.partition).inserted }) {
            let failure = StartFailure(fault)
            logger.record(
                fault.isShared ? .error : .critical,
                "partition unavailable",
                [
                    .partition: LogValue(fault.partition.description),
                    .code: LogValue(failure.code), .reason: LogValue(failure.message),
                ]
            )
        }
    }

    private func tellClockTrouble() {
        let trouble = node.takeClockTrouble()
        // Until a node has found out that it is behind, everybody seems ahead to it.
        let isBehind = (trouble.aheadMilliseconds ?? 0) > 0
        for refused in trouble.refused where !isBehind {
            logger.record(
                .error,
                "peer clock is too far ahead; rejecting its messages",
                [
                    .code: "E-CLOCK-SKEW", .node: LogValue(refused.replica.node),
                    .reason: LogValue("\(refused.aheadMilliseconds) ms ahead"),
                ]
            )
        }
        if let ahead = trouble.aheadMilliseconds {
            logger.record(
                .error,
                "clock skew detected; using the time of the majority",
                [
                    .code: "E-CLOCK-SKEW",
                    .reason: LogValue("the local clock is \(-ahead) ms ahead of the majority"),
                ]
            )
        }
    }

    /// Damage is found before anybody needs what it hit.
    private func scrub() {
        do {
            for finding in try node.scrub(&scrubbed, records: Self.scrubbedRecords) {
                logger.record(finding)
            }
        } catch {
            if let error = error as? StoreError, [.closed, .busy].contains(error.code) { return }
            logger.record(.warning, "log scrub failed", [.reason: LogValue("\(error)")])
        }
    }

    private func everySecond() {
        look()
        tellFaults()
        scrub()
        feed.sweep(now: WallTime.now)
        let (waited, age) = times.withLock {
            $0.sinceFlush += 1
            $0.sinceStart += 1
            return ($0.sinceFlush, $0.sinceStart)
        }
        if age % Self.rotationCheckSeconds == 0 { rotation.rotateIfDue(now: WallTime.now) }
        if age % clockCheckSeconds == 0 { tellClockTrouble() }
        if age % Self.closedTimeSeconds == 0 { closedTime.note(node) }
        if age % Self.oldFolderSeconds == 0 { RecoveredFolder.removeOld(in: closedTime.directory) }
        if age % Self.certificateCheckSeconds == 0 { checkCertificate() }
        let (entries, bytes) = node.unflushed
        guard entries > 0,
            entries >= Self.entriesMax || bytes >= Self.bytesMax || waited >= Self.flushSeconds
        else { return }
        times.withLock { $0.sinceFlush = 0 }
        do {
            try node.flush()
            times.withLock { $0.lastFlush = WallTime.now }
            health.remove(.faulty)
        } catch {
            health.add(.faulty)
            logger.record(.error, "cannot flush the state store", [.reason: LogValue("\(error)")])
        }
    }

    /// Every partition as it was a second ago at most: whoever reads metrics waits for no turn.
    package var partitions: [PartitionPicture] { seen.withLock { $0 } }

    /// When folded rows were last brought to the disk for their age or number; milliseconds since
    /// 1970.
    package var lastFlush: WallTime? { times.withLock { $0.lastFlush } }
}

extension Logger {
    package func record(_ finding: LogFinding) {
        record(
            .error,
            "corrupt log entry detected",
            [
                .code: "E-LOG-CORRUPT", .partition: LogValue(finding.partition.description),
                .reason: LogValue("\(finding.verdict)"),
            ]
        )
    }
}
