import ClusterReports
package import Commands
package import Configuration
package import HTTPService
import Homeserver
package import Logging
package import MatrixModel
import MultiRaft
package import NodeStorage
package import Observability
import Partitions
package import Platform
package import Primitives
import Synchronization

/// The latest report of every node, including this one, and the usage history that the reports add
/// up to. Reports bypass Raft, so they are available without a quorum.
package final class NodeReports: Sendable {
    private static let reportSeconds = 2
    /// Finding the active users takes time in proportion to the number of devices.
    private static let activeUsersSeconds = 10

    private let directory: String
    private let startedAt = WallTime.now
    private let reports = Mutex<[NodeID: NodeReport]>([:])
    private let usage: Mutex<UsageRecorder>
    /// The difference between the cluster's time and the system clock.
    private let clockCorrectionMilliseconds = Atomic<Int64>(0)
    private let seconds = Atomic(0)
    private let lastCPUSample = Mutex<(time: MonotonicTime, seconds: Double)?>(nil)
    private let upgrade: Mutex<UpgradeReporter>
    /// The feature level that this node asks all nodes to record, and the level that a node has
    /// requested since this node's last report.
    private let levels = Mutex<(sent: FeatureLevel?, received: FeatureLevel?)>((nil, nil))
    /// The ability of each node to serve clients, which `ServingMonitor` updates.
    let serving = Shared(ServingTable())
    /// A handler that is called after each report has been stored.
    let onReport = Shared<(@Sendable () -> Void)?>(nil)

    /// Loads the usage history, and starts to receive the reports of other nodes.
    package init(
        _ links: ClusterLinks,
        _ configuration: Configuration,
        _ logger: Logger
    ) throws {
        directory = configuration.data.directory
        upgrade = Mutex(try UpgradeReporter(configuration, logger))
        usage = Mutex(UsageRecorder(directory: directory))
        links.handle(NodeReport.self) { [self] in receive($0, from: $1) }
        links.handle(ServingReport.self) { [serving] report, node in
            serving.withLock { $0.receive(report, from: node, now: .now) }
        }
        links.handle(UsageHistory.self) { [self] history, _ in
            usage.withLock { $0.merge(history, at: time) }
        }
        links.onConnection { [self] in links.send(history, to: $0) }
    }

    /// The latest report of each node. The report of a node that is down remains.
    var latest: [NodeID: NodeReport] { reports.withLock { $0 } }

    /// Returns the nodes whose last report shows too little disk space for uploads.
    package func nodesWithoutSpaceForUploads(_ disk: DiskReserve) -> [NodeID] {
        latest.filter { _, report in
            report.diskFreeBytes
                < DiskReserve.uploadReserve(
                    lowBytes: disk.lowBytes,
                    totalBytes: report.diskTotalBytes
                )
        }.map(\.key)
    }

    var history: UsageHistory { usage.withLock { $0.history } }

    /// The cluster's time, so that a node with a wrong clock uses the same buckets as its peers.
    var time: WallTime {
        let correction = clockCorrectionMilliseconds.load(ordering: .relaxed)
        let milliseconds = Int64(clamping: WallTime.now.milliseconds) + correction
        return WallTime(milliseconds: UInt64(clamping: milliseconds))
    }

    private func receive(_ report: NodeReport, from node: NodeID) {
        reports.withLock { $0[node] = report }
        usage.withLock { $0.record(report.usage, of: node, at: time) }
        if let level = report.upgrade.requestedLevel { levels.withLock { $0.received = level } }
        onReport.withLock { $0 }?()
    }

    /// Starts or stops asking all nodes, including this one, to record a feature level.
    func request(_ level: FeatureLevel?) { levels.withLock { $0.sent = level } }

    /// Creates this node's first report, and returns the jobs that send reports and save the
    /// history. Both do so once more when they stop.
    package func start(
        _ view: ClusterView,
        _ commands: CommandClient,
        _ maintenance: NodeMaintenance,
        _ disk: DiskReserve,
        _ server: HTTPServer,
        _ metrics: Metrics,
        activeUsers: @escaping @Sendable (_ since: WallTime) -> Set<UserID>
    ) -> [Job] {
        let links = view.links
        let send: @Sendable () -> Void = { [self] in
            for (id, report) in latest { view.node.recordStart(of: id, at: report.startedAt) }
            var report = NodeReport(version: BuildInfo.version, startedAt: startedAt, sentAt: .now)
            (report.diskFreeBytes, report.diskTotalBytes) = (disk.freeBytes, disk.totalBytes)
            report.diskLevel = disk.level
            report.certificateExpiresAt = server.certificateDates.map {
                WallTime(milliseconds: UInt64(clamping: $0.end) * 1_000)
            }
            let cluster = maintenance.cluster
            report.clockOffsetMilliseconds = cluster?.clockSkewMilliseconds ?? 0
            for peer in cluster?.nodes ?? [] where cluster?.isUp(peer.id) == true {
                report.roundTripMilliseconds[peer.id] = peer.roundTripMilliseconds
            }
            report.usage = sampleUsage(commands, metrics)
            report.resources = sampleResources(view, disk)
            let (sent, received) = levels.withLock { ($0.sent, $0.received.take()) }
            report.upgrade = upgrade.withLock {
                $0.update(
                    view,
                    requested: received,
                    isHealthy: maintenance.isHealthy,
                    metrics: metrics
                )
            }
            report.upgrade.requestedLevel = sent
            receive(report, from: commands.node.number())
            links.broadcast(report)
        }
        let save: @Sendable () throws -> Void = { [self] in
            try usage.withLock { $0 }.save(in: directory)
        }
        let report: @Sendable (JobRun) -> Void = { [self] _ in
            let age = seconds.add(1, ordering: .relaxed).oldValue
            if age.isMultiple(of: Self.activeUsersSeconds) {
                let since = commands.time.subtracting(milliseconds: UsageHistory.bucketMilliseconds)
                var sketch = NodeUsage(bucket: 0)
                sketch.setActiveUsers(activeUsers(since))
                usage.withLock { $0.own.userSketch = sketch.userSketch }
            }
            let isFinalizing = levels.withLock { ($0.sent ?? $0.received) != nil }
            if isFinalizing || age.isMultiple(of: Self.reportSeconds) { send() }
        }
        send()
        return [
            Job(
                "usage-history",
                every: .seconds(60),
                work: { _ in try save() },
                finish: { try? save() }
            ),
            Job("node-reports", every: .seconds(1), work: report, finish: send),
        ]
    }

    private func sampleResources(_ view: ClusterView, _ disk: DiskReserve) -> NodeResources {
        var resources = NodeResources()
        let sample = (time: MonotonicTime.now, seconds: ProcessUsage.cpuSeconds)
        if let last = lastCPUSample.withLock({ exchange(&$0, with: sample) }),
            last.time < sample.time
        {
            let elapsed = Double(sample.time.nanoseconds(since: last.time)) / 1e9
            resources.cpuPermille = Int64((sample.seconds - last.seconds) / elapsed * 1_000)
        }
        let memory = ProcessUsage.residentBytes
        resources.residentBytes = memory > 0 ? Int64(memory) : nil
        resources.diskLatencyMicroseconds = view.node.diskLatencyNanoseconds.map {
            Int64($0 / 1_000)
        }
        resources.storageGrowthBytesPerDay = disk.growthBytesPerDay
        return resources
    }

    private func sampleUsage(_ commands: CommandClient, _ metrics: Metrics) -> NodeUsage {
        let now = commands.time
        let correction =
            Int64(clamping: now.milliseconds) - Int64(clamping: WallTime.now.milliseconds)
        clockCorrectionMilliseconds.store(correction, ordering: .relaxed)
        let messages = metrics.counter(.messagesSent).count
        let latency = metrics.total(of: .httpRequestDuration).counts
        return usage.withLock {
            $0.sample(messages: messages, latency: latency, at: now)
            return $0.own
        }
    }
}
