import MatrixRules
import Accounts
import AdminAPI
import AdminProtocol
import AuditService
import BackupFormat
import BackupService
import ChangeFeeds
import ClientAPI
import ClusterService
import Configuration
import Credentials
import Doctor
import Egress
import Encryption
import GatewayCore
import Glibc
import HTTPService
import Homeserver
import KeyFiles
import KeyValue
import Logging
import Media
import Monitoring
import MultiRaft
import NodeStorage
import Observability
import Partitions
import PeerCatalogue
import Platform
import Primitives
import Projections
import RocksKeyValue

/// A running node. It starts the HTTP server and the admin socket first, so that they respond from
/// the beginning, then the files, the partitions and the services in `makeServiceList`.
final class Service: Sendable {
    let configuration: Configuration
    let mode: StoreMode
    let log: NodeLog
    let logger: Logger
    let metrics = Metrics()
    let jobs: JobRunner
    let health = Health()
    private let notifier: ServiceNotifier
    let alerts: AlertService
    let divergence: DivergenceEvidence
    /// This is also set while the node waits for its peers, which is when administrators need it.
    private let clusterView = Shared<ClusterView?>(nil)
    let commands = Shared<AdminCommands?>(nil)
    private let recovery = Shared<ClusterRecovery?>(nil)
    private let adminServer = Shared<AdminSocketServer?>(nil)
    let settingsAuditor = Shared<SettingsAuditor?>(nil)
    let keysErased = Shared<@Sendable () -> Void>({})
    let replicator = Shared<BlobReplicator?>(nil)
    let reread: @Sendable () throws -> Configuration
    /// The number of threads that read the store. They block on the disk, not on each other.
    private static var requestThreads: Int { max(4, ProcessResources.cores) }
    /// The largest lag of the system clock, in milliseconds, that is not logged. Small adjustments
    /// are routine.
    private static let timeBehindMax: UInt64 = 10_000

    /// Creates the service.
    ///
    /// - Parameter reread: Reads the configuration again in the same way as at startup.
    init(
        _ configuration: Configuration,
        _ mode: StoreMode,
        reread: @escaping @Sendable () throws -> Configuration
    ) throws {
        if let (code, message) = configuration.startProblem() { throw StartFailure(code, message) }
        if let cores = configuration.server.cores { ProcessResources.cores = cores }
        self.configuration = configuration
        self.mode = mode
        self.reread = reread
        // This removes an environment variable, so it must precede other threads and programs.
        notifier = ServiceNotifier(health, socketName: NotificationSocket.name)
        log = try NodeLog(configuration)
        logger = log.logger
        jobs = JobRunner { [logger] job, error in
            logger.log(
                .warning,
                "job failed; retrying",
                [.name: LogValue(job), .reason: LogValue("\(error)")]
            )
        }
        divergence = DivergenceEvidence(
            directory: configuration.data.directory,
            version: BuildInfo.version,
            logger: logger
        )
        alerts = AlertService(configuration, EgressPolicy(configuration.outbound), logger)
    }

    /// Runs the node, and returns after it has been stopped.
    func run() throws {
        jobs.start(log.jobs + notifier.jobs)
        defer { jobs.stop(log.jobs + notifier.jobs) }
        if mode.isBench {
            logger.log(.warning, "benchmark mode; limits are disabled, do not use in production")
        }
        let (logger, health) = (self.logger, self.health)
        let directory = configuration.data.directory
        let signals = Signals { [adminServer] in
            logger.log(.info, "stopped during startup")
            // A recovery restarts the node from a command whose response is still to be sent.
            adminServer.withLock { $0 }?.stop()
            RecoveredDirectory.restartIfPending(in: directory)
            LogQueue.exit(status: 0)
        }
        metrics.registerProcess(version: BuildInfo.version)
        metrics.gauge(.ready) { health.isReady ? 1 : 0 }
        metrics.gauge(.replayEntriesRemaining) { Double(health.replay.remaining) }
        metrics.gauge(.partitionsUnavailable) { Double(health.faults.count) }
        metrics.family(.jobLastSuccess) { [jobs] in
            jobs.lastSuccesses.map { Metrics.Sample(Double($0.time.milliseconds) / 1_000, $0.job) }
        }
        // A node that waits for its seeds must answer probes. Any other node opens no port until
        // its data directory is valid.
        var listeners: Listeners?
        try NodeFiles.claim(configuration, mode) {
            listeners = try listen(signals)
            try SeedBootstrap(configuration, mode, health, logger).run(reread: reread)
        }
        try FenceMarker.checkIsAbsent(in: configuration.data.directory)
        let (frontend, admin) = try listeners ?? listen(signals)
        logSizes(of: frontend.server.settings)
        // This releases the ballast of a full disk, because opening the databases needs space.
        let disk = DiskReserve(configuration, keepsBallast: true)
        let files = try openFiles()
        notifier.reportStarted()
        if let marker = try LossMarker.read(in: directory) {
            return try completeAcceptedLoss(marker, files, disk)
        }
        try serve(files, disk, frontend, admin, signals)
    }

    /// Runs the recovery that follows `warbler log accept-loss`. The process then restarts.
    private func completeAcceptedLoss(
        _ marker: LossMarker,
        _ files: NodeFiles,
        _ disk: DiskReserve
    ) throws {
        logger.log(
            .notice,
            "recovering after an accepted loss; peers are not contacted",
            [.file: LogValue(LossMarker.path(in: files.directory))]
        )
        // The lost entries may have removed a peer.
        let (view, keyRings, monitorJobs, alertJobs) =
            try startCluster(files, disk, ChangeFeed { _ in }, connectsToPeers: false)
        jobs.stop(monitorJobs + alertJobs)
        // A key erasure could destroy a wrap key that the copy still needs.
        keyRings.thread.stop()
        do {
            try makeRecovery(view, files).completeAcceptedLoss(marker) { percent in
                logger.log(.info, "starting", [.status: LogValue("recovery \(percent)% complete")])
            }
        } catch { throw StartFailure(error) }
        guard !marker.keepsSessions else { return }
        logger.log(
            .warning,
            "sessions ended after an accepted loss",
            [.status: LogValue(AdmissionNotice.signedOut)]
        )
    }

    private func makeRecovery(_ view: ClusterView, _ files: NodeFiles) -> ClusterRecovery {
        ClusterRecovery(view: view, files: files, configuration: configuration, mode: mode)
    }

    private func logSizes(of http: HTTPSettings) {
        logger.log(
            .info,
            "resource limits",
            [
                .cores: LogValue(ProcessResources.cores),
                .requestThreads: LogValue(Self.requestThreads),
                .eventLoops: LogValue(http.eventLoops),
                .memoryBytes: LogValue(ProcessResources.memoryBytes),
                .cacheBytes: LogValue(CacheBudget(configuration).totalBytes),
                .connections: LogValue(http.limits.connectionsMax),
            ]
        )
    }

    /// Logs an error from which the node cannot recover, and ends the process.
    func fatal(_ error: any Error) {
        // Acknowledgements depend on the disk, so a failed write is never retried.
        health.add(.faulty)
        let failure = StartFailure(error)
        let (code, reason) = (LogValue(failure.code), LogValue(failure.message))
        if let stall = error as? SchedulerStalled {
            logger.log(
                .critical,
                "watchdog timeout; stopping the node",
                [
                    .code: code, .reason: reason, .command: LogValue(stall.command ?? "none"),
                    .account: LogValue(stall.account ?? "none"),
                ]
            )
        } else {
            logger.log(
                .critical,
                "storage failure; stopping the node",
                [.code: code, .reason: reason]
            )
        }
        if let view = clusterView.withLock({ $0 }) {
            // Only these messages are known to contain nothing but a path and a system error.
            let isShown = [ErrorCode.diskIO, .diskFull, .diskStalled].contains(failure.code)
            alerts.announceExit("of " + (isShown ? failure.description : "\(failure.code)"), view)
            usleep(100_000)
        }
        LogQueue.exit(status: failure.exitStatus)
    }

    private typealias Listeners = (frontend: HTTPFrontend, admin: AdminSocketServer)

    /// Starts the HTTP server and the admin socket, and installs the SIGHUP handler.
    private func listen(_ signals: Signals) throws -> Listeners {
        let frontend = try HTTPFrontend(configuration, health, metrics, log)
        jobs.start(frontend.jobs)
        let reload = Reload(running: configuration, read: reread, log: log, frontend: frontend)
        signals.onHangUp { [clusterView, settingsAuditor] in
            try? clusterView.withLock { $0 }?.links.auditSpool.add(AuditEvent("config.reload"))
            reload.run(recordingWith: settingsAuditor.withLock { $0 })
        }
        return (frontend, try adminSocket())
    }

    private func openFiles() throws -> NodeFiles {
        let logger = self.logger
        let files: NodeFiles
        do {
            files = try NodeFiles(
                configuration,
                for: .serving,
                infoLog: { level, line in
                    guard level == .error || level == .warning else { return }
                    logger.log(.warning, "storage warning", [.reason: LogValue(line)])
                },
                backgroundError: fatal
            )
        } catch { throw StartFailure(error) }
        files.logKeyWarnings(to: logger)
        return files
    }

    private func serve(
        _ files: NodeFiles,
        _ disk: DiskReserve,
        _ frontend: HTTPFrontend,
        _ admin: AdminSocketServer,
        _ signals: Signals
    ) throws {
        try makeServiceList(startCore(files, disk), frontend, admin).run {
            signals.serve()
            health.remove(.replaying)
            logger.log(.info, "ready", [.version: LogValue(BuildInfo.version)])
            signals.waitForStop()
            logger.log(.info, "stopping")
            notifier.reportStopping(dataDirectory: configuration.data.directory)
            health.add(.draining)
        }
        do { try files.close() } catch { throw StartFailure(error) }
        logger.log(.info, "stopped")
    }

    /// Starts the partitions, which can wait for other nodes, and creates the components on which
    /// the services depend.
    private func startCore(_ files: NodeFiles, _ disk: DiskReserve) throws -> Core {
        let previewer = try URLPreviewer.start(configuration, EgressPolicy(configuration.outbound))
        // The gateway's request threads, which also run woken sync requests.
        let pool = WorkerPool(
            name: "request",
            threads: Self.requestThreads,
            batchScope: HTTPServer.batchingResponses
        )
        let background = BackgroundPolicy(wakesPerSecond: 20 * ProcessResources.cores)
        let bursts = BurstPolicy(jobsMax: Self.requestThreads / 2)
        let feed = ChangeFeed(background: background, bursts: bursts) { pool.submit(all: $0) }
        let (view, keyRings, monitorJobs, alertJobs) = try startCluster(files, disk, feed)
        let node = view.node
        let (replicator, fileRestorer) = try makeReplicator(view, disk)
        let gateway = makeGateway(node, feed, pool)
        let accounts = AccountService(gateway, media: replicator.library)
        let client = ClientServices(accounts, media: replicator.library, previewer: previewer)
        let rotation = KeyRotation(configuration, files, node, logger)
        let maintenance = NodeMaintenance(
            node: node,
            feed: feed,
            health: health,
            rotation: rotation,
            seal: files.keyRings.seal,
            clockCheckSeconds: configuration.testing.clockCheckSeconds,
            logger: logger
        )
        metrics.registerStorage(node, files, disk, replicator)
        metrics.gauge(.syncWaiters) { Double(client.waitingSyncs) }
        metrics.gauge(.syncBackgroundQueue) { Double(feed.statistics.backgroundChanges) }
        return Core(
            files: files,
            feed: feed,
            view: view,
            keyRings: keyRings,
            disk: disk,
            replicator: replicator,
            fileRestorer: fileRestorer,
            gateway: gateway,
            accounts: accounts,
            client: client,
            rotation: rotation,
            maintenance: maintenance,
            monitorJobs: monitorJobs,
            alertJobs: alertJobs
        )
    }

    /// Connects to the peers and starts the partitions, together with the jobs that must run while
    /// the node waits for its peers.
    private func startCluster(
        _ files: NodeFiles,
        _ disk: DiskReserve,
        _ feed: ChangeFeed,
        connectsToPeers: Bool = true
    ) throws -> (ClusterView, ClusterKeyRingService, monitorJobs: [Job], alertJobs: [Job]) {
        let cluster = try ClusterLinks(
            files,
            configuration,
            logger,
            services: PeerCatalogue.services
        )
        let reports = try NodeReports(cluster, configuration, logger)
        let admission = NodeAdmission(cluster, SplitBrainMonitor(), configuration)
        let conflicts = SeedConflictMonitor(admission, health, logger)?.start() ?? []
        jobs.start(conflicts)
        let node = try makeNode(files, feed, cluster)
        // The start itself handles a corrupt state store.
        if (try? node.needsSecondGeneration()) == true,
            let shortage = try disk.shortage(forCopyOf: ["state"])
        {
            throw StartFailure(
                .diskLow,
                "This release rebuilds the state store, which needs \(shortage). Free some space, "
                    + "or start the release that ran before."
            )
        }
        // The node may need wrap keys from its peers before it can decrypt its keys and serve.
        let keyRings = makeKeyRings(node, files, cluster)
        keyRings.thread.start()
        let view = ClusterView(
            node: node,
            admission: admission,
            reports: reports,
            upgrades: UpgradeCoordinator(configuration, logger),
            auditMonitor: AuditDivergenceMonitor(cluster)
        )
        if connectsToPeers { try cluster.connect(node, joins: admission) }
        let monitors =
            startMonitors(view, files) + [SpaceMonitor(view, disk, health, logger).start()]
        let alertJobs = alerts.start(view, health)
        jobs.start(monitors + alertJobs)
        try startNode(view, files, feed)
        return (view, keyRings, conflicts + monitors, alertJobs)
    }

    private func makeNode(
        _ files: NodeFiles,
        _ feed: ChangeFeed,
        _ cluster: ClusterLinks
    ) throws -> RocksNode {
        var settings = NodeSettings(configuration)
        settings.accounts.forbidsPlaintext = { [self] in forbidsPlaintext(isEncrypted: $0) }
        settings.release = BuildInfo.release
        let notes = try RestoreNotes.read(in: configuration.data.directory)
        settings.scheduler.snapshots.awaitsBackup = notes?.awaitsBackup == true
        cluster.fill(&settings)
        metrics.observeLatencies(in: &settings)
        settings.recordDivergence = { [divergence] in divergence.record($0) }
        settings.isSeeded = SeededDirectory.isSeeded(files.directory)
        return RocksNode(
            settings: settings,
            log: files.log,
            state: files.state,
            ring: files.clusterRing.ring,
            entropy: Entropy.bytes,
            writeWatermark: { try files.watermark.save($0) },
            delegate: ServiceNodeDelegate(service: self, cluster: cluster, feed: feed),
            failed: { [self] error in
                if let disks = error as? RolledBackDisks {
                    // If this fails, the peers report the rollback again at the next start.
                    try? files.watermark.disown(disks, now: WallTime.now)
                }
                fatal(error)
            }
        )
    }

    /// Implements `AccountLimits.forbidsPlaintext`. It reads the row, because delayed events become
    /// due before the gateway and its cache exist.
    private func forbidsPlaintext(isEncrypted: Bool) -> Bool {
        let rows = clusterView.withLock { $0 }?.node.view().reader(.control)
        let stored = try? rows?.values(ofPolicy: ByteString(Policy.encryption.rawValue))
        let policy = NewRoomEncryption(configuration.applying([.encryption: stored ?? ["all"]]))
        return isEncrypted ? policy.isForced : policy.includes(.privateChat)
    }

    /// Makes the node's state visible while it waits for its peers, and returns the jobs that
    /// monitor the state.
    private func startMonitors(_ view: ClusterView, _ files: NodeFiles) -> [Job] {
        let node = view.node
        clusterView.withLock { $0 = view }
        recovery.withLock { $0 = makeRecovery(view, files) }
        health.follow { node.replay }
        health.follow(faults: { node.faults })
        let limits = TokenFreshnessLimits(configuration)
        let monitor = QuorumMonitor(
            node,
            health,
            logger,
            authStalenessMillisecondsMax: limits.multiRegionLimit(
                canQueueLocks: node.lockQueue != nil
            )
        )
        return view.splitBrain.start(view.links, health, logger) + [monitor.job]
    }

    private func startNode(_ view: ClusterView, _ files: NodeFiles, _ feed: ChangeFeed) throws {
        let node = view.node
        let isSeeded = SeededDirectory.isSeeded(files.directory)
        let findings: [LogFinding]
        do {
            findings = try node.start(
                watermark: files.watermark.found,
                willBegin: {
                    try files.watermark.begin($0)
                    view.auditMonitor.noteStart(files.watermark.current)
                },
                progress: { [logger] text in
                    logger.log(.info, "starting", [.status: LogValue(text)])
                }
            )
        } catch { throw StartFailure(error) }
        for finding in findings { logger.record(finding) }
        if isSeeded { SeededDirectory.finish(in: files.directory) }
        warnOfTime(node.clock)
        ContactFile(files.keyRings.seal).load(into: node)
        // The node may have stopped before it saved the member list.
        view.links.membersMayHaveChanged()
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        RocksKeyValueStore.returnFreeMemory()
    }

    /// Logs a warning if the system clock is behind the log. A machine without a hardware clock may
    /// start in 1970 and timestamp messages accordingly.
    private func warnOfTime(_ newest: HybridTimestamp) {
        guard newest.wallTime > WallTime.now.adding(milliseconds: Self.timeBehindMax) else {
            return
        }
        logger.log(
            .warning,
            "system clock is behind the log",
            [
                .code: LogValue(.clockBehindLog),
                .reason: LogValue("the latest log entry has the timestamp \(utc(newest))"),
            ]
        )
    }

    var adminDispatcher: AdminDispatcher {
        AdminDispatcher(
            configuration: configuration,
            reread: reread,
            health: health,
            alerts: alerts,
            view: clusterView,
            recovery: recovery,
            commands: commands
        )
    }

    private func adminSocket() throws -> AdminSocketServer {
        do {
            let socket = try AdminSocketServer(path: configuration.adminSocketPath) {
                [adminDispatcher] (request, progress) throws(AdminFailure) in
                try adminDispatcher.dispatch(request, progress)
            }
            adminServer.withLock { $0 = socket }
            socket.start()
            return socket
        } catch {
            throw StartFailure(
                .listen,
                "Cannot listen on the admin socket \(configuration.adminSocketPath): \(error)"
            )
        }
    }
}
