import Accounts
import AdminAPI
import AdminProtocol
import BackupService
import Blobs
import ChangeFeeds
import ClientAPI
import Configuration
import Dispatch
import Egress
import Encryption
import GatewayCore
import Glibc
import HTTPService
import Homeserver
import KeyFiles
import KeyValue
import Keyspace
import Logging
import Media
import MultiRaft
import NodeRuntime
import Observability
import Partitions
import Primitives
import Projections
import Pushing
import Reading
import RocksKeyValue
import Platform
import WebUI

/// A running node: HTTP and admin socket, which answer from the first moment on, then files,
/// partitions and gateway; stopped in the opposite order.
final class Service: Sendable {
    let configuration: Configuration
    let mode: StoreMode
    let log: NodeLog
    let logger: Logger
    let metrics = Metrics()
    private let health = Health()
    /// Also of a node that waits for the others: that is when people look.
    private let clusterView = Shared<ClusterView?>(nil)
    private let commands = Shared<AdminCommands?>(nil)
    private let recovery = Shared<ClusterRecovery?>(nil)
    private let quorum = Shared<QuorumWatch?>(nil)
    private let keysErased = Shared<@Sendable () -> Void>({})
    private let keeper = Shared<BlobKeeper?>(nil)
    private let reread: @Sendable () throws -> Configuration
    /// Threads for everything that reads the store: they wait for the disk, not for each other.
    private static let requestThreads = 4
    /// Time is set by a little again and again; what is more is said: 10 s.
    private static let timeBehindMax: UInt64 = 10_000

    /// - Parameter reread: Reads the configuration again, as it was read at the start.
    init(
        _ configuration: Configuration,
        _ mode: StoreMode,
        reread: @escaping @Sendable () throws -> Configuration
    ) throws {
        self.configuration = configuration
        self.mode = mode
        self.reread = reread
        log = try NodeLog(configuration)
        logger = log.logger
    }

    /// Returns when the node was told to stop and has.
    func run() throws {
        if mode.isBench {
            logger.record(.warning, "benchmark mode; limits are disabled, do not use in production")
        }
        let (logger, health) = (self.logger, self.health)
        let directory = configuration.data.directory
        let signals = Signals {
            logger.record(.info, "stopped during startup")
            RecoveredFolder.startAnewIfPending(in: directory)
            _exit(0)
        }
        let fatal: @Sendable (any Error) -> Void = { error in
            // Promises rest on the disk: what it refuses once is never tried again (2.5).
            health.add(.faulty)
            let failure = StartFailure(error)
            let (code, reason) = (LogValue(failure.code), LogValue(failure.message))
            if let stall = error as? HostStalled {
                logger.record(
                    .critical,
                    "watchdog timeout; stopping the node",
                    [
                        .code: code, .reason: reason, .command: LogValue(stall.command ?? "none"),
                        .account: LogValue(stall.account ?? "none"),
                    ]
                )
            } else {
                logger.record(
                    .critical,
                    "storage failure; stopping the node",
                    [.code: code, .reason: reason]
                )
            }
            _exit(failure.exitStatus)
        }
        try SecurityStatus.checkCertificateFiles(of: configuration)
        try NodeFiles.claim(configuration, mode)
        metrics.registerProcess(version: BuildInfo.version)
        metrics.gauge(.ready) { health.isReady ? 1 : 0 }
        metrics.gauge(.replayEntriesRemaining) { Double(health.replay.left) }
        metrics.gauge(.partitionsUnavailable) { Double(health.faults.count) }
        let door = try FrontDoor(configuration, health, metrics, logger)
        let reload = Reload(
            running: configuration,
            read: reread,
            log: log,
            server: door.server,
            usesTLS: configuration.listen.contains(where: \.usesTLS)
        )
        signals.onHangUp {
            try? DeferredActs(in: directory).add(AuditAct("config.reload"))
            reload.run()
        }
        let admin = try adminSocket()
        try serve(try openFiles(fatal), door, admin, signals, fatal)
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
                    logger.record(.warning, "storage warning", [.reason: LogValue(line)])
                },
                backgroundError: { fatal($0) }
            )
        } catch { throw StartFailure(error) }
        for warning in files.root.warnings {
            logger.record(
                .warning,
                "insecure root key location",
                [.code: LogValue(warning.code.rawValue), .reason: LogValue(warning.fullMessage)]
            )
        }
        for warning in files.nodeRing.warnings + files.clusterRing.warnings {
            logger.record(
                .warning,
                "key ring file is corrupt or missing; using its second copy",
                [.code: LogValue(warning.code.rawValue), .reason: LogValue(warning.message)]
            )
        }
        return files
    }

    private func serve(
        _ files: NodeFiles,
        _ door: FrontDoor,
        _ admin: AdminSocketServer,
        _ signals: Signals,
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) throws {
        // The gateway's request threads, where woken syncs run too.
        let pool = WorkerPool(
            threads: Self.requestThreads,
            together: HTTPServer.sendingTogether
        )
        let feed = ChangeFeed { batch in pool.submit(all: batch) }
        let cluster = try ClusterLinks(files, configuration, logger)
        let (node, rings) = try startNode(files, feed, cluster, fatal)
        let disk = DiskReserve(configuration)
        let keeper = try makeKeeper(node, cluster, disk)
        let gateway = makeGateway(node, feed, pool, fatal)
        let accounts = AccountService(gateway)
        let client = ClientServices(accounts, media: keeper.library)
        let rotation = KeyRotation(configuration, files, node, logger)
        let upkeep = Upkeep(
            node: node,
            feed: feed,
            disk: disk,
            health: health,
            rotation: rotation,
            directory: files.directory,
            clockCheckSeconds: configuration.testing.clockCheckSeconds,
            checkCertificate: { door.warnOfCertificate() },
            logger: logger
        )
        register(node, files, gateway, client, disk)
        let pushing = startPushing(node, feed, gateway, upkeep)
        ClusterMetrics(cluster: cluster, upkeep: upkeep).register(with: metrics)
        let source = SnapshotSource(node: node, directory: files.directory, keeper: keeper)
        let drills = BackupDrills(source, files, disk, logger)
        let directory = DirectoryWatch(accounts, configuration.ldap, upkeep, logger)
        let shipper = BackupShipper(
            source,
            partitions: { upkeep.partitions },
            drills: drills,
            retrySeconds: configuration.testing.backupRetrySeconds,
            tell: { word in
                cluster.send(cluster.reachable.map { ($0.node, .backupTroubles(word)) })
            },
            logger: logger
        )
        cluster.hearBackups { shipper.hear($0, from: $1) }
        BackupMetrics(source: source, shipper: shipper).register(with: metrics)
        keysErased.withLock { $0 = { shipper.noteErasure() } }
        let audit = AuditKeeper(node, gateway, configuration, upkeep, logger)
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
                picture: NodePicture(
                    configuration: configuration,
                    node: node,
                    reading: gateway.reading,
                    waitingSyncs: { client.waitingSyncs },
                    files: files,
                    server: door.server,
                    upkeep: upkeep,
                    disk: disk,
                    rotation: rotation,
                    health: health,
                    rings: rings,
                    keeper: keeper,
                    directory: directory
                ),
                rings: rings,
                audit: audit,
                source: source,
                shipper: shipper,
                drills: drills,
                directory: directory
            )
        }
        upkeep.start()
        audit.start()
        cluster.record.start(node, cluster, logger)
        keeper.start(gateway)
        shipper.start()
        directory?.start()
        door.open(gateway) { [mode] router in
            client.addRoutes(to: &router)
            WebRoutes.add(to: &router, accounts: accounts)
            adminDoor.desks(at: accounts).add(to: &router)
            if mode.isBench {
                AppendRoute(node).add(to: &router)
                MembersRoute(accounts).add(to: &router)
            }
        }
        signals.serve()
        health.remove(.replaying)
        logger.record(.info, "ready", [.version: LogValue(BuildInfo.version)])
        signals.waitForStop()
        logger.record(.info, "stopping")
        health.add(.draining)
        door.drain(withinMilliseconds: configuration.server.shutdownGraceSeconds * 1_000) {
            client.releaseLongPolls()
        }
        admin.stop()
        audit.stop()
        directory?.stop()
        shipper.stop()
        drills.stop()
        keeper.stop()
        pushing.stop()
        upkeep.stop()
        quorum.withLock { $0 }?.stop()
        cluster.record.stop()
        rings.thread.stop()
        cluster.stop()
        node.stop()
        gateway.stop {
            accounts.stop()
            client.stop()
        }
        do { try files.close() } catch { throw StartFailure(error) }
        logger.record(.info, "stopped")
    }

    private func startNode(
        _ files: NodeFiles,
        _ feed: ChangeFeed,
        _ cluster: ClusterLinks,
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) throws -> (RocksNode, ClusterRings) {
        var settings = NodeSettings(configuration)
        cluster.fill(&settings)
        settings.isSeeded = SeededFolder.isSeeded(files.directory)
        let node = RocksNode(
            settings: settings,
            log: files.log,
            state: files.state,
            ring: files.clusterRing.ring,
            entropy: Entropy.bytes,
            writeMark: { try files.mark.keep($0) },
            send: { cluster.send($0) },
            publish: { [keysErased, keeper] applied in
                for one in applied {
                    feed.publish(one.changes, partition: one.partition, applied: one.applied)
                    if one.partition == .control { cluster.rosterMayHaveChanged() }
                    for case .keysDestroyed in one.changes { keysErased.withLock { $0 }() }
                    for case .media in one.changes {
                        keeper.withLock { $0 }?.look(at: one.partition)
                        break
                    }
                }
            },
            heard: { feed.hear($0, now: WallTime.now) },
            failed: { error in
                if let disks = error as? RolledBackDisks {
                    // Where this fails, the next start is told again.
                    try? files.mark.disown(disks, now: WallTime.now)
                }
                fatal(error)
            },
            together: HTTPServer.sendingTogether
        )
        // Others may have to hand over what opens this node's keys before it can serve.
        let rings = makeRings(node, files, cluster)
        rings.thread.start()
        try cluster.connect(node)
        let view = ClusterView(node: node, links: cluster)
        clusterView.withLock { $0 = view }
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
        let watch = QuorumWatch(node, health, logger)
        quorum.withLock { $0 = watch }
        let findings: [LogFinding]
        do {
            findings = try node.start(
                mark: files.mark.found,
                willBegin: {
                    try files.mark.begin($0)
                    cluster.record.noteStart(files.mark.current)
                },
                progress: { [logger] text in
                    logger.record(.info, "starting", [.status: LogValue(text)])
                }
            )
        } catch { throw StartFailure(error) }
        for finding in findings { logger.record(finding) }
        if settings.isSeeded { SeededFolder.finish(in: files.directory) }
        warnOfTime(node.clock)
        // Where it was stopped before it had written down who the nodes are.
        cluster.rosterMayHaveChanged()
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        RocksKeyValueStore.returnFreeMemory()
        return (node, rings)
    }

    /// A machine without a clock of its own may begin in 1970, and date messages so.
    private func warnOfTime(_ newest: HybridTimestamp) {
        guard newest.wallTime > WallTime.now.adding(milliseconds: Self.timeBehindMax) else {
            return
        }
        logger.record(
            .warning,
            "system clock is behind the log",
            [
                .code: "E-CLOCK-BEHIND-LOG",
                .reason: LogValue("the latest log entry has the timestamp \(utc(newest))"),
            ]
        )
    }

    private func register(
        _ node: RocksNode,
        _ files: NodeFiles,
        _ gateway: Gateway,
        _ client: ClientServices,
        _ disk: DiskReserve
    ) {
        metrics.counter(.logSyncs) { Double(node.storageStatistics.syncs) }
        metrics.counter(.logEntries) { Double(node.storageStatistics.entries) }
        metrics.counter(.logAppendedBytes) { Double(node.storageStatistics.bytes) }
        metrics.gauge(.syncWaiters) { Double(client.waitingSyncs) }
        metrics.counter(.messagesDropped) { Double(gateway.reading.messagesDropped) }
        metrics.gauge(.diskFreeBytes) { Double(disk.freeBytes) }
        metrics.gauge(.diskState) { Double(disk.level.rawValue) }
        metrics.gauge(.keyEpoch) { Double(files.nodeRing.ring.current(.data).epoch) }
    }

    private func makeKeeper(
        _ node: RocksNode,
        _ cluster: ClusterLinks,
        _ disk: DiskReserve
    ) throws -> BlobKeeper {
        let folder: BlobFolder
        let small: BlobFolder
        do {
            folder = try BlobFolder(configuration.data.directory + "/media")
            small = try BlobFolder(configuration.data.directory + "/thumbnails")
        } catch { throw StartFailure("E-DISK-IO", "\(error)", exitStatus: 74) }
        let exchange = BlobExchange(
            of: node.number,
            folder,
            others: { cluster.reachable.filter(\.isUp).map(\.node) },
            hasSpace: { disk.level != .critical },
            send: { cluster.send([($1, .blob($0))]) }
        )
        let thumbnails = Thumbnailer(
            in: small,
            under: SecretKey(drawnBy: Entropy.bytes),
            protecting: configuration.secretPaths
        )
        SecurityStatus(configuration, thumbnails: thumbnails.status).logWarnings(to: logger)
        let keeper = BlobKeeper(
            node,
            folder,
            exchange,
            others: { Set(cluster.reachable.map(\.node)) },
            thumbnails,
            disk,
            configuration.media,
            logger
        )
        let census = FileCensus(
            of: node.number,
            count: { [weak keeper] done in
                if let keeper { keeper.count(done) } else { done(nil) }
            },
            send: { cluster.send([($1, .filesHeld($0))]) }
        )
        cluster.use(exchange, census)
        self.keeper.withLock { $0 = keeper }
        return keeper
    }

    private func makeGateway(
        _ node: RocksNode,
        _ feed: ChangeFeed,
        _ pool: WorkerPool,
        _ fatal: @escaping @Sendable (any Error) -> Void
    ) -> Gateway {
        let logger = self.logger
        let interval = UInt64(configuration.testing.presenceIntervalMilliseconds)
        let reading = ReadService(
            node,
            settings: ReadSettings(configuration, incarnation: node.incarnation.number),
            feed: feed,
            presence: configuration.server.presence
                ? PresenceBoard(node, intervalMilliseconds: interval) : nil,
            // Rows that are not what was written: nothing more is served from them.
            damaged: { fatal($0) },
            failed: { error in
                logger.record(
                    .error,
                    "cannot read the state store",
                    [.reason: LogValue("\(error)")]
                )
            }
        )
        return Gateway(
            settings: GatewaySettings(configuration, isBench: mode.isBench),
            node: GatewayNode(node),
            pool: pool,
            reading: reading,
            report: { error, template in
                logger.record(
                    .error,
                    "request failed",
                    [.route: LogValue(template), .reason: LogValue("\(error)")]
                )
            }
        )
    }

    private func startPushing(
        _ node: RocksNode,
        _ feed: ChangeFeed,
        _ gateway: Gateway,
        _ upkeep: Upkeep
    ) -> PushService {
        let pushing = PushService(
            PushService.Settings(configuration),
            reading: gateway.reading,
            feed: feed,
            client: EgressClient(EgressClient.Settings(configuration)),
            leads: { Set(upkeep.partitions.filter(\.isLeader).map(\.partition)) },
            isAlone: { node.isAlone },
            perform: { (try? await gateway.perform($0, in: $1)) != nil }
        )
        metrics.counter(.pushRequests) { Double(pushing.requests) }
        metrics.counter(.pushFailures) { Double(pushing.failures) }
        return pushing
    }

    // MARK: Administration

    private func makeRings(
        _ node: RocksNode,
        _ files: NodeFiles,
        _ cluster: ClusterLinks
    ) -> ClusterRings {
        let logger = self.logger
        let rings = ClusterRings(node, files, noteRemoval: { try cluster.noteRemoval() }) { error in
            logger.record(
                .error,
                "key erasure is incomplete",
                [.code: "E-KEY-ERASURE-PENDING", .reason: LogValue("\(error)")]
            )
        }
        _ = rings.thread.follow { step in
            switch step {
            case .epochsDropped(let epoch):
                logger.record(
                    .notice,
                    "key erasure completed on this node",
                    [.status: LogValue("deleted the wrap keys of all epochs before \(epoch)")]
                )
            case .ringsDestroyed:
                logger.record(
                    .critical,
                    "node removed from the cluster; key rings destroyed",
                    [.code: "E-NODE-REMOVED"]
                )
                // The others wait to hear of it. Then what is under way is finished, and nothing here can be
                // opened any more.
                DispatchQueue.global().async {
                    cluster.awaitLastWord()
                    kill(getpid(), SIGTERM)
                }
            default: break
            }
        }
        return rings
    }

    private var adminDoor: AdminDoor {
        AdminDoor(
            configuration: configuration,
            health: health,
            view: clusterView,
            recovery: recovery,
            commands: commands
        )
    }

    private func adminSocket() throws -> AdminSocketServer {
        do {
            let socket = try AdminSocketServer(path: configuration.adminSocketPath) {
                [adminDoor] (request, progress) throws(AdminFailure) in
                try adminDoor.answer(request, progress)
            }
            socket.start()
            return socket
        } catch {
            throw StartFailure(
                "E-LISTEN",
                "Cannot listen on the admin socket \(configuration.adminSocketPath): \(error)",
                exitStatus: 78
            )
        }
    }
}
