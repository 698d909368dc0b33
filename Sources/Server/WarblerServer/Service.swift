import Accounts
import AdminAPI
import AdminProtocol
import AlertService
import Assistant
import BackupService
import ChangeFeeds
import ClientAPI
import Configuration
import DetectionService
import Console
import Egress
import Encryption
import GatewayCore
import Glibc
import HTTPService
import Homeserver
import Identity
import Integrations
import KeyFiles
import KeyValue
import Keyspace
import Logging
import MCP
import MultiRaft
import NodeRuntime
import Observability
import Partitions
import Primitives
import Projections
import PushDelivery
import RocksKeyValue
import Platform
import URLPreviews
import WebUI
import Webhooks

/// A running node. It starts the HTTP server and the admin socket first, so that they respond from
/// the beginning, then the files, partitions and gateway. It stops them in reverse order.
final class Service: Sendable {
    let configuration: Configuration
    let mode: StoreMode
    let log: NodeLog
    let logger: Logger
    let metrics = Metrics()
    private let health = Health()
    private let notifier: ServiceNotifier
    private let alerts: AlertService
    /// This is also set while the node waits for its peers, which is when administrators need it.
    private let clusterView = Shared<ClusterView?>(nil)
    private let commands = Shared<AdminCommands?>(nil)
    private let recovery = Shared<ClusterRecovery?>(nil)
    private let adminServer = Shared<AdminSocketServer?>(nil)
    private let quorum = Shared<QuorumMonitor?>(nil)
    private let keysErased = Shared<@Sendable () -> Void>({})
    let replicator = Shared<BlobReplicator?>(nil)
    private let reread: @Sendable () throws -> Configuration
    /// The number of threads that read the store. They block on the disk, not on each other.
    private static let requestThreads = 4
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
        self.configuration = configuration
        self.mode = mode
        self.reread = reread
        notifier = ServiceNotifier(health)
        log = try NodeLog(configuration)
        logger = log.logger
        alerts = try AlertService(configuration, EgressPolicy(configuration.outbound), logger)
    }

    /// Runs the node, and returns after it has been stopped.
    func run() throws {
        defer { log.close() }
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
            _exit(0)
        }
        let fatal: @Sendable (any Error) -> Void = { error in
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
            _exit(failure.exitStatus)
        }
        try SecurityStatus.checkCertificateFiles(of: configuration)
        metrics.registerProcess(version: BuildInfo.version)
        metrics.gauge(.ready) { health.isReady ? 1 : 0 }
        metrics.gauge(.replayEntriesRemaining) { Double(health.replay.remaining) }
        metrics.gauge(.partitionsUnavailable) { Double(health.faults.count) }
        // A node that waits for its seeds must answer probes. Any other node opens no port until
        // its data directory is valid.
        var listeners: Listeners?
        try NodeFiles.claim(configuration, mode) {
            listeners = try listen(signals)
            try SeedBootstrap(configuration, mode, health, logger).run(reread: reread)
        }
        let (frontend, admin) = try listeners ?? listen(signals)
        let files = try openFiles(fatal)
        notifier.reportStarted()
        try serve(files, frontend, admin, signals, fatal)
    }

    private typealias Listeners = (frontend: HTTPFrontend, admin: AdminSocketServer)

    /// Starts the HTTP server and the admin socket, and installs the SIGHUP handler.
    private func listen(_ signals: Signals) throws -> Listeners {
        let frontend = try HTTPFrontend(configuration, health, metrics, log)
        let reload = Reload(running: configuration, read: reread, log: log, frontend: frontend)
        signals.onHangUp { [clusterView] in
            try? clusterView.withLock { $0 }?.links.auditSpool.add(AuditEvent("config.reload"))
            reload.run()
        }
        return (frontend, try adminSocket())
    }

    private func openFiles(
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) throws -> NodeFiles {
        let logger = self.logger
        let files: NodeFiles
        do {
            files = try NodeFiles(
                configuration,
                mode,
                for: .serving,
                infoLog: { level, line in
                    guard level == .error || level == .warning else { return }
                    logger.log(.warning, "storage warning", [.reason: LogValue(line)])
                },
                backgroundError: { fatal($0) }
            )
        } catch { throw StartFailure(error) }
        files.logKeyWarnings(to: logger)
        return files
    }

    private func serve(
        _ files: NodeFiles,
        _ frontend: HTTPFrontend,
        _ admin: AdminSocketServer,
        _ signals: Signals,
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) throws {
        let previewer = try URLPreviewer.start(configuration, EgressPolicy(configuration.outbound))
        // The gateway's request threads, which also run woken sync requests.
        let pool = WorkerPool(
            threads: Self.requestThreads,
            batchScope: HTTPServer.batchingResponses
        )
        let feed = ChangeFeed { batch in pool.submit(all: batch) }
        let cluster = try ClusterLinks(files, configuration, logger)
        let conflicts = SeedConflictMonitor(cluster, health, logger)
        let (node, keyRings) = try startNode(files, feed, cluster, fatal)
        let disk = DiskReserve(configuration)
        let replicator = try makeReplicator(node, cluster, disk)
        let gateway = makeGateway(node, feed, pool, fatal)
        let accounts = AccountService(gateway)
        let client = ClientServices(accounts, media: replicator.library, previewer: previewer)
        let rotation = KeyRotation(configuration, files, node, logger)
        let maintenance = NodeMaintenance(
            node: node,
            feed: feed,
            disk: disk,
            health: health,
            rotation: rotation,
            seal: files.keyRings.seal,
            clockCheckSeconds: configuration.testing.clockCheckSeconds,
            checkCertificate: { frontend.warnOfCertificate() },
            logger: logger
        )
        metrics.registerStorage(node, files, disk, replicator)
        metrics.gauge(.syncWaiters) { Double(client.waitingSyncs) }
        let pushing = startPushing(node, feed, gateway, maintenance)
        let source = SnapshotSource(node: node, directory: files.directory, replicator: replicator)
        let drills = BackupDrills(source, files, disk, logger)
        let directory = ProviderSync(.ldap, accounts, configuration, maintenance, logger)
        let revalidation = ProviderSync(.oidc, accounts, configuration, maintenance, logger)
        let shipper = BackupShipper(
            source,
            partitions: { maintenance.partitions },
            drills: drills,
            settings: configuration.testing,
            broadcast: { report in
                cluster.send(cluster.reachable.map { ($0.node, .backupErrors(report)) })
            },
            logger: logger
        )
        cluster.onBackupErrors { shipper.receive($0, from: $1) }
        BackupMetrics(source: source, shipper: shipper).register(with: metrics)
        keysErased.withLock { $0 = { shipper.noteErasure() } }
        let audit = AuditService(node, gateway, files, configuration, maintenance, logger)
        cluster.recorder.withLock { $0 = gateway }
        commands.withLock {
            $0 = AdminCommands(
                node: node,
                accountService: accounts,
                files: files,
                configuration: configuration,
                rotation: rotation,
                cluster: cluster,
                health: health,
                nodeStatus: NodeStatusReporter(
                    configuration: configuration,
                    node: node,
                    reading: gateway.reading,
                    waitingSyncs: { client.waitingSyncs },
                    files: files,
                    server: frontend.server,
                    maintenance: maintenance,
                    disk: disk,
                    rotation: rotation,
                    health: health,
                    keyRings: keyRings,
                    blobReplicator: replicator,
                    providerSync: directory,
                    metrics: metrics
                ),
                keyRings: keyRings,
                audit: audit,
                source: source,
                shipper: shipper,
                drills: drills,
                providerSync: directory
            )
        }
        try commands.withLock { $0 }?.replaceLostServerKeys(logger)
        commands.withLock { $0 }?.attach(to: alerts)
        maintenance.start()
        let view = ClusterView(node: node, links: cluster)
        cluster.reports.start(view, gateway, maintenance, disk, frontend.server, metrics)
        commands.withLock { $0 }?.startUpgradeCoordinator()
        log.logFailedLogins(of: gateway)
        ClusterMetrics(view: view, maintenance: maintenance).register(with: metrics)
        metrics.registerActivity(gateway, audit)
        audit.start()
        cluster.auditMonitor.start(node, cluster, logger)
        replicator.start(gateway)
        shipper.start()
        let approvals = ApprovalMonitor(accounts, maintenance, logger)
        approvals.start()
        let expiry = ExpiryService(node, gateway, configuration.testing, logger)
        expiry.start()
        let index = SearchIndexService(gateway, feed, files, disk, configuration, metrics, logger)
        let anomalies = AnomalyMonitor(gateway, cluster, maintenance, configuration, logger)
        anomalies.start()
        let egress = EgressClient(EgressClient.Settings(configuration))
        gateway.connectAppServices(through: egress)
        let subscribers: [IntegrationKind: any Subscriber] = [
            .outgoingWebhook: OutgoingWebhooks(gateway, egress),
            .assistant: AssistantService(accounts, egress),
            .applicationService: AppServiceSubscriber(gateway),
        ]
        let delivery = DeliveryService(accounts, feed, metrics, logger, subscribers: subscribers) {
            node.partitions().filter(\.isLeader).map(\.partition)
        }
        directory?.start()
        revalidation?.start()
        frontend.open(gateway) { [mode] router in
            client.addRoutes(to: &router)
            WebRoutes.add(to: &router, accounts: accounts)
            IncomingWebhooks(gateway).add(to: &router)
            MCPEndpoint(accounts).add(to: &router)
            ConsoleServer(accounts, adminDispatcher, health).add(to: &router)
            adminDispatcher.remoteAPI(at: accounts).add(to: &router)
            if mode.isBench {
                AppendRoute(node).add(to: &router)
                MembersRoute(accounts).add(to: &router)
            }
        }
        let seeds = SeedMembership(view, replicator, health, logger, reread: reread)
        signals.serve()
        health.remove(.replaying)
        logger.log(.info, "ready", [.version: LogValue(BuildInfo.version)])
        signals.waitForStop()
        logger.log(.info, "stopping")
        notifier.reportStopping(dataDirectory: configuration.data.directory)
        health.add(.draining)
        alerts.stop()
        delivery.stop()
        Handover(node: node, server: frontend.server, logger: logger)
            .run(withinMilliseconds: UInt64(configuration.server.shutdownGraceSeconds) * 1_000)
        frontend.drain(withinMilliseconds: configuration.server.shutdownGraceSeconds * 1_000) {
            client.releaseLongPolls()
        }
        admin.stop()
        seeds?.stop()
        conflicts?.stop()
        approvals.stop()
        expiry.stop()
        index.stop()
        anomalies.stop()
        audit.stop()
        directory?.stop()
        revalidation?.stop()
        shipper.stop()
        drills.stop()
        replicator.stop()
        pushing.stop()
        egress.stop()
        maintenance.stop()
        quorum.withLock { $0 }?.stop()
        cluster.auditMonitor.stop()
        keyRings.thread.stop()
        cluster.stop()
        node.stop()
        gateway.stop {
            accounts.stop()
            client.stop()
        }
        do { try files.close() } catch { throw StartFailure(error) }
        logger.log(.info, "stopped")
    }

    private func startNode(
        _ files: NodeFiles,
        _ feed: ChangeFeed,
        _ cluster: ClusterLinks,
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) throws -> (RocksNode, ClusterKeyRingService) {
        var settings = NodeSettings(configuration)
        settings.release = BuildInfo.release
        cluster.fill(&settings)
        metrics.observeLatencies(in: &settings)
        settings.isSeeded = SeededDirectory.isSeeded(files.directory)
        let node = RocksNode(
            settings: settings,
            log: files.log,
            state: files.state,
            ring: files.clusterRing.ring,
            entropy: Entropy.bytes,
            writeWatermark: { try files.watermark.save($0) },
            send: { cluster.send($0) },
            publish: { [keysErased, replicator] applied in
                for one in applied {
                    feed.publish(one.changes, partition: one.partition, applied: one.applied)
                    if one.partition == .control { cluster.membersMayHaveChanged() }
                    for case .keysDestroyed in one.changes { keysErased.withLock { $0 }() }
                    if one.changes.contains(where: \.mayAffectMedia) {
                        replicator.withLock { $0 }?.partitionChanged(at: one.partition)
                    }
                }
            },
            onTyping: { feed.receive($0, now: WallTime.now) },
            failed: { error in
                if let disks = error as? RolledBackDisks {
                    // If this fails, the peers report the rollback again at the next start.
                    try? files.watermark.disown(disks, now: WallTime.now)
                }
                fatal(error)
            },
            batchResponses: HTTPServer.batchingResponses
        )
        // The node may need wrap keys from its peers before it can decrypt its keys and serve.
        let keyRings = makeKeyRings(node, files, cluster)
        keyRings.thread.start()
        try cluster.connect(node)
        cluster.splitBrain.start(cluster, health, logger)
        let view = ClusterView(node: node, links: cluster)
        clusterView.withLock { $0 = view }
        alerts.start(view, health)
        recovery.withLock {
            $0 = ClusterRecovery(
                view: view,
                files: files,
                configuration: configuration,
                mode: mode
            )
        }
        health.follow { node.replay }
        health.follow(faults: { node.faults })
        let limit = TokenFreshnessLimits(configuration).multiRegionLostMilliseconds
        let monitor = QuorumMonitor(node, health, logger, authStalenessMillisecondsMax: limit)
        quorum.withLock { $0 = monitor }
        let findings: [LogFinding]
        do {
            findings = try node.start(
                watermark: files.watermark.found,
                willBegin: {
                    try files.watermark.begin($0)
                    cluster.auditMonitor.noteStart(files.watermark.current)
                },
                progress: { [logger] text in
                    logger.log(.info, "starting", [.status: LogValue(text)])
                }
            )
        } catch { throw StartFailure(error) }
        for finding in findings { logger.record(finding) }
        if settings.isSeeded { SeededDirectory.finish(in: files.directory) }
        warnOfTime(node.clock)
        // The node may have stopped before it saved the member list.
        cluster.membersMayHaveChanged()
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        RocksKeyValueStore.returnFreeMemory()
        return (node, keyRings)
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

    private var adminDispatcher: AdminDispatcher {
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
